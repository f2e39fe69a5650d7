import RaftMembership

// Whether a node knows enough to serve reads of any age (rule R8). That follows from its log and from the commit index
// in its hard state, so it needs no record of its own.
extension RaftEngine {
    /// Whether the state machine was given all that was committed when this incarnation became a member, and all that
    /// storage had recorded as committed before this start. Once true, it stays true.
    var hasCaughtUp: Bool {
        guard let joined = configurations.firstNamed, !isRestorePending else { return false }
        return applySubmitted >= max(joined, commitAtStart)
    }

    /// Whether the state machine has halted only until its state can be written, and has the state with which this
    /// node became a member. That is enough for a backup, because a backup names its entry.
    var canSnapshotWhileHalted: Bool {
        guard halt?.isTemporary == true, let joined = configurations.firstNamed else { return false }
        return appliedIndex >= joined
    }

    /// Whether this node knows a leader, or an election may still be in progress. Otherwise other nodes may have a
    /// leader that this node does not reach, so its callers should ask one of them.
    package var expectsLeader: Bool { leader != nil || election.timeouts < 6 }

    /// Whether this node will soon apply the commands that it forwards (rule W9).
    package var appliesSoon: Bool {
        ownSlot != nil && eligibility.acceptsCommands && expectsLeader && !configurations.awaitsVoters
            && max(commitIndex, leaderCommit) - appliedIndex < options.windowEntries
    }

    /// Whether this node has caught up, but would not know that after a restart.
    var isCatchUpUnrecorded: Bool { hasCaughtUp && hard.commitHint < configurations.firstNamed ?? .zero }

    /// Whether a restart would find a lower commit index, and the disk has space to record the present one.
    var canRecordCommit: Bool { hard.commitHint < commitIndex && !logSpace.isFull }

    mutating func recordCommit() {
        if canRecordCommit {
            persist()
        }
    }
}

/// Decides when an idle node persists its commit index (rule R8).
///
/// Each write carries the commit index at that time, which precedes the entries in the write. Without an extra write, a
/// node that restarts alone would not apply the last commands, however old they are.
struct CommitRecordSchedule {
    /// The time between two checks, in nanoseconds.
    private static let interval: UInt64 = 500_000_000

    private var nextCheck = Instant.origin
    /// The recorded commit index at the last check.
    private var recorded: LogIndex?

    /// Returns whether the recorded commit index is behind, and has not changed since the last check.
    mutating func isDue(_ engine: inout RaftEngine, at now: Instant) -> Bool {
        guard now >= nextCheck else { return false }
        nextCheck = now + Self.interval
        defer { recorded = engine.hard.commitHint }
        // A restart loses nothing if it does not apply a pulse, so a pulse is not worth a second sync (H5).
        if engine.log.hasOnlyPulses(after: engine.hard.commitHint, through: engine.commitIndex) { return false }
        return recorded == engine.hard.commitHint && engine.canRecordCommit
    }
}
