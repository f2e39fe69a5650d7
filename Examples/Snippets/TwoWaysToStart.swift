import RaftCore
import RaftStorageLMDB
import RaftTransportUnix

// The example of `Raft.start` in the guide "A node without settings".

private struct Counter: StateMachine, Codable {
    func apply(_ amount: Int, at entry: EntryPosition) -> Int { amount }
}

private func startWithModules() async throws {
    let raft = try await Raft.start(
        Counter(), as: 1, storage: .lmdb(at: "counter/1"), transport: .unix(listeningOn: "unix:counter/1.sock"))
    try await raft.bootstrap([1: "unix:counter/1.sock"])
    print(try await raft.propose(5))
    await raft.shutdown()
}
