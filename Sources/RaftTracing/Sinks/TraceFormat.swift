/// The format of events that are written as lines.
public struct TraceFormat: Hashable, Sendable {
    enum Kind { case text, json }

    let kind: Kind

    /// Human-readable text, such as `2026-11-23T20:15:00.123456Z INFO raft.leader.elected node 1 leads term 3
    /// cluster=demo node=1 term=3`.
    public static var text: TraceFormat { TraceFormat(kind: .text) }
    /// A JSON object for programs, with `time`, `level`, `event`, `message`, all fields with their full keys, `file`,
    /// `line` and `function`.
    public static var json: TraceFormat { TraceFormat(kind: .json) }
}
