public import Logging

/// A sink that passes events to swift-log.
///
/// Levels have the same names in swift-log. An event must pass the tracer's level and the logger's level. Fields become
/// metadata with their full keys, and the kind of the event is `raft.event`. Use a log handler that does not block.
///
/// Control characters are escaped, because most handlers write text as it is, and a peer could then forge a line.
public struct SwiftLogSink: TraceSink {
    private let logger: Logger

    public init(_ logger: Logger) {
        self.logger = logger
    }

    public func record(_ event: TraceEvent) {
        logger.log(
            level: Logger.Level(event.level), "\(EscapedText.line(event.message))", metadata: Self.metadata(of: event),
            source: Self.source(of: event),
            file: event.file, function: event.function, line: event.line)
    }

    public func flush() {}

    private static func metadata(of event: TraceEvent) -> Logger.Metadata {
        var metadata: Logger.Metadata = ["raft.event": .string(event.kind.name)]
        for field in event.fields {
            metadata[EscapedText.line(field.key)] = .string(EscapedText.line(field.value.description))
        }
        return metadata
    }

    /// Returns the Swift module that recorded the event. swift-log uses it as the source.
    private static func source(of event: TraceEvent) -> String {
        String(event.file.prefix { $0 != "/" })
    }
}

extension Logger.Level {
    init(_ level: TraceLevel) {
        self =
            switch level {
            case .trace: .trace
            case .debug: .debug
            case .info: .info
            case .notice: .notice
            case .warning: .warning
            case .error: .error
            case .critical: .critical
            }
    }
}
