import RaftMembership

/// The values of an engine at the end of its last step, below which no later step may regress (rule K6).
struct Watermarks: Hashable, Sendable {
    var term = Term.zero
    var votedFor: Member?
    /// The last committed entry.
    var committed = LogID.zero
    var applySubmitted = LogIndex.zero
    /// The assertion that has stopped the node; nil while all hold.
    var violation: String?

    /// Returns the reason with which a node stops for a violation of this rule.
    static func failure(of rule: StaticString) -> String {
        "assertion failed: \(rule); please report this bug with the node's log"
    }
}

// The assertions that stay on in release builds, because they take constant time. They guard against bugs of the engine
// itself: whatever a peer can cause must be rejected before it gets here. `brokenInvariant` has the expensive ones.
extension RaftEngine {
    /// Stops the node if this step has broken a rule on which acknowledged data depends.
    @inline(__always)
    mutating func assertSafety() {
        if let violation = violatedRule { return stop(forViolating: violation) }
        raiseWatermarks()
    }

    @inline(__always)
    mutating func raiseWatermarks() {
        watermarks.term = hard.term
        watermarks.votedFor = hard.votedFor
        watermarks.applySubmitted = applySubmitted
        if commitIndex != watermarks.committed.index {
            watermarks.committed = LogID(term: log.terms.term(at: commitIndex) ?? .zero, index: commitIndex)
        }
    }

    @inline(__always)
    private var violatedRule: StaticString? {
        if hard.term < watermarks.term { return "the term never falls (rule V14)" }
        if hard.term == watermarks.term, let vote = watermarks.votedFor, hard.votedFor != vote {
            return "a node votes once in a term (rule V3)"
        }
        let committed = watermarks.committed
        if commitIndex < committed.index { return "the commit index never falls (rule C2)" }
        // A truncation before this entry removes it too, so one comparison covers all committed entries.
        if committed.index > log.terms.base.index, log.terms.term(at: committed.index) != committed.term {
            return "a committed entry is never removed (rule L2)"
        }
        if applySubmitted < watermarks.applySubmitted { return "entries are applied in order (rule C4)" }
        return nil
    }

    /// Stops the node before anything of the step reaches a peer, the disk or the state machine.
    @inline(never)
    private mutating func stop(forViolating rule: StaticString) {
        guard watermarks.violation == nil else { return }
        let reason = Watermarks.failure(of: rule)
        watermarks.violation = reason
        fail(because: reason)
        effects.removeAll()
        effects.append(.fence(reason))
    }
}
