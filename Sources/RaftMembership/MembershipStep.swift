/// The next step of a membership change (§6, D§4.3).
package enum MembershipStep: Hashable, Sendable {
    /// Append this configuration to the log. The next step follows when it is committed.
    case append(Membership)
    /// Wait until these learners have caught up (D§4.2.1).
    case wait(for: [NodeID])
    /// The change is complete.
    case done
}

extension Membership {
    /// Returns the next step from this configuration, which must be committed, to `goal`.
    ///
    /// New nodes join as learners. The voters change through a joint configuration. A joint configuration is always
    /// left first, even if another leader started it. The next step depends only on the configuration itself, so that
    /// any leader can complete the change of another (rule M3).
    package func step(toward goal: Membership, isCaughtUp: (Member) -> Bool) -> MembershipStep {
        if let left = leavingJoint() { return .append(left) }
        let replacedVoters = members.filter {
            isVoter($0.member.id) && goal.slot(of: $0.member.id) != nil && goal.slot(of: $0.member) == nil
        }
        if !replacedVoters.isEmpty {
            // A node that lost its disk is another member. The former one, if it votes, leaves before the new one joins
            // (rule M10).
            return step(toward: goal.without(replacedVoters.map(\.member.id)), isCaughtUp: isCaughtUp)
        }
        let joined = withLearners(of: goal)
        if joined != self { return .append(joined) }
        guard voters != goal.voters else { return .done }
        let late = goal.voters.filter { id in
            guard !voters.contains(id), let slot = slot(of: id) else { return false }
            return !isCaughtUp(members[slot].member)
        }
        return late.isEmpty ? .append(joint(with: goal)) : .wait(for: late)
    }

    /// Returns this configuration with `next` in place of the member with the same id and a lower incarnation (rule
    /// M10).
    ///
    /// The new member keeps the addresses, the role, and a pending promotion. Returns nil if the member is a voter, or
    /// if a later incarnation is known.
    package func replacing(_ next: Member) -> Membership? {
        guard let slot = slot(of: next.id), !isVoter(next.id),
            !highestIncarnations.contains(where: { $0.id == next.id && $0 > next })
        else { return nil }
        var copy = self
        copy.members[slot].member = next
        copy.recordIncarnations(of: [next])
        return copy
    }

    /// Returns the joint configuration that demotes a voter whose data is lost; nil if that is not allowed.
    ///
    /// It records that the node is to vote again, so that any leader promotes the next incarnation (rule M10).
    package func demoting(lost id: NodeID) -> Membership? {
        guard let slot = slot(of: id), let goal = try? goal(of: [.demote(id)], incarnation: { _ in .unknown }) else {
            return nil
        }
        var next = joint(with: goal)
        next.members[slot].promoteWhenCaughtUp = true
        return next
    }

    /// The other members as a restore records them: `promoteWhenCaughtUp` tells which of them are to vote.
    package func roles(without node: NodeID) -> [Record] {
        let roles =
            pendingRestore
            ?? members.map { record in
                Record(
                    member: record.member, addresses: [],
                    promoteWhenCaughtUp: record.promoteWhenCaughtUp || voters.contains(record.member.id))
            }
        return roles.filter { $0.member.id != node }
    }

    /// Returns the configuration that completes a restore: `peers` are learners, with the roles that they had in the
    /// backup. A peer that the backup does not know becomes a voter (rule M12).
    package func completingRestore(adding peers: [Record]) throws(MembershipError) -> Membership {
        let learners = peers.map { peer in
            let former = pendingRestore?.first { $0.member.id == peer.member.id }
            return Record(
                member: peer.member, addresses: peer.addresses,
                promoteWhenCaughtUp: former?.promoteWhenCaughtUp ?? true)
        }
        return try Membership(
            members: members + learners, voters: voters, highestIncarnations: highestIncarnations, versions: versions)
    }

    /// Returns C-new of a joint configuration, or nil if this configuration is not joint.
    package func leavingJoint() -> Membership? {
        guard let outgoingVoters else { return nil }
        var copy = self
        copy.members = members.filter { record in
            let id = record.member.id
            return voters.contains(id) || !outgoingVoters.contains(id) || record.staysAsLearner
        }
        for slot in copy.members.indices { copy.members[slot].staysAsLearner = false }
        copy.outgoingVoters = nil
        return copy
    }

    /// Returns the joint configuration C-old,new of this configuration and `goal`. It still contains the members that
    /// will be removed.
    private func joint(with goal: Membership) -> Membership {
        var copy = self
        for slot in copy.members.indices {
            let id = copy.members[slot].member.id
            if goal.voters.contains(id) { copy.members[slot].promoteWhenCaughtUp = false }
            copy.members[slot].staysAsLearner =
                voters.contains(id) && !goal.voters.contains(id) && goal.slot(of: id) != nil
        }
        copy.voters = goal.voters
        copy.outgoingVoters = voters
        return copy
    }

    private func without(_ ids: [NodeID]) -> Membership {
        var copy = self
        copy.members.removeAll { ids.contains($0.member.id) }
        copy.voters.removeAll { ids.contains($0) }
        return copy
    }

    /// Returns this configuration with the learners and addresses of `goal`, but with the same voters.
    ///
    /// Learners and addresses can change without a joint configuration, because no quorum depends on them.
    private func withLearners(of goal: Membership) -> Membership {
        var copy = self
        copy.members = members.filter { isVoter($0.member.id) || goal.slot(of: $0.member) != nil }
        for slot in copy.members.indices {
            guard let wanted = goal.slot(of: copy.members[slot].member) else { continue }
            copy.members[slot].addresses = goal.members[wanted].addresses
            if !goal.voters.contains(copy.members[slot].member.id) {
                copy.members[slot].promoteWhenCaughtUp = goal.members[wanted].promoteWhenCaughtUp
            }
        }
        for record in goal.members where copy.slot(of: record.member.id) == nil {
            var record = record
            record.promoteWhenCaughtUp = record.promoteWhenCaughtUp || goal.voters.contains(record.member.id)
            copy.members.append(record)
        }
        copy.versions = goal.versions
        copy.members.sort { $0.member.id < $1.member.id }
        copy.recordIncarnations(of: goal.members.map(\.member))
        return copy
    }
}
