// A service of three processes that keep a counter, for tests of an embedded node. Each process answers every HTTP
// request. The folder `counter` has the data of the nodes, and the Unix sockets over which they talk.

import Glibc
import Logging
import RaftService

@main struct HTTPService {
    static func main() async {
        let logger = Logger(label: "http-service")
        let numbers = CommandLine.arguments.dropFirst().compactMap { UInt16($0) }
        do {
            guard numbers.count == 2 else { throw RaftError(.configuration, "usage: HTTPService NODE PORT") }
            let services = try await start(NodeID(UInt64(numbers[0])), port: Int(numbers[1]), in: "counter")
            var configuration = ServiceGroupConfiguration(
                services: services, gracefulShutdownSignals: [.sigterm, .sigint], logger: logger)
            configuration.maximumGracefulShutdownDuration = .seconds(10)
            try await ServiceGroup(configuration: configuration).run()
        } catch {
            logger.critical("\(error)")
            exit(1)
        }
    }

    /// Starts a node, and returns the services that the process has to run.
    static func start(_ id: NodeID, port: Int, in folder: String) async throws -> [any Service] {
        func address(_ node: NodeID) -> String { "unix:\(folder)/\(node).sock" }
        let raft = try await Raft.start(
            Counter(), as: id, cluster: "counter",
            storage: .lmdb(at: "\(folder)/\(id)"), transport: .unix(listeningOn: address(id)),
            tracer: RaftTracer(sink: StandardErrorSink(), level: .info))
        return [
            RaftService(raft, bootstrap: [1: address(1), 2: address(2), 3: address(3)]),
            HTTPServer(port: port) { await answer($0, with: raft) },
        ]
    }

    /// Answers `GET /metrics`, and the requests of clients.
    private static func answer(_ request: Request, with raft: Raft<Counter>) async -> Response {
        if request.head.uri == "/metrics" {
            return Response(status: .ok, text: PrometheusText.render(await raft.metrics()))
        }
        return await CounterAPI(counter: raft).answer(request)
    }
}
