package import RaftMembership

/// A member's request to its leader, which it repeats with each reply to a heartbeat (rules C17, C18).
package enum MemberRequest: Hashable, Sendable {
    /// The member has applied the entry that began a switch, and runs with the next library.
    case endSwitch(LogIndex)
    /// The member needs a snapshot that covers this entry, although its log has the entry too.
    case snapshot(through: LogIndex)
}

/// The libraries of this node and of its cluster, as its state machine has reported them.
struct Libraries: Hashable, Sendable {
    /// The library of this node; nil unless its state machine names one, and keeps its state on disk.
    var own: String?
    /// The state at the last applied entry.
    var use: LibraryUse?
    /// The entry that a snapshot must cover, so that the halted state machine can continue after it.
    var snapshotThrough: LogIndex?
    /// The entry that began the last switch which this node has tried to complete, with the term of that attempt.
    var ended: LogID?

    /// Whether the state machine has the library in use, and no switch has begun.
    var isSettled: Bool { use.map { $0.next == nil && (own == nil || $0.used == own) } ?? true }
}

// One library applies each entry (rule C17). The applier decides that. The engine appends the entries that no caller
// proposes.
extension RaftEngine {
    /// Records the library of a new leader before any command, unless the cluster is known to have one.
    mutating func recordFirstLibrary() {
        guard let own = libraries.own, libraries.use == nil else { return }
        let entry = draft(of: .first(own))
        propose([entry], bytes: entry.entrySize, for: nil, at: now)
    }

    private mutating func draft(of change: LibraryChange) -> EntryDraft {
        let time = logTime(at: now)
        return SessionRequest.library(change).draft(payload: [], at: time, options)
    }

    var requestToLeader: MemberRequest? {
        if let own = libraries.own, halt == nil, let use = libraries.use, use.next == own {
            return .endSwitch(use.since)
        }
        return requestedSnapshot.map { .snapshot(through: $0) }
    }

    /// Carries out the request of a peer, as far as this leader can now.
    mutating func handle(_ request: MemberRequest, of slot: Int) {
        switch request {
        case .endSwitch(let begin):
            // A learner could not lead when the others halt.
            if membership.voters.contains(peers[slot].member.id) { endSwitch(begunAt: begin) }
        case .snapshot(let index):
            peers[slot].asksForSnapshot = true
            provideSnapshot(through: index, to: slot)
        }
    }

    /// Completes a switch if this leader has the next library itself.
    mutating func completeOwnSwitch() {
        if role == .leader, isVoter, case .endSwitch(let begin) = requestToLeader { endSwitch(begunAt: begin) }
    }

    private mutating func endSwitch(begunAt begin: LogIndex) {
        let attempt = LogID(term: term, index: begin)
        guard libraries.ended != attempt else { return }
        let entry = draft(of: .end(begin))
        guard canServe, leaderTransfer == nil, uncommitted.count == 0 else { return }
        libraries.ended = attempt
        propose([entry], bytes: entry.entrySize, for: nil, at: now)
    }
}
