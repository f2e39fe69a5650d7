package import Logging

/// A handler for swift-log that records each message as an event of a tracer.
package struct TracerLogHandler: LogHandler {
    /// Whether this thread is passing a message to the sink.
    private static let isRecording = TaskLocal(wrappedValue: false)

    private let label: String
    private let tracer: RaftTracer
    /// The level that the owner of the logger has set.
    private var ownLevel: Logger.Level?
    package var metadata: Logger.Metadata = [:]
    package var metadataProvider: Logger.MetadataProvider?

    package init(label: String, tracer: RaftTracer) {
        self.label = label
        self.tracer = tracer
    }

    /// The level of the tracer, which operators can change, unless the logger has its own.
    package var logLevel: Logger.Level {
        get { ownLevel ?? Logger.Level(tracer.level ?? .critical) }
        set { ownLevel = newValue }
    }

    package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    package func log(event: LogEvent) {
        #if !MaxTraceLevelNone
        // A sink that itself uses swift-log would get its own messages back forever.
        guard !Self.isRecording.get(), event.metadata?["raft.event"] == nil else {
            return StreamLogHandler.standardError(label: label).log(event: event)
        }
        let level = TraceLevel.allCases.first { Logger.Level($0) == event.level } ?? .info
        let fields = fields(of: event)
        let kind = EventKind(
            "swift.log", id: "7c1f0b6e52d94a3c8e47a9d03b6f21c5", level: level,
            fields: fields.map(\.key).joined(separator: " "), "A plugin or a library logged a message.")
        Self.isRecording.withValue(true) {
            tracer.record(
                kind, level: level, message: Self.truncate("\(event.message)", to: 8192), fields: fields,
                file: event.file, line: event.line, function: event.function)
        }
        #endif
    }

    /// Returns the label, the trace and the metadata. The queues of sinks count events, so each has a bounded size.
    private func fields(of event: LogEvent) -> [TraceField] {
        var all = metadata.merging(metadataProvider?.get() ?? [:]) { $1 }.merging(event.metadata ?? [:]) { $1 }
        if let error = event.error { all["error"] = "\(error)" }
        var fields = all.sorted { $0.key < $1.key }.prefix(32).map { key, value in
            let name = Self.truncate(key, to: 64).split(separator: " ").joined(separator: "_")
            return TraceField(name.isEmpty ? "_" : name, .string(Self.truncate("\(value)", to: 1024)))
        }
        fields.append(TraceField("logger", .string(Self.truncate(label, to: 1024))))
        if let trace = tracer.currentTrace, trace.isSampled {
            fields += [TraceField("trace.id", .string(trace.traceID)), TraceField("span.id", .string(trace.spanID))]
        }
        return fields
    }

    private static func truncate(_ text: String, to bytes: Int) -> String {
        text.utf8.count <= bytes ? text : String(decoding: text.utf8.prefix(bytes), as: UTF8.self) + "…"
    }
}
