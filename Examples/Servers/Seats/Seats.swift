// A service of three processes that sells seats. The guide "Embedding" explains it.
//
// `configuration` and `recovery` are optional: they add the commands for a disaster.

import ArgumentParser
import Hummingbird
import Logging
import RaftService
import Tracing

@main struct Seats: AsyncParsableCommand, RecoverableCommand {
    static let configuration = CommandConfiguration(subcommands: recoveryCommands)

    var recovery: RaftRecovery {
        RaftRecovery(
            Hall(), as: NodeID(node), cluster: "seats", storage: .lmdb(at: "\(folder)/\(node)"),
            addresses: ["unix:\(folder)/\(node).sock"])
    }

    @Argument(help: "The number of this process: 1, 2 or 3.") var node: UInt64
    @Option(help: "The port for HTTP.") var port = 8080
    @Option(help: "The folder for the data and the sockets of all three processes.") var folder = "seats"
    @Option(help: "The time for which a seat is reserved, in milliseconds.") var hold: UInt32 = 30_000
    @Option(help: "A file for the spans of all requests.") var spans: String?

    func run() async throws {
        if let spans { InstrumentationSystem.bootstrap(try SpanRecorder(file: spans, oneIn: 1)) }
        let logger = Logger(label: "seats")
        func address(_ node: UInt64) -> String { "unix:\(folder)/\(node).sock" }
        let raft = try await Raft.start(
            Hall(), as: NodeID(node), cluster: "seats",
            storage: .lmdb(at: "\(folder)/\(node)"), transport: .unix(listeningOn: address(node)))
        let members: [NodeID: String] = [1: address(1), 2: address(2), 3: address(3)]

        let router = Router()
        router.add(middleware: TracingMiddleware())
        SeatsController(hall: raft, hold: .milliseconds(hold)).addRoutes(to: router)
        let reporter = Reporter(hall: raft) { logger.notice("\($0)") }

        var app = Application(router: router, configuration: .init(address: .hostname(port: port)), logger: logger)
        app.addServices(
            RaftService(raft, bootstrap: members, admin: "unix:\(folder)/\(node).admin.sock"),
            raft.whileLeading { term in try await reporter.run(in: term) })
        try await app.runService()
    }
}
