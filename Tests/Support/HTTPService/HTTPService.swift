// A service of three processes that keep a counter, for tests of an embedded node. Each process answers every HTTP
// request. One folder has the data of the nodes, and the Unix sockets over which they talk. With --secrets and
// --members, they talk over their HTTP ports instead.

import ArgumentParser
import Logging
import RaftService
import RaftTransportWebSocket

@main struct HTTPService: AsyncParsableCommand, RecoverableCommand {
    static let configuration = CommandConfiguration(subcommands: recoveryCommands)

    @Argument(help: "The number of this process: 1, 2 or 3.") var node: UInt64
    @Option(help: "The port for HTTP.") var port = 8080
    @Option(help: "The folder for the data and the sockets of all three processes.") var folder = "counter"
    @Option(help: "The file with the secret of members that connect to the port for HTTP.") var secrets: String?
    @Option(parsing: .upToNextOption, help: "Their three addresses, such as ws://127.0.0.1:8080/raft/counter.")
    var members: [String] = []

    private var id: NodeID { NodeID(node) }
    private var storage: StorageProvider { .lmdb(at: "\(folder)/\(node)") }
    private func address(_ node: NodeID) -> String {
        members.isEmpty ? "unix:\(folder)/\(node).sock" : members[Int(node.rawValue) - 1]
    }

    func validate() throws {
        guard secrets == nil ? members.isEmpty : members.count == 3 && (1...3).contains(node) else {
            throw ValidationError("--secrets needs three --members, and a node from 1 to 3")
        }
    }

    var recovery: RaftRecovery {
        RaftRecovery(Counter(), as: id, cluster: "counter", storage: storage, addresses: [address(id)])
    }

    func run() async throws {
        let tracer = RaftTracer(sink: StandardErrorSink(), level: .info)
        let webSockets = try secrets.map { path in
            var options = WebSocketTransport.Options(secretsFile: path)
            options.allowInsecureTCP = true  // This server listens on loopback, and has no TLS.
            return try WebSocketTransport(options, tracer: tracer)
        }
        let transport: TransportProvider =
            webSockets.map { .webSocket($0, listeningOn: ["/raft/counter"]) } ?? .unix(listeningOn: address(id))
        let raft = try await Raft.start(
            Counter(), as: id, cluster: "counter", storage: storage, transport: transport, tracer: tracer)
        let members: [NodeID: String] = [1: address(1), 2: address(2), 3: address(3)]
        let services: [any Service] = [
            RaftService(raft, bootstrap: members, admin: "unix:\(folder)/\(node).admin.sock"),
            HTTPServer(port: port, members: webSockets) { await Self.answer($0, with: raft) },
        ]
        var configuration = ServiceGroupConfiguration(
            services: services, gracefulShutdownSignals: [.sigterm, .sigint], logger: Logger(label: "http-service"))
        configuration.maximumGracefulShutdownDuration = .seconds(10)
        try await ServiceGroup(configuration: configuration).run()
    }

    /// Answers `GET /metrics`, and the requests of clients.
    private static func answer(_ request: Request, with raft: Raft<Counter>) async -> Response {
        if request.head.uri == "/metrics" {
            return Response(status: .ok, text: PrometheusText.render(await raft.metrics()))
        }
        return await CounterAPI(counter: raft).answer(request)
    }
}
