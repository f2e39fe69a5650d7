import CoreMetrics
import Logging
import RaftMemory
import RaftService
import TestHelpers
import Testing
import Tracing

@Suite("A node keeps the conventions of Swift servers", .timeLimit(.minutes(1)))
struct EcosystemTests {
    private struct Reader: Service {
        let read: @Sendable () async throws -> Void
        func run() async throws { try await read() }
    }

    private func start<Machine: StateMachine>(_ machine: Machine) async throws -> Raft<Machine> {
        let raft = try await Raft.start(machine, as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()))
        try await raft.bootstrap([1: "1"])
        try await raft.waitForLeader()
        return raft
    }

    @Test("Without a tracing backend, the default tracer has no spans")
    func noBackend() { #expect(!RaftTracer.default.hasSpans) }

    @Test("A node without a tracer continues the caller's span in the program's backend")
    func defaultBackend() async throws {
        let exporter = MemorySpanExporter()
        try await withTracer(SpanRecorder(exporter: exporter, oneIn: 1)) {
            let raft = try await start(Tally())
            _ = try await withSpan("request") { _ in try await raft.propose(1) }
            await raft.shutdown()
        }
        let request = try #require(exporter.spans.first { $0.name == "request" })
        let names = exporter.spans.filter { $0.context.traceID == request.context.traceID }.map(\.name)
        #expect(Set(names).isSuperset(of: ["raft.propose", "raft.persist", "raft.commit"]))
    }

    @Test("A graceful shutdown finishes a stream without an error", arguments: [false, true])
    func stream(observes: Bool) async throws {
        let raft = try await start(Tally())
        let (answers, answered) = AsyncStream.makeStream(of: Int.self)
        let running = Running(
            Reader {
                let stream = observes ? raft.observe(.linearizable) { $0.total } : raft.stream("total")
                for try await total in stream { answered.yield(total) }
            })
        for await _ in answers { break }
        try await running.stop()
        await raft.shutdown()
    }

    @Test("A graceful shutdown finishes the outputs")
    func outputs() async throws {
        let raft = try await start(Tally())
        let outputs = raft.outputs
        let (events, received) = AsyncStream.makeStream(of: Void.self)
        let running = Running(Reader { for await _ in outputs { received.yield() } })
        _ = try await raft.propose(1)
        for await _ in events { break }
        try await running.stop()
        await raft.shutdown()
    }

    @Test("A logger follows the tracer's level, and its messages become events of a bounded size")
    func logger() {
        let sink = MemorySink()
        let tracer = RaftTracer(sink: sink, level: .info)
        let logger = Logger(label: "shop") { TracerLogHandler(label: $0, tracer: tracer) }
        logger.debug("hidden")
        tracer.setLevel(.debug)
        logger.debug("shown", metadata: ["order id": "7"])
        logger.error("\(String(repeating: "x", count: 100_000))")
        #expect(sink.events.map(\.level) == [.debug, .error])
        #expect(sink.events.first?.fields.map { "\($0.key)=\($0.value)" } == ["order_id=7", "logger=shop"])
        #expect(sink.events.last?.message.count == 8193)
    }

    private func lines(of metrics: PluginMetrics) -> [Substring] {
        var report = MetricReport()
        metrics.add(to: &report)
        return PrometheusText.render(report).split(separator: "\n").filter { !$0.hasPrefix("#") }
    }

    @Test("The metrics of plugins are rendered for Prometheus")
    func metrics() {
        let metrics = PluginMetrics(tracer: .silent)
        for _ in 1...2 { Counter(label: "shop.orders", dimensions: [("kind", "a")], factory: metrics).increment() }
        Gauge(label: "stock", factory: metrics).record(1.5)
        Recorder(label: "size", factory: metrics).record(3)
        CoreMetrics.Timer(label: "wait", factory: metrics).recordMilliseconds(250)
        let expected: [Substring] = [
            #"shop_orders{kind="a"} 2"#, "stock 1.5", "size_count 1", "size_sum 3", "wait_sum 0.25",
            #"wait_bucket{le="0.1"} 0"#, #"wait_bucket{le="0.25"} 1"#,
        ]
        #expect(Set(lines(of: metrics)).isSuperset(of: expected))
    }

    @Test("Series that conflict or exceed the limit are dropped with one warning, and a destroyed one frees its slot")
    func limits() {
        let sink = MemorySink()
        let metrics = PluginMetrics(tracer: RaftTracer(sink: sink, level: .info))
        func counter(_ id: Int) -> Counter { Counter(label: "hits", dimensions: [("id", "\(id)")], factory: metrics) }
        counter(0).increment()
        Gauge(label: "hits", factory: metrics).record(1)
        #expect(lines(of: metrics) == [#"hits{id="0"} 1"#])
        for id in 1...3000 { counter(id).increment() }
        #expect(lines(of: metrics).count == 2000 && sink.events.count == 1)
        counter(0).destroy()
        counter(5000).increment()
        #expect(lines(of: metrics).contains(#"hits{id="5000"} 1"#))
    }
}
