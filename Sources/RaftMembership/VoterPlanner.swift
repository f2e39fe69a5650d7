/// Finds the changes of voters that do not lower what a cluster can lose, best first (rule M13).
///
/// It assesses the configuration that each change would produce, and knows nothing about time. ``AutopilotPolicy``
/// decides which members have been fit or unfit for long enough.
package struct VoterPlanner: Sendable {
    /// A change of the voters.
    struct Move {
        var promoted: [NodeID] = []
        var demoted: NodeID?

        var changes: [MembershipChange] { promoted.map { .promote($0) } + (demoted.map { [.demote($0)] } ?? []) }
    }

    private let membership: Membership
    private let standings: [Standing]
    private let leader: NodeID
    private let bounds: ClosedRange<Int>
    /// The voters that store and all reach each other.
    private let mesh: [Standing]
    /// The members that store, serve, and reach the voters that the leader reaches.
    private let fit: [Standing]

    /// - Parameters:
    ///   - standings: The standings of the members that respond, sorted by id.
    ///   - bounds: The bounds of the number of voters.
    package init(_ membership: Membership, standings: [Standing], leader: NodeID, bounds: ClosedRange<Int>) {
        self.membership = membership
        self.standings = standings
        self.leader = leader
        self.bounds = bounds
        mesh = membership.fullMesh(of: standings, leader: leader)
        let unlinked = membership.unlinked(among: standings, from: mesh, leader: leader)
        fit = standings.filter { $0.stores && $0.serves && !unlinked.contains($0.node) }
    }

    // MARK: Fitness

    func isFit(_ id: NodeID) -> Bool { fit.contains { $0.node == id } }
    func responds(_ id: NodeID) -> Bool { standings.contains { $0.node == id } }
    var unfitVoters: [NodeID] { membership.voters.filter { !isFit($0) } }

    /// Returns the reason why a member is unfit, as the predicate of a sentence.
    func fault(of id: NodeID) -> String {
        guard let standing = standings.first(where: { $0.node == id }) else { return "does not respond" }
        guard standing.stores else { return "does not store entries" }
        return standing.serves ? "does not reach all voters" : "does not serve"
    }

    /// Whether voters are probably unfit for a cause that other hosts would share.
    ///
    /// A long command or a bad release leaves several voters that store and do not serve, and equal disks fill
    /// together. A leader with a fault of its own hands over, and the next one replaces it.
    var hasSharedFault: Bool {
        let failing = standings.filter { membership.kind(of: $0.node) == .voter && !($0.stores && $0.serves) }
        return !isFit(leader) || failing.count(where: \.stores) > 1 || 2 * failing.count > membership.voters.count
    }

    // MARK: Moves

    /// Returns the safe moves in the order of the rules: swaps, demotions, promotions, and swaps between zones.
    /// With two voters, promotions come first.
    /// - Parameters:
    ///   - unfit: The unfit voters that may lose their votes.
    ///   - learners: The fit learners that may get one.
    func moves(replacing unfit: [NodeID], with learners: [NodeID]) -> [Move] {
        let isShared = hasSharedFault
        // Even then the hosts must be replaceable, for example by ones with larger disks.
        let leaving = unfit.filter { membership.kind(of: $0) == .voter && !(isShared && responds($0)) }
        // A third voter does not raise the quorum, whereas after a swap the quorum would depend on the new voter.
        var moves = membership.voters.count == 2 && !leaving.isEmpty ? promotions(of: learners) : []
        moves += ranked(swaps(of: leaving, for: learners))
        if !isShared, membership.voters.count > bounds.lowerBound {
            moves += ranked(leaving.map { Move(demoted: $0) })
        }
        // Beside an unfit voter, a fourth voter would look like a replacement, and raise the quorum instead.
        if unfitVoters.allSatisfy({ isShared && responds($0) }) {
            moves += promotions(of: learners)
        }
        if unfitVoters.isEmpty {
            moves += ranked(swaps(of: membership.voters, for: learners).filter(spreadsVoters))
        }
        return moves
    }

    private func swaps(of voters: [NodeID], for learners: [NodeID]) -> [Move] {
        voters.flatMap { voter in learners.map { Move(promoted: [$0], demoted: voter) } }
    }

    private func promotions(of learners: [NodeID]) -> [Move] {
        let vacancies = bounds.upperBound - membership.voters.count
        guard vacancies > 0 else { return [] }
        let singles = ranked(learners.map { Move(promoted: [$0]) })
        guard singles.isEmpty, vacancies > 1 else { return singles }
        // In three zones, three or five voters can lose a zone, but four cannot.
        return ranked(learners.flatMap { first in learners.filter { $0 > first }.map { Move(promoted: [first, $0]) } })
    }

    /// Drops the unsafe moves. Sorts the others by tolerance, then by their spread, and keeps the leader if it can.
    private func ranked(_ moves: [Move]) -> [Move] {
        let safe = moves.compactMap { move -> (move: Move, cost: (Int, Int, Int))? in
            guard let next = applying(move), isSafe(next) else { return nil }
            return (move, (-next.tolerance, next.crowding, move.demoted == leader ? 1 : 0))
        }
        return safe.sorted { $0.cost < $1.cost }.map(\.move)
    }

    private func isSafe(_ next: VoterPlanner) -> Bool {
        // A new cluster must reach its lower bound, even if that is four voters in three zones.
        let keepsZones = next.canLoseZone || !canLoseZone || membership.voters.count < bounds.lowerBound
        // The tolerance does not tell a full disk from a host that is gone. A quorum must never need the latter.
        let hasQuorum = 2 * next.membership.voters.count(where: responds) > next.membership.voters.count
        return next.tolerance >= tolerance && keepsZones && hasQuorum
    }

    private var tolerance: Int { membership.tolerance(of: mesh) }
    private var canLoseZone: Bool { membership.canLoseZone(of: mesh) }

    /// Returns the cluster after a move; nil if that is not allowed.
    private func applying(_ move: Move) -> VoterPlanner? {
        guard let goal = try? membership.goal(of: move.changes, incarnation: { _ in .unknown }) else { return nil }
        // Members report only their links to voters. A learner's report proves both directions, so it stands in for
        // the voter's. Two learners have not tested their link.
        var expected = standings
        for learner in standings where move.promoted.contains(learner.node) {
            for (position, other) in standings.enumerated()
            where learner.reaches.contains(other.node) || !membership.isVoter(other.node) {
                expected[position].reaches.append(learner.node)
            }
        }
        return VoterPlanner(goal, standings: expected, leader: leader, bounds: bounds)
    }

    // MARK: Zones

    /// Returns the number of fit voters in the zone of a fit member. Members without a zone share one.
    private func votersInZone(of id: NodeID) -> Int {
        let zone = fit.first { $0.node == id }?.zone
        return fit.count { $0.zone == zone && membership.isVoter($0.node) }
    }

    /// The sum of the squares of the fit voters in each zone. It is lowest when they are spread evenly.
    private var crowding: Int { membership.voters.filter(isFit).reduce(0) { $0 + votersInZone(of: $1) } }

    /// Returns whether a swap of fit members lowers ``crowding``. It cannot do so for ever, so the voters come to rest.
    private func spreadsVoters(_ swap: Move) -> Bool {
        guard let voter = swap.demoted, let learner = swap.promoted.first else { return false }
        return votersInZone(of: learner) + 1 < votersInZone(of: voter)
    }

    /// Sorts fit learners so that promoting any number of the first ones spreads the voters best.
    func sortedBySpread(_ learners: [NodeID]) -> [NodeID] {
        guard let best = learners.min(by: { votersInZone(of: $0) < votersInZone(of: $1) }),
            let next = applying(Move(promoted: [best]))
        else { return learners }
        return [best] + next.sortedBySpread(learners.filter { $0 != best })
    }

    // MARK: Forecasts for the voter's probe

    /// Returns whether one of these learners is fit, and is not needed as a voter.
    package func isSpare(_ id: NodeID, among learners: [NodeID]) -> Bool {
        isFit(id) && membership.voters.allSatisfy(responds)
            && !moves(replacing: unfitVoters, with: learners.filter(isFit)).contains { $0.promoted.contains(id) }
    }

    /// Returns whether the autopilot will raise the number of members that the cluster can lose, if nothing else
    /// happens.
    package func canRaiseTolerance(with learners: [NodeID]) -> Bool {
        var cluster = self
        for _ in membership.members {
            let spares = learners.filter { cluster.isFit($0) && !cluster.membership.isVoter($0) }
            guard let move = cluster.moves(replacing: cluster.unfitVoters, with: spares).first,
                let next = cluster.applying(move)
            else { return false }
            if next.tolerance > max(0, tolerance) { return true }
            cluster = next
        }
        return false
    }
}
