import RaftTracing

extension EventKind {
    /// Returns a kind with this level, as a plugin could define it.
    static func sample(_ level: TraceLevel) -> EventKind {
        EventKind(
            "sample.level.\(level)", id: "0123456789abcdef0123456789abcdef", level: level, fields: "term index peer",
            "Something happened.")
    }
}
