import RaftMembership

extension Admission {
    /// Proposes commands to an engine that has no driver, as far as the conditions that it knows admit them.
    /// - Returns: The number of appended commands, and the reason why the others were rejected.
    package static func propose(
        _ commands: [[UInt8]], to engine: inout RaftEngine, at now: Instant
    ) -> (count: Int, rejection: Reason?) {
        var conditions = Conditions(&engine)
        var verdict = Verdict.append
        let admitted = commands.prefix { command in
            verdict = admit(Request(route: .local, size: command.entrySize), &conditions)
            return verdict == .append
        }
        if !admitted.isEmpty {
            engine.step(.proposed(admitted.map(\.draft), origin: nil), at: now)
        }
        guard case .reject(let reason) = verdict else { return (admitted.count, nil) }
        return (admitted.count, reason)
    }
}
