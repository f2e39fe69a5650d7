// A job queue of three processes, with its state in SQLite. The guide "State in a database" explains it.

import ArgumentParser
import Hummingbird
import RaftGRDB
import RaftService

@main struct Jobs: AsyncParsableCommand {
    @Argument(help: "The number of this process: 1, 2 or 3.") var node: UInt64
    @Option(help: "The port for HTTP.") var port = 8080
    @Option(help: "The folder for the data and the sockets of all three processes.") var folder = "jobs"
    @Option(help: "The time that a worker has for a job, in milliseconds.") var claim: UInt32 = 30_000

    func run() async throws {
        func address(_ node: UInt64) -> String { "unix:\(folder)/\(node).sock" }
        let raft = try await Raft.start(
            GRDBMachine(JobQueue(), at: "\(folder)/\(node).sqlite"), as: NodeID(node), cluster: "jobs",
            storage: .lmdb(at: "\(folder)/\(node)"), transport: .unix(listeningOn: address(node)))
        let members: [NodeID: String] = [1: address(1), 2: address(2), 3: address(3)]

        let router = Router()
        JobsController(queue: raft, claimTime: .milliseconds(claim)).addRoutes(to: router)

        var app = Application(router: router, configuration: .init(address: .hostname(port: port)))
        app.addServices(RaftService(raft, bootstrap: members, admin: "unix:\(folder)/\(node).admin.sock"))
        try await app.runService()
    }
}
