// A service of three or more processes that sells seats. The guide "Embedding" explains it.

import ArgumentParser
import Hummingbird
import Logging
import RaftDaemon
import Tracing

@main struct Seats: AsyncParsableCommand {
    static let settings = RaftSettings.environment(prefix: "SEATS_RAFT")

    @Option(help: "The address for HTTP.") var host = "127.0.0.1"
    @Option(help: "The port for HTTP.") var port = 8080
    @Option(help: "The time for which a seat is reserved, in milliseconds.") var hold: UInt32 = 30_000
    @Option(help: "A file for the spans of all requests.") var spans: String?

    static func main() async {
        await runRaftCommand(Hall(), settings: settings)
        await main(nil)
    }

    func run() async throws {
        if let spans { InstrumentationSystem.bootstrap(try SpanRecorder(file: spans, oneIn: 1)) }
        do {
            try await withRaft(Hall(), settings: Self.settings) { node in try await serve(node) }
        } catch {
            exitProcess(reporting: error)
        }
    }

    private func serve(_ node: EmbeddedNode<Hall>) async throws {
        let logger = Logger(label: "seats")
        let router = Router()
        router.get("readyz") { _, _ in node.readiness.isPassing ? HTTPResponse.Status.ok : .serviceUnavailable }
        router.add(middleware: TracingMiddleware())
        SeatsController(hall: node, hold: .milliseconds(hold)).addRoutes(to: router)
        let reporter = Reporter(hall: node) { logger.notice("\($0)") }

        let address = BindAddress.hostname(host, port: port)
        var app = Application(router: router, configuration: .init(address: address), logger: logger)
        app.addServices(node.whileLeading { term in try await reporter.run(in: term) })
        try await app.runService()
    }
}
