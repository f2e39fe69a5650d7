import RaftMembership
import RaftPlatform
import RaftTracing
import RaftTracingJournald
import Tracing

/// Creates a node's tracer from its settings.
enum TraceSetup {
    /// - Throws: `SettingsError`, `DaemonError`, `SpanFileError`, or an error of the flight recorder or of a module.
    static func tracer(_ configuration: NodeSettings, _ registry: ModuleRegistry) throws -> RaftTracer {
        do {
            return try makeTracer(configuration, registry)
        } catch let problem as SettingsProblem {
            throw configuration.settings.error(problem)
        }
    }

    private static func makeTracer(_ configuration: NodeSettings, _ registry: ModuleRegistry) throws -> RaftTracer {
        var sink = try sinks(configuration, registry)
        // Clients can cause many records, by raising trace levels and by requesting spans.
        if configuration.recordsPerSecond > 0 { sink = LimitedSink(sink, limit: configuration.recordsPerSecond) }
        // The spans come before the recorder, whose file replaces that of the last run, because they can fail.
        let spans = try spans(configuration, registry, sink: sink)
        var failure: (any Error)?
        let recorder = try recorder(configuration, failure: &failure)
        let tracer = RaftTracer(
            sink: sink, level: configuration.traceLevel, fields: fields(configuration), recorder: recorder,
            spans: spans)
        // The level of a module can be set only if the module is known. So all modules are named here.
        for module in ConfiguredLevel.builtInModules {
            _ = tracer.scoped(to: module)
        }
        for each in configuration.traceModules { tracer.scoped(to: each.module).setLevel(each.level, of: each.module) }
        if let failure { tracer.warning(.settingsIgnored, "\(failure)", fields: [.reason("\(failure)")]) }
        if hasOwnBackend, configuration.spans != .auto, configuration.spans != .none {
            let reason = "the program has its own tracing backend, which gets the spans: remove this setting"
            tracer.warning(.settingsIgnored, "tracing.spans: \(reason)", fields: [.reason(reason)])
        }
        return tracer
    }

    private static func fields(_ configuration: NodeSettings) -> [TraceField] {
        [.cluster(configuration.cluster), .node(configuration.id.rawValue)]
    }

    /// Returns the sinks of `tracing.sink` as one. A sink that is named twice, also through `auto`, is used once.
    private static func sinks(_ configuration: NodeSettings, _ registry: ModuleRegistry) throws -> any TraceSink {
        var seen: Set<String> = []
        let names = configuration.traceSinks.map { $0 == "auto" ? automatic(registry) : $0 }.filter {
            seen.insert($0).inserted
        }
        return FanOutSink(try names.map { try registry.sink($0)(ModuleContext(configuration: configuration)) })
    }

    /// Whether the program has bootstrapped a tracer.
    private static var hasOwnBackend: Bool { !(InstrumentationSystem.tracer is NoOpTracer) }

    private static func spans(
        _ configuration: NodeSettings, _ registry: ModuleRegistry, sink: any TraceSink
    ) throws -> (any Tracer)? {
        // Plugins use the program's backend in any case, and two backends would each have a part of a trace.
        if hasOwnBackend, configuration.spans != .none { return InstrumentationSystem.tracer }
        // The node's tracer needs the exporter, so there is another one for now, without spans.
        let tracer = RaftTracer(sink: sink, level: configuration.traceLevel, fields: fields(configuration), spans: nil)
        let context = ModuleContext(configuration: configuration, tracer: tracer)
        let exporter: any SpanExporter
        switch configuration.spans {
        case .auto, .none: return nil
        case .sink: exporter = SinkSpanExporter(sink)
        case .file:
            let id = "\(configuration.id)"
            exporter = try OTLPFileExporter(
                path: configuration.spansFile ?? "",
                resource: [
                    TraceField("service.name", .string(configuration.settings.table.daemon)),
                    TraceField("service.namespace", .string(configuration.cluster)),
                    TraceField("service.instance.id", .string(id)),
                ], warnings: sink)
        case .module(let name):
            guard let made = try registry.spanExporter(name).make(context) else { return nil }
            exporter = made
        }
        if context.sampleOneIn == nil {
            if let ratio = exporter.samplingRatio { return SpanRecorder(exporter: exporter, ratio: ratio) }
            let reason = "is not set, so a request is traced only if its caller traces it: set it, such as to 1000"
            tracer.notice(.settingsHint, "tracing.sampleOneIn: \(reason)", fields: [.reason(reason)])
        }
        return SpanRecorder(exporter: exporter, oneIn: configuration.sampleOneIn)
    }

    /// Creates the flight recorder.
    /// - Parameter failure: The error if the default file cannot be created. The recorder then uses only memory.
    private static func recorder(
        _ configuration: NodeSettings, failure: inout (any Error)?
    ) throws -> FlightRecorder? {
        guard configuration.recorderEvents > 0 else { return nil }
        func make(_ path: String?) throws -> FlightRecorder {
            try FlightRecorder(
                events: configuration.recorderEvents, cluster: configuration.cluster, node: configuration.id.rawValue,
                path: path)
        }
        if let path = configuration.recorderFile { return try make(path) }
        // The variable can contain several directories, separated by colons. The first one belongs to the service.
        let directory = getenv("RUNTIME_DIRECTORY").map { String(cString: $0) }?.split(separator: ":").first
        guard let directory else { return try make(nil) }
        do {
            return try make("\(directory)/\(configuration.id).trace")
        } catch {
            failure = error
            return try make(nil)
        }
    }

    /// Returns the sink for `auto`: structured records if standard error goes to journald, and otherwise text, or the
    /// log of the program that embeds the node.
    private static func automatic(_ registry: ModuleRegistry) -> String {
        if JournaldSink.isAvailable, JournaldSink.standardErrorIsJournal { return "journald" }
        return registry.isEmbedded ? RaftModule.swiftLog.name : "stderr"
    }
}
