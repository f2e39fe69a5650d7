import RaftMembership

/// The proof that a log position keeps up with another: it has reached a value that the other had within the deadline.
///
/// The proof expires by itself, so a lack of news never counts as good news.
struct ProgressProof {
    /// The most goals that are retained. Ten are set in one deadline, unless the standings keep changing.
    private static let maximumGoals = 64

    /// The goals that were not reached yet, oldest first.
    private var goals: [(index: LogIndex, time: Instant)] = []
    /// The time of the latest goal that was reached.
    private var provenAt: Instant?
    private var holds = false

    /// Records that the other position was at most `index` at `time`.
    mutating func addGoal(_ index: LogIndex, at time: Instant) {
        // Two reports can echo the same time. The second proves nothing more, but it may raise the pending goal.
        let last = goals.last ?? (index: .zero, time: provenAt ?? .origin)
        guard (time, index) > (last.time, last.index), goals.count < Self.maximumGoals else { return }
        goals.append((index, time))
    }

    /// The latest goal that was not reached yet; zero if there is none.
    var pendingGoal: LogIndex { goals.last?.index ?? .zero }

    /// Drops the pending goals. A proof that was already given lasts until it expires.
    mutating func removeGoals() { goals.removeAll() }

    /// Records the present position, and returns whether the proof holds.
    mutating func check(reached: LogIndex, within deadline: UInt64, at now: Instant) -> Bool {
        if let last = goals.lastIndex(where: { $0.index <= reached }) {
            provenAt = goals[last].time
            goals.removeFirst(last + 1)
        }
        goals.removeAll { now - $0.time > deadline }
        // Regaining a proof takes more than keeping it, so that it does not flap under load.
        let limit = holds ? deadline : deadline / 2
        holds = provenAt.map { now - $0 <= limit } ?? false
        return holds
    }
}
