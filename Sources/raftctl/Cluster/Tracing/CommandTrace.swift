import RaftPlatform
import RaftTracing
import Synchronization

/// The trace that a command belongs to.
enum CommandTrace {
    /// The span of a traced command. It begins with the first client, and contains the spans of all calls.
    private static let begun = Mutex<(tracer: RaftTracer, command: OpenSpan)?>(nil)

    /// Returns the tracer for a client, and the trace context for its calls.
    /// - Parameter path: The file for spans, or nil for none.
    /// - Throws: `Failure` with the exit code for usage if the environment variable does not hold a valid trace
    ///   context.
    static func begin(_ path: String?) throws(Failure) -> (tracer: RaftTracer, trace: TraceContext?) {
        let parent = try parent()
        guard let path else { return (.silent, parent) }
        if let begun = begun.withLock({ $0 }) { return (begun.tracer, begun.command.context) }
        let exporter: OTLPFileExporter
        do throws(SpanFileError) {
            exporter = try OTLPFileExporter(path: path, resource: [TraceField("service.name", "raftctl")])
        } catch {
            throw Failure(.failed, error.message)
        }
        let tracer = RaftTracer(
            sink: FanOutSink([]), level: .critical, spans: SpanRecorder(exporter: exporter, oneIn: 1))
        // Nil if the trace's origin decided not to record it.
        guard let command = tracer.startSpan(.command, in: parent) else { return (.silent, parent) }
        StandardOutput.writeError("trace \(command.context.traceID)\n")
        begun.withLock { $0 = (tracer, command) }
        return (tracer, command.context)
    }

    /// Ends the command's span.
    /// - Parameter failure: The error message, or nil after success.
    static func end(_ failure: String? = nil) {
        guard let (tracer, command) = begun.withLock({ $0 }) else { return }
        if let failure {
            tracer.fail(command, because: failure, [.outcome("failed")])
        } else {
            tracer.end(command, [.outcome("done")])
        }
        tracer.flush()
    }

    /// Returns the trace context that the environment variable `TRACEPARENT` holds in W3C format.
    private static func parent() throws(Failure) -> TraceContext? {
        guard let text = getenv("TRACEPARENT").map({ String(cString: $0) }), !text.isEmpty else { return nil }
        guard let trace = TraceContext(traceparent: text) else {
            throw Failure(
                .usage, "TRACEPARENT is “\(text)”: it must have the form 00-(32 digits)-(16 digits)-01")
        }
        return trace
    }
}
