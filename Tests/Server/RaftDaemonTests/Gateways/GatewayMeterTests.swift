import NIOCore
import NIOPosix
import RaftTesting
import TestHelpers
import Testing

@testable import RaftDaemon

@Suite("Metrics and spans of gateways", .timeLimit(.minutes(2)))
struct GatewayMeterTests {
    enum Fault { case hidesErrors, leavesTrace, dropsHeader }

    private static let traceparent = "00-0af7651916cd43dd8448eb211c80319c-00f067aa0ba902b7-01"

    /// Proposes one command for each connection, and replies with one line.
    private struct Proposer: Gateway {
        let node: any RaftNode<Register>
        var fault: Fault?

        func configure(_ channel: any Channel, for client: GatewayClient) {
            let header = fault == .dropsHeader ? nil : GatewayMeterTests.traceparent
            let call = client.meter.method("set").begin(traceparent: header)
            let propose = { @Sendable in (try? await node.propose(1)) != nil }
            Task {
                let isDone = fault == .leavesTrace ? await propose() : await call.withTrace(propose)
                call.end(error: isDone || fault == .hidesErrors ? nil : "FAILED")
                channel.writeAndFlush(ByteBuffer(string: "\(isDone)\n"), promise: nil)
            }
        }
    }

    @Test(
        "The conformance suite finds a gateway that hides its errors or drops the trace",
        arguments: zip([Fault.hidesErrors, .leavesTrace, .dropsHeader], ["metrics", "traces", "traces"]))
    func conformance(fault: Fault, property: String) async {
        for fault in [nil, fault] {
            var suite = GatewayConformance(
                Register(), command: { _ in 1 },
                gateway: { endpoint, cluster in
                    try GatewayServer(
                        Proposer(node: cluster, fault: fault), listeningOn: "unix:\(endpoint.directory)/g")
                },
                client: { endpoint, _ in
                    let client = try await LineConnection(to: .init(unixDomainSocketPath: "\(endpoint.directory)/g"))
                    defer { client.channel.close(promise: nil) }
                    return await client.next() == "true" ? .done(nil) : .notDone
                })
            suite.traceparent = Self.traceparent
            if fault != nil { suite.timeout = .seconds(1) }
            let report = await suite.check(only: [property])
            #expect(report.isConforming == (fault == nil), "\(report)")
        }
    }

    @Test("A node publishes the connections and calls of its gateway, and the numbers of its process")
    func published() async throws {
        try await withTemporaryDirectory { directory in
            let registry = try ModuleRegistry(modules: [
                .machine("register") { _ in Register() },
                .gateway("one", machine: Register.self) { _, _ in Proposer(node: TestCluster(Register())) },
            ])
            let configuration = try load(
                """
                node: { id: 1, data: \(directory)/1 }
                transport: { listen: ["unix:\(directory)/1.sock"] }
                gateways: { one: { listen: ["unix:\(directory)/g"] } }
                """, registry: registry)
            let node = try await DaemonNode.start(configuration: configuration, registry: registry, tracer: .silent)
            let gateway = try #require(node.services.last).service
            let running = Task { try await gateway.run() }
            @Sendable func text() async -> String { PrometheusText.render(await node.metrics.report()) }
            let client = try await LineConnection(to: .init(unixDomainSocketPath: "\(directory)/g"))
            _ = await client.next()
            let open = await text()
            #expect(open.contains("raft_gateway_connections{gateway=\"one\"} 1\n"))
            #expect(open.contains("raft_gateway_call_seconds_count{gateway=\"one\",method=\"set\"} 1\n"))
            for name in ["resident_memory_bytes", "cpu_seconds_total", "open_fds", "max_fds"] {
                #expect(open.contains("\nprocess_\(name) ") && !open.contains("\nprocess_\(name) 0\n"))
            }
            try await client.channel.close()
            #expect(await eventually { await text().contains("raft_gateway_connections{gateway=\"one\"} 0\n") })
            running.cancel()
            _ = await running.result
            await node.shutdown()
        }
    }

    @Test("A report adds up the meters of all event loops")
    func sums() {
        let meters = GatewayMeters(of: "g")
        let both = [meters.meter(on: nil), meters.meter(on: MultiThreadedEventLoopGroup.singleton.next())]
        #expect(both[0] !== both[1])
        for meter in both {
            meter.method("get").begin().end()
            meter.method("get").begin().end(error: "GONE")
            meter.addWatches(3)
        }
        var report = MetricReport()
        meters.add(to: &report, withConnections: true)
        let text = PrometheusText.render(report)
        #expect(text.contains("raft_gateway_watches{gateway=\"g\"} 6\n"))
        #expect(text.contains("raft_gateway_calls_total{gateway=\"g\",method=\"get\"} 4\n"))
        #expect(text.contains("raft_gateway_errors_total{gateway=\"g\",method=\"get\",code=\"GONE\"} 2\n"))
    }

    @Test("The numbers of methods and of error codes are bounded")
    func bounds() {
        let meter = GatewayMeter()
        for number in 1...1000 { meter.method("m\(number)").begin().end(error: "e\(number)") }
        #expect(meter.counts.count == 257)
        #expect(meter.counts["_OTHER"]?.calls == 744 && meter.counts["_OTHER"]?.errors.count == 33)
    }
}
