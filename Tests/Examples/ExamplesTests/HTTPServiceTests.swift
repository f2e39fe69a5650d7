import Logging
import NIOHTTP1
import RaftCore
import RaftTesting
import RaftTracing
import RaftTransportWebSocket
import ServiceLifecycle
import Synchronization
import TestHelpers
import Testing

@testable import HTTPService

@Suite("The example HTTPService", .timeLimit(.minutes(3)))
struct HTTPServiceTests {
    @Test("Its server passes the conformance suite (W1)", .slow)
    func conforms() async throws {
        let suite = GatewayConformance(
            Counter(), command: { random in Int.random(in: -99...99, using: &random) },
            gateway: { endpoint, cluster in
                HTTPServer(port: Int(endpoint.port)) { await CounterAPI(counter: cluster).answer($0) }
            },
            client: { endpoint, amount in
                let (status, text) = try await sendHTTPRequest(
                    .POST, "/counter", body: "\(amount)", to: Int(endpoint.port))
                switch status {
                case .ok: return .done(Int(text))
                case .gatewayTimeout: return .unknown
                default: return .notDone
                }
            })
        try await suite.check().requireConformance()
    }

    @Test("Members that share its port pass the conformance suite of transports", .slow)
    func sharedPort() async throws {
        let directory = try TemporaryDirectory()
        var options = WebSocketTransport.Options(
            secretsFile: try directory.write(String(repeating: "s", count: 32), to: "secrets"))
        options.allowInsecureTCP = true
        let services = Mutex<[Int: (transport: WebSocketTransport, server: Task<Void, any Error>)]>([:])
        let report = await TransportConformance { [options] endpoint in
            let port = Int(endpoint.port)
            let transport = try services.withLock { services in
                if let service = services[port] { return service.transport }
                let transport = try WebSocketTransport(options, tracer: .silent)
                let server = HTTPServer(port: port, members: transport) { _ in Response(status: .ok, text: "") }
                services[port] = (transport, Task { try await server.run() })
                return transport
            }
            return TransportSite(.webSocket(transport, listeningOn: ["/raft"]), at: "ws://127.0.0.1:\(port)/raft")
        }.check()
        for service in services.withLock({ $0.values }) {
            service.server.cancel()
            _ = await service.server.result
        }
        try report.requireConformance()
        withExtendedLifetime(directory) {}
    }

    @Test("Its server serves no more connections at a time than it may")
    func connectionLimit() async throws {
        let port = try await freePort()
        let requests = Mutex((now: 0, most: 0))
        let server = HTTPServer(port: port, maximumConnections: 2) { _ in
            requests.withLock { requests in
                requests.now += 1
                requests.most = max(requests.most, requests.now)
            }
            // Takes some time, so that the requests of a server without a limit would overlap.
            try? await Task.sleep(for: .milliseconds(5))
            requests.withLock { $0.now -= 1 }
            return Response(status: .ok, text: "")
        }
        let group = ServiceGroup(
            configuration: ServiceGroupConfiguration(
                services: [server], logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }))
        async let running: Void = group.run()
        try await withThrowingDiscardingTaskGroup { clients in
            for _ in 0..<20 {
                clients.addTask {
                    // Until the server listens.
                    while (try? await sendHTTPRequest(.GET, "/", to: port)) == nil {
                        try await Task.sleep(for: .milliseconds(10))
                    }
                }
            }
        }
        await group.triggerGracefulShutdown()
        try await running
        #expect(requests.withLock { $0.most } == 2)
    }
}
