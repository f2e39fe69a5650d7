import RaftMembership

// The engine's part of the autopilot. `AutopilotPolicy` runs outside, and requests ordinary changes (rules M13, M14).
extension RaftEngine {
    mutating func enableAutopilot(voters: ClosedRange<Int>) {
        autopilotVoters = voters
        condition.fitness.usesAutopilot = true
    }

    /// Returns whether the autopilot decides on the role of a member. It leaves nodes alone whose own settings do not
    /// enable it.
    private func isManaged(_ slot: Int) -> Bool {
        autopilotVoters != nil && (slot == ownSlot || peers[slot].fitness.usesAutopilot)
    }

    // MARK: Promotions

    /// Returns whether the engine must not promote a learner, because the autopilot may be responsible for it.
    func isLeftToAutopilot(_ learner: Member) -> Bool {
        guard autopilotVoters != nil, let slot = peerSlot(of: learner) else { return false }
        return isManaged(slot) || !hasReported(slot)
    }

    /// Appends a configuration that marks the read replicas, and drops the marks that no longer apply: pending
    /// promotions on which the autopilot decides, and the wait for the first voters. Returns whether it has appended.
    mutating func settleAutopilotMarks() -> Bool {
        guard autopilotVoters != nil || configurations.awaitsVoters, leaderTransfer == nil else { return false }
        var next = membership
        for slot in next.members.indices where next.members[slot].promoteWhenCaughtUp && isManaged(slot) {
            next.cancelPromotion(of: next.members[slot].member.id)
        }
        for (slot, record) in membership.members.enumerated() where autopilotVoters != nil && hasReported(slot) {
            let staysLearner = membership.kind(of: record.member.id) == .learner && !record.promoteWhenCaughtUp
            next.setReadReplica(staysLearner && !isManaged(slot), at: slot)
        }
        // The recorded number also binds a leader whose autopilot is off, or not enabled yet.
        if let awaited = next.awaitedVoters, next.voters.count >= min(awaited, autopilotVoters?.lowerBound ?? awaited) {
            next.awaitedVoters = nil
        }
        guard next != membership else { return false }
        append(next)
        return true
    }

    /// Returns the first configuration of a new or restored cluster. With too few voters it accepts no commands yet.
    func awaitingVoters(_ first: Membership) -> Membership {
        var first = first
        if let minimum = autopilotVoters?.lowerBound, first.voters.count < minimum {
            first.awaitedVoters = minimum
        }
        return first
    }

    /// Whether commands are rejected, because the cluster has never had the minimum of voters (rule M14). A node that
    /// is not a member may only be replaying that time.
    var rejectsUntilFormed: Bool { configurations.awaitsVoters && (ownSlot != nil || role == .leader) }

    // MARK: Changes by operators

    /// Returns the reason to reject a change that the autopilot would undo; nil if it would not.
    func conflictWithAutopilot(of goal: Membership) -> String? {
        guard let autopilotVoters else { return nil }
        for (slot, record) in membership.members.enumerated()
        where isManaged(slot) && (slot == ownSlot || isResponsive(slot)) {
            let id = record.member.id
            if goal.slot(of: id) == nil {
                return "node \(id) still responds, so the autopilot would add it again: stop it first"
            }
            if membership.isVoter(id), !goal.isVoter(id), goal.voters.count < autopilotVoters.upperBound,
                goal.voters.count < membership.voters.count
            {
                return "node \(id) still responds, so the autopilot would promote it again: stop it first"
            }
        }
        return nil
    }
}
