import ArgumentParser
import RaftPlatform
import RaftTracing

/// The destination of a node's events.
enum TraceSinkKind: String, CaseIterable, ExpressibleByArgument, Sendable {
    /// Nothing is recorded.
    case none
    /// Events are written as lines of text.
    case stderr
    /// The default of raftd: lines of text, and the flight recorder in memory.
    case raftd
}

/// The tracing of a benchmark's nodes.
struct TraceParameters: Hashable, Sendable, CustomStringConvertible {
    var sink = TraceSinkKind.none
    /// The lowest level that is written as text.
    var level = TraceLevel.info

    /// The number of events in a flight recorder: raftd's default.
    static let recorderEvents = 8192
    /// The file for the text of nodes in this process. It stays open.
    private static let discarded = open("/dev/null", O_WRONLY | O_CLOEXEC)

    var description: String { sink == .none ? "none" : "\(sink.rawValue) at \(level.name)" }

    /// The settings of raftd. It has no level `none`, but a benchmark causes no critical events.
    var settings: [String: String] {
        [
            "tracing.sink": "stderr", "tracing.level": (sink == .none ? .critical : level).name,
            "tracing.recorderEvents": "\(sink == .raftd ? Self.recorderEvents : 0)",
        ]
    }

    /// Returns the tracer for a node in this process.
    func tracer(of node: UInt64) throws -> RaftTracer {
        guard sink != .none else { return .silent }
        let recorder =
            sink == .raftd
            ? try FlightRecorder(events: Self.recorderEvents, cluster: "bench", node: node, path: nil) : nil
        return RaftTracer(
            sink: StandardErrorSink(descriptor: Self.discarded), level: level,
            fields: [.cluster("bench"), .node(node)], recorder: recorder)
    }
}
