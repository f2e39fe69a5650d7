// A service of three processes that keep a counter. Each of them answers every HTTP request. The guide "Embedding"
// explains it. The folder `counter` has the data of the nodes, and the Unix sockets over which they talk.
//
//     swift build --product HTTPService
//     for node in 1 2 3; do .build/debug/HTTPService $node 808$node & done
//
//     curl -d 5 http://127.0.0.1:8081/counter    # prints 5
//     curl http://127.0.0.1:8082/counter         # prints 5
//     kill %1                                    # ends node 1; the others continue

import Glibc
import Logging
import RaftCore
import RaftMembership
import RaftMetricsExport
import RaftStorageLMDB
import RaftTracing
import RaftTransportUnix
import ServiceLifecycle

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
        // A node that lost its data cannot form a cluster: the log says so, and the node keeps running, so that its
        // cluster adds it again.
        _ = try? await raft.bootstrap([1: address(1), 2: address(2), 3: address(3)])
        return [NodeService(raft: raft), HTTPServer(port: port) { await answer($0, with: raft) }]
    }

    /// Answers `GET /metrics`, and the requests of clients.
    private static func answer(_ request: Request, with raft: Raft<Counter>) async -> Response {
        if request.head.uri == "/metrics" {
            return Response(status: .ok, text: PrometheusText.render(await raft.metrics()))
        }
        return await CounterAPI(counter: raft).answer(request)
    }
}

/// Runs a node until the process is to stop. Throws if the node stops itself, for example because its disk failed.
struct NodeService: Service {
    let raft: Raft<Counter>

    func run() async throws {
        let failure = await withTaskCancellationOrGracefulShutdownHandler {
            await raft.waitUntilStopped()
        } onCancelOrGracefulShutdown: {
            Task {
                // If this node leads, another one takes over, so that clients need not wait for an election.
                raft.announceShutdown()
                _ = try? await raft.transferLeadership()
                await raft.shutdown()
            }
        }
        if let failure { throw failure }
    }
}
