import RaftCore
import RaftMembership

/// Judges a decision of the autopilot by what its leader knew, without the code of the policy (rule M13).
struct AutopilotOracle {
    private let view: LeaderView
    private let bounds: ClosedRange<Int>
    private let leader: NodeID
    private let stopping: [NodeID]
    private let silent: [NodeID]
    private let assessment: Assessment

    private var before: Membership { view.membership }

    init(_ view: LeaderView, _ options: AutopilotOptions) {
        let leader = view.leader ?? 0
        let silent = view.peers.filter { !$0.responds }.map(\.member.id)
        self.view = view
        self.leader = leader
        self.silent = silent
        bounds = options.voters
        stopping = view.peers.filter(\.fitness.isStopping).map(\.member.id) + (view.fitness.isStopping ? [leader] : [])
        assessment = view.membership.assess(
            view.standings.filter { !silent.contains($0.node) }, leader: leader, acceptsWrites: true)
    }

    private func isFit(_ id: NodeID) -> Bool {
        let standing = assessment.standing(of: id)
        return standing.stores && standing.serves && !assessment.unlinked.contains(id)
    }

    /// The change that is plainly needed, because a single voter does not store; nil if there is none.
    var dueChange: String? {
        let unfit = before.voters.filter { !isFit($0) }
        guard view.isSettled, before.voters.count > 2, unfit.count == 1, let voter = unfit.first, voter != leader,
            !assessment.standing(of: voter).stores
        else { return nil }
        if before.voters.count > bounds.lowerBound { return "demote node \(voter) in term \(view.term)" }
        let spare = view.peers.first {
            !before.isVoter($0.member) && $0.usesAutopilot && $0.isCaughtUp && isFit($0.member.id)
        }
        return spare.map { "swap node \(voter) for node \($0.member.id) in term \(view.term)" }
    }

    /// Returns the property that a change would break; nil if it breaks none.
    func problem(with changes: [MembershipChange], in engine: RaftEngine) -> String? {
        guard let after = try? before.goal(of: changes, incarnation: { _ in Incarnation(maximumWireValue - 1) })
        else { return nil }
        if after.voters.count < min(before.voters.count, bounds.lowerBound) { return "too few voters remain" }
        if after.voters.count > max(before.voters.count, bounds.upperBound) { return "too many voters result" }
        if after.voters.count > before.voters.count, !view.silentVoters.isEmpty {
            return "the voters grow beside a silent one"
        }

        let promoted = after.voters.filter { !before.isVoter($0) }
        let hasFault = engine.progress.contains { peer in
            promoted.contains(peer.member.id)
                && (peer.reportedFaults != [] || peer.asksForSnapshot || peer.isDiskFull || peer.fitness.isLowOnSpace)
        }
        if hasFault || promoted.contains(where: { !isFit($0) || stopping.contains($0) }) {
            return "a learner gets a vote although it is unfit or stopping"
        }
        for id in before.voters where !after.isVoter(id) && !silent.contains(id) && !stopping.contains(id) {
            if !isFit(leader) { return "a running voter loses its vote, although the leader is unfit too" }
            let zone = assessment.standing(of: id).zone
            if isFit(id), promoted.allSatisfy({ assessment.standing(of: $0).zone == zone }) {
                return "a fit voter loses its vote"
            }
        }
        return lowersTolerance(after, promoting: promoted) ? "the failure tolerance falls" : nil
    }

    private func lowersTolerance(_ after: Membership, promoting promoted: [NodeID]) -> Bool {
        let standings = assessment.standings.map { standing in
            var standing = standing
            // The leader may hear of a shutdown before it gets the standing that follows from it.
            standing.stores = standing.stores && !stopping.contains(standing.node)
            standing.reaches += promoted
            return standing
        }
        let old = before.assess(standings, leader: leader, acceptsWrites: true)
        let new = after.assess(standings, leader: leader, acceptsWrites: true)
        let losesZone = old.canLoseZone == true && new.canLoseZone == false && before.voters.count >= bounds.lowerBound
        return new.canLose < old.canLose || losesZone
    }
}
