import RaftTracing
import Synchronization
import Testing

@testable import RaftDaemon

@Suite("The tracer that a node makes from its settings")
struct TraceSetupTests {
    private static let base = "node: { id: 1, data: /d }\nmembers: ['1=unix:/a']\n"

    @Test(
        "tracing.sink takes one name, or a list",
        arguments: [("json", ["json"]), ("[json]", ["json"]), ("[auto, json]", ["auto", "json"])])
    func sinkNames(text: String, names: [String]) throws {
        let configuration = try load(Self.base + "tracing.sink: \(text)")
        #expect(configuration.traceSinks == names)
        #expect(try load(configuration.report).traceSinks == names)
        #expect(try load(Self.base, settings: ["tracing.sink=" + names.joined(separator: ",")]).traceSinks == names)
    }

    @Test(
        "A wrong tracing.sink is reported with its place",
        arguments: [
            ("jsno", "node.yaml:3:15: tracing.sink: “jsno” is not a valid choice; accepted: one of auto, "),
            ("[json, jsno]", "node.yaml:3:22: tracing.sink: “jsno” is not a valid choice"),
            ("[]", "node.yaml:3:15: tracing.sink: is empty"), ("~", "node.yaml:3:15: tracing.sink: has no value"),
        ])
    func wrongSink(text: String, message: String) throws {
        #expect(try problem(Self.base + "tracing.sink: \(text)").hasPrefix(message))
    }

    @Test("Each sink of the list gets each event once, also if it is named twice")
    func severalSinks() throws {
        let sinks = [MemorySink(), MemorySink(), MemorySink()]
        let registry = try builtins(
            .sink("a") { _ in sinks[0] }, .sink("b") { _ in sinks[1] }, .sink("c") { _ in sinks[2] })
        let configuration = try load(Self.base + "tracing.sink: [a, b, a]", registry: registry)
        let tracer = try TraceSetup.tracer(configuration, registry)
        tracer.notice(.nodeStopping, "node 1 stops")
        tracer.flush()
        #expect(sinks.map(\.events.count) == [1, 1, 0])
    }

    // MARK: Span exporters

    /// Drops every span, and says so when it is flushed.
    private final class LosingExporter: SpanExporter {
        private let names = Mutex<[String]>([])
        private let tracer: RaftTracer

        init(tracer: RaftTracer) { self.tracer = tracer }

        var droppedSpans: Int? { names.withLock { $0.count } }
        func export(_ span: FinishedSpan) { names.withLock { $0.append(span.name) } }
        func flush() { tracer.warning(.recordsDropped, "lost \(names.withLock { $0 })") }
    }

    private static let losing = RaftModule.spanExporter(
        "losing", settings: [SettingKey("size", .integer(in: 1...9), default: 2, summary: "A number")],
        check: { context in
            guard try context.integer("size") % 2 == 0 else { throw context.error("size", "must be even") }
        }, make: { LosingExporter(tracer: $0.tracer) })

    @Test("The exporter that tracing.spans names gets the spans, and its count and last report are not lost")
    func exporter() throws {
        let sink = MemorySink()
        let registry = try builtins(Self.losing, .sink("memory") { _ in sink })
        let yaml = Self.base + "tracing: { sink: memory, spans: losing, sampleOneIn: 0 }"
        let configuration = try load(yaml, registry: registry)
        let tracer = try TraceSetup.tracer(configuration, registry)
        tracer.end(try #require(tracer.startSpan(.election, in: nil)))
        tracer.flush()
        #expect(tracer.droppedSpans == 1)
        #expect(sink.events.map(\.message) == [#"lost ["raft.election"]"#])
    }

    @Test("An exporter checks its settings only if it is chosen; otherwise they get a hint")
    func exporterSettings() throws {
        let registry = try builtins(Self.losing)
        let yaml = Self.base + "tracing.losing.size: 7"
        let error = #expect(throws: SettingsError.self) {
            try load(yaml, settings: ["tracing.spans=losing"], registry: registry)
        }
        #expect(error?.description == "node.yaml:3:22: tracing.losing.size: must be even")
        let hints = try load(yaml, registry: registry).hints.map(\.description)
        #expect(hints.contains("node.yaml:3:22: tracing.losing.size: has no effect: set tracing.spans to losing"))
    }

    @Test("An exporter cannot have the name of a built-in destination", arguments: ["auto", "none", "sink", "file"])
    func exporterNames(name: String) {
        let error = #expect(throws: DaemonError.self) {
            try builtins(.spanExporter(name) { _ in MemorySpanExporter() })
        }
        #expect(error?.description.contains("cannot be named \(name)") == true)
    }
}
