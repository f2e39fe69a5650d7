import RaftCore
import RaftMembership

// Properties of the autopilot (rules M13, M14), computed independently of its policy.
extension RaftEngine {
    /// Returns the property that a change by the autopilot would break; nil if it breaks none.
    func problem(with changes: [MembershipChange], seenAs view: LeaderView, _ options: AutopilotOptions) -> String? {
        let before = membership
        guard let after = try? before.goal(of: changes, incarnation: { _ in Incarnation(maximumWireValue - 1) })
        else { return nil }
        func responds(_ id: NodeID) -> Bool {
            id == member.id || view.peers.contains { $0.member.id == id && $0.responds }
        }
        func tolerance(_ membership: Membership) -> Int {
            membership.voters.count(where: responds) - (membership.voters.count / 2 + 1)
        }
        if tolerance(after) < tolerance(before) { return "the failure tolerance falls" }
        if before.voters.contains(where: { responds($0) && !after.isVoter($0) }) {
            return "a responding voter loses its vote"
        }
        if before.members.contains(where: { $0.isWitness && after.kind(of: $0.member.id) != .witness }) {
            return "a witness is removed"
        }
        if after.voters.count < min(before.voters.count, options.voters.lowerBound) { return "too few voters remain" }
        if after.voters.count > max(before.voters.count, options.voters.upperBound) { return "too many voters result" }
        if after.voters.count > before.voters.count, !before.voters.allSatisfy(responds) {
            return "the voters grow beside a silent one"
        }
        let isUnhealthy = progress.contains { peer in
            after.isVoter(peer.member.id) && !before.isVoter(peer.member.id)
                && (peer.isHalted != false || peer.asksForSnapshot || peer.isDiskFull || peer.fitness.isLowOnSpace)
        }
        return isUnhealthy ? "a learner gets a vote although it has reported a fault" : nil
    }
}

extension SafetyProperties {
    /// Checks that a leader with the autopilot gives a vote to a full member only on request.
    func checkPromotions(_ engine: RaftEngine, after before: Membership) {
        guard options.autopilot != nil, engine.change == nil,
            let id = engine.membership.voters.first(where: { before.kind(of: $0) == .learner })
        else { return }
        fail("M13", "leader \(engine.member.id) promotes node \(id) without the autopilot")
    }

    func recordFault(lasting span: UInt64) { faultsLastUntil = max(faultsLastUntil, world.now + span) }

    /// Checks that the autopilot comes to rest: it removes no node twice without a new fault.
    func checkRemoval(byAutopilot id: NodeID) {
        guard let earlier = removedAt.updateValue(world.now, forKey: id), earlier > faultsLastUntil else { return }
        fail("M13", "the autopilot removes node \(id) again, although no fault has happened since the last time")
    }

    /// Checks that a cluster that began on one node commits no command before it has had the minimum of voters.
    func checkMinimum(before entry: EntryBatch) {
        guard let minimum = options.autopilot?.voters.lowerBound, !options.isFormed, entry.kind(at: 0) == .command,
            !configurations.contains(where: { $0.id.index < entry.firstIndex && $0.membership.voters.count >= minimum })
        else { return }
        fail("M14", "command \(entry.firstIndex) is committed before the cluster has had \(minimum) voters")
    }

    /// Whether the autopilot has nothing left to do: the running nodes are the members, and enough of them vote.
    var isHealed: Bool {
        guard let maximum = options.autopilot?.voters.upperBound else { return true }
        let membership = committedConfiguration.membership
        let running = nodes.compactMap { $0.process?.discoveredNode }
        let full = running.filter { $0.usesAutopilot && membership.kind(of: $0.member.id) != .witness }
        return !membership.isJoint && membership.awaitedVoters == nil
            && membership.members.allSatisfy { record in running.contains { $0.member == record.member } }
            && full.allSatisfy { membership.slot(of: $0.member) != nil }
            && (membership.voters.count >= maximum || full.allSatisfy { membership.isVoter($0.member) })
    }
}
