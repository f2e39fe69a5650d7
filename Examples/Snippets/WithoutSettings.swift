import ArgumentParser
import RaftService

// The examples of the guide "A node without settings".

private struct Tally: StateMachine, Codable {
    func apply(_ amount: Int, at entry: EntryPosition) -> Int { amount }
}

private func serve(_ id: NodeID, of members: [NodeID: String], at address: String, application: any Service)
    async throws
{
    var options = RaftOptions()
    options.heartbeatInterval = .milliseconds(100)
    options.electionTimeout = .milliseconds(500) ... .seconds(1)
    let raft = try await Raft.start(
        Tally(), as: id, storage: .lmdb(at: "data"), transport: .unix(listeningOn: address), options: options)
    let services: [any Service] = [RaftService(raft, bootstrap: members, admin: "unix:admin.sock"), application]
    try await ServiceGroup(services: services, gracefulShutdownSignals: [.sigterm, .sigint]).run()
}

private enum Recovery {
    struct Server: AsyncParsableCommand, RecoverableCommand {
        static let configuration = CommandConfiguration(subcommands: recoveryCommands)

        @Argument var node: UInt64

        var recovery: RaftRecovery {
            RaftRecovery(Tally(), as: NodeID(node), storage: .lmdb(at: "data"), addresses: ["unix:\(node).sock"])
        }
    }
}
