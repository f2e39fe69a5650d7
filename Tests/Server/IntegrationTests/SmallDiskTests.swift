import RaftCore
import RaftStorageLMDB
import RaftTracing
import RaftTransportUnix
import TestHelpers
import Testing

@Suite("A disk that is small")
struct SmallDiskTests {
    /// Remembers only how much it was told.
    private struct Meter: StateMachine, Codable {
        private(set) var total = 0
        mutating func apply(_ command: String, at entry: EntryPosition) -> Int {
            total += command.utf8.count
            return total
        }
    }

    @Test("A node with little state writes more than its disk can hold, and is never full (D14)", .slow)
    func writesOn() async throws {
        let directory = try TemporaryDirectory()
        var options = LMDBOptions()
        options.initialMapSize = 1 << 20
        options.maximumMapSize = 32 << 20
        let sink = MemorySink()
        let raft = try await Raft.start(
            Meter(), as: 1, storage: .lmdb(at: directory.path + "/data", options: options),
            transport: .unix(listeningOn: directory.socket()), tracer: RaftTracer(sink: sink, level: .info))
        #expect(sink.events(of: .storageOpened).count == 1, "the storage uses the node's tracer")
        try await raft.bootstrap([1: directory.socket()])
        _ = try await raft.waitForLeader()
        // Without the rule, there are 10,000 entries between two snapshots, and 1,000 before them stay in the log.
        let batches = isProving ? 400 : 100
        let commands = [String](repeating: String(repeating: "x", count: 10_000), count: 50)
        for _ in 0..<batches {
            for outcome in try await raft.propose(batch: commands) { _ = try outcome.get() }
        }
        #expect(try await raft.read { $0.total } == batches * 500_000)
        await raft.shutdown()
    }
}
