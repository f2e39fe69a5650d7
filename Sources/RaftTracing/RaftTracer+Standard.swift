internal import Logging

extension RaftTracer {
    /// A new tracer that passes events to swift-log, with the label `raft`. A node has one unless it is given another.
    ///
    /// It passes on warnings and errors. In a `RaftService` it passes on everything that the logger's level allows.
    /// Call `LoggingSystem.bootstrap` before. The node waits for the log handler, so use one that does not block.
    public static var standard: RaftTracer { standard(Logger(label: "raft")) }

    static func standard(_ logger: Logger) -> RaftTracer {
        let sink = StandardSink(logger: logger)
        return RaftTracer(sink: sink, level: max(.warning, sink.level))
    }

    /// Gives a ``standard`` tracer the level of its logger. Other tracers keep their levels.
    package func adoptLoggerLevel() {
        if let sink = core.sink as? StandardSink { setLevel(sink.level) }
    }
}

/// The sink of a standard tracer. Only the tracer's level applies, so that an operator can change it.
private struct StandardSink: TraceSink {
    let logger: Logger

    /// The level of the logger.
    var level: TraceLevel { TraceLevel.allCases.first { Logger.Level($0) == logger.logLevel } ?? .info }

    func record(_ event: TraceEvent) {
        var logger = logger
        // Setting a level also overrides those of the handlers behind a multiplexer, so it is not done without need.
        if Logger.Level(event.level) < logger.logLevel { logger.logLevel = Logger.Level(event.level) }
        SwiftLogSink(logger).record(event)
    }

    func flush() {}
}
