import RaftCore
import RaftMembership

// Properties of the autopilot (rules M13, M14), computed independently of its policy.
extension SafetyProperties {
    /// Checks that a leader with the autopilot gives a vote to a member only on request, and that no leader that works
    /// gives one to a state machine that has never worked (rule H8).
    func checkPromotions(_ engine: RaftEngine, after before: Membership) {
        for id in engine.membership.voters where before.kind(of: id) == .learner {
            if options.autopilot != nil, engine.change == nil {
                fail("M13", "leader \(engine.member.id) promotes node \(id) without the autopilot")
            }
            let learner = nodes[id.simulatedIndex]
            if learner.hungQueues.contains(.machine), !learner.hasApplied, works(engine) {
                fail("H8", "leader \(engine.member.id) promotes node \(id), whose state machine hangs")
            }
        }
    }

    private func works(_ leader: RaftEngine) -> Bool {
        guard let node = node(of: leader.member) else { return false }
        let waitingSince = committedAt.dropFirst(Int(node.reached.rawValue)).first ?? world.now
        return node.hungQueues.isEmpty && node.process?.hasFoundCorruption == false && leader.halt == nil
            && !leader.isQuarantined && !leader.logSpace.isFull
            && world.now - waitingSince < engineOptions.healthDeadline / 4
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

    /// Whether the autopilot has nothing left to do: the running nodes are the members, and the right ones vote.
    var isHealed: Bool {
        guard let bounds = options.autopilot?.voters else { return true }
        let membership = committedConfiguration.membership
        let running = nodes.compactMap { $0.process?.discoveredNode }
        return !membership.isJoint && membership.awaitedVoters == nil
            && membership.members.allSatisfy { record in running.contains { $0.member == record.member } }
            && running.allSatisfy { !$0.usesAutopilot || membership.slot(of: $0.member) != nil }
            && !needsLearner(in: membership, bounds: bounds)
    }

    /// Returns whether a learner should vote: to spread the voters, or to add one without the loss of zone tolerance.
    private func needsLearner(in membership: Membership, bounds: ClosedRange<Int>) -> Bool {
        func zones(where isIncluded: (NodeID) -> Bool) -> [String?] {
            nodes.filter { isIncluded($0.id) }.map { options.zone(ofNode: $0.index) }
        }
        func canLoseZone(_ voters: [String?]) -> Bool {
            voters.allSatisfy { zone in 2 * voters.count { $0 == zone } < voters.count }
        }
        let voters = zones { membership.isVoter($0) }
        let most = voters.map { zone in voters.count { $0 == zone } }.max() ?? 0
        return zones { membership.kind(of: $0) == .learner }.contains { zone in
            let isSafe = canLoseZone(voters + [zone]) || !canLoseZone(voters)
            let limit = isSafe ? bounds.upperBound : bounds.lowerBound
            let neighbours = voters.count { $0 == zone }
            return voters.count < limit || neighbours + 1 < most
        }
    }
}
