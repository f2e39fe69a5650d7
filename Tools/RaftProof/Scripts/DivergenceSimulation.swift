import RaftCore
import RaftMembership
import RaftSimulation
import RaftSupervisor
import RaftTesting

/// A simulated run in which the state of one member silently diverges, in memory or on disk (rule H4).
final class DivergenceSimulation: AuditSimulation {
    /// The stories of a run. Many seeds together must reach each of them.
    enum Outcome: String, CaseIterable, Sendable {
        /// The member is repaired amid crashes and partitions.
        case followerRepaired, leaderRepaired
        /// The member loses its log during the quarantine, and returns as a new incarnation.
        case repairedAfterWipe
        /// The member is not repaired until an operator has acted.
        case heldForRepetition
        /// The leader has passed its wrong state on before the comparison, and an operator keeps the right one.
        case keptByOperator
        /// An operator chooses a state that has diverged since the last comparison.
        case staleChoice
        /// Two voters fall behind while no state has a majority, and the quorum needs one of them.
        case twoLeftBehind
    }

    private let outcome: Outcome

    /// - Parameters:
    ///   - options: The options of every node.
    ///   - story: The story to play; nil lets the seed choose.
    init(seed: UInt64, options: RaftOptions, story: Outcome? = nil, trace: ((String) -> Void)? = nil) throws {
        var random = SeededRandom(seed: seed, of: .administrator, 1)
        let outcome = story ?? random.pick(Outcome.allCases)
        self.outcome = outcome
        var layout = ClusterOptions()
        let isPlainRepair = [.followerRepaired, .leaderRepaired].contains(outcome)
        layout.nodes = isPlainRepair ? random.pick([3, 5]) : [.staleChoice, .twoLeftBehind].contains(outcome) ? 5 : 3
        layout.raft = options
        if isPlainRepair, layout.nodes == 5, random.pick([true, false]) {
            // A spare then takes the vote of the quarantined member, which must be repaired all the same (rule M13).
            layout.learners = 2
            layout.enableAutopilot(voters: 3...3, deadAfter: .seconds(300))
        }
        // The stories decide when states are compared.
        layout.raft.scrubInterval = .zero
        try super.init(layout, rule: "H4", seed: seed, trace: trace)
    }

    /// Runs the simulation.
    func run() throws(SimulationFailure) -> SimulationReport {
        try run(outcome.rawValue) {
            try play()
            try require(!audit.verdicts.isEmpty, "no warning remains")
            try clearWarnings()
        }
    }

    // MARK: The stories

    private func play() throws {
        let leads = [.leaderRepaired, .keptByOperator].contains(outcome)
        let victim = random.pick(members.filter { ($0 === cluster.leader) == leads })
        try diverge(victim)
        guard outcome != .keptByOperator else { return try spreadDivergedState(from: victim) }
        guard outcome != .twoLeftBehind else { return try leaveTwoBehind(besides: victim) }
        try compare(otherwise: "no quarantine begins") { audit.isQuarantined(victim.id) }
        switch outcome {
        case .repairedAfterWipe:
            try cluster.run(for: random.next(in: 1...Self.second / 2))
            strike(.wipe, victim)
            try wait(otherwise: "the new incarnation does not vote") {
                victim.member.map { membership.isVoter($0) } ?? false
            }
        case .heldForRepetition, .staleChoice:
            try wait(otherwise: "the first repair does not end") { !audit.isQuarantined(victim.id) }
            try cluster.run(for: Self.second)
            try diverge(victim)
            try compare(otherwise: "no second quarantine begins") { audit.isQuarantined(victim.id) }
            try hold(victim)
            guard outcome != .staleChoice else { return try chooseDivergedState(besides: victim) }
            guard random.chance(500) else { return try leadInQuarantine(victim) }
            try call(.clearDivergence)
            try compare(otherwise: "the repair does not begin") { audit[victim.id]?.phase != .held }
        default: break
        }
        try disturb(victim)
        try require(audit.verdicts.map(\.node) == [victim.id], "a member with the right state was quarantined")
    }

    /// Checks that a state is not repaired.
    private func hold(_ victim: SimulatedNode) throws {
        let copiedAt = victim.process?.driver?.engine.copiedAt
        try cluster.run(for: 8 * Self.second)
        let isKept = audit[victim.id]?.phase == .held && victim.process?.driver?.engine.copiedAt == copiedAt
        try require(isKept, "node \(victim.id) is repaired without an operator")
        let claims = core.nodes.compactMap { HealthClaim(of: $0, at: core.world.now) }
        let isOverrated = claims.contains { $0.assessment.isHealthy || $0.node === victim && $0.standing.serves }
        try require(!isOverrated, "the claims hide the quarantine")
    }

    /// Checks that a wrong state is not passed on even while its node must lead.
    private func leadInQuarantine(_ victim: SimulatedNode) throws {
        let behind = try leaveBehind(otherThan: victim)
        for node in core.nodes { core.crash(node) }
        core.start(victim)
        core.start(behind)
        try wait(otherwise: "the only member that can lead does not") { victim.isLeader }
        try cluster.run(for: 3 * Self.second)
        for node in core.nodes { core.start(node) }
        try wait(otherwise: "a quarantined leader does not hand over") { leader != nil && !victim.isLeader }
        try require(try !isFlawed(behind), "the wrong state has spread")
        // That member has caught up with a snapshot, so the right state has one voice, and no majority.
        try call(.keepState(of: random.pick(members.filter { $0 !== victim && $0 !== behind }).id))
        try disturb(victim)
    }

    /// Has a diverged leader send its state to a follower, so that the right state is in the minority.
    private func spreadDivergedState(from victim: SimulatedNode) throws {
        let copy = try leaveBehind(otherThan: victim)
        core.start(copy)
        // The copy takes snapshots of its own and restarts, and must still know where its state comes from.
        try cluster.run(for: 5 * Self.second)
        core.crash(copy)
        core.start(copy)
        try require(try isFlawed(copy), "the wrong state has not spread")
        try compare(otherwise: "nothing is reported") { audit.isUndecided || !audit.verdicts.isEmpty }
        try require(audit.isUndecided && audit.verdicts.isEmpty, "a state and its copy outvote the right state")

        let right = random.pick(core.nodes.filter { $0 !== victim && $0 !== copy })
        let behind = try leaveBehind(otherThan: right)
        core.start(behind)
        let copiedAt = behind.process?.driver?.engine.copiedAt
        try cluster.run(for: 2 * Self.second)
        try require(behind.process?.driver?.engine.copiedAt == copiedAt, "a state that may be right is replaced")

        try call(.keepState(of: right.id))
        try disturb(victim)
    }

    /// Checks that an operator is not told that a state is kept, if the members outside quarantine would outvote it.
    private func chooseDivergedState(besides victim: SimulatedNode) throws {
        let chosen = random.pick(members.filter { $0 !== victim })
        try diverge(chosen)
        let answer = try cluster.callLeader(.keepState(of: chosen.id))
        guard case .failure(let error) = answer, error.code == .changeRejected else {
            return try require(false, "the state of node \(chosen.id) is kept, but differs from the spared ones")
        }
        try wait(otherwise: "the chosen state is not quarantined") { audit[chosen.id] != nil }
        try call(.clearDivergence)
        try compare(otherwise: "the repair does not begin") { audit[victim.id]?.phase != .held }
        try disturb(victim)
    }

    /// Checks that only one state is replaced if that gives the leader a quorum, while no state has a majority.
    private func leaveTwoBehind(besides victim: SimulatedNode) throws {
        let behind = Array(members.filter { $0 !== victim && !$0.isLeader }.prefix(2))
        let right = random.pick(members.filter { node in node !== victim && !behind.contains { $0 === node } })
        func copies() -> [LogIndex] { behind.map { $0.disk.image.snapshot?.copiedAt ?? .zero } }
        // As copies, these two have no voice.
        try leaveBehind(behind)
        for node in behind { core.start(node) }
        try wait(otherwise: "no snapshot is installed") { !copies().contains(.zero) }
        try compare(otherwise: "nothing is reported") { audit.isUndecided }

        try leaveBehind(behind)
        let before = copies()
        for node in behind { core.start(node) }
        core.crash(victim)
        try cluster.run(for: Self.second)
        let committed = core.properties.lastCommitted
        try wait(otherwise: "the quorum does not return") { core.properties.lastCommitted > committed }
        try cluster.run(for: 5 * Self.second)
        try require(zip(before, copies()).count { $0 != $1 } == 1, "more states are replaced than the quorum needs")

        core.start(victim)
        try call(.keepState(of: right.id))
        try disturb(victim)
    }

    // MARK: The fault and its detection

    private func diverge(_ node: SimulatedNode) throws {
        informed.remove(node.id)
        cluster.leader?.process?.propose?([UInt8(node.index)]) { _ in }
        try cluster.run(for: random.next(in: Self.second / 10...2 * Self.second))
        try require(try isFlawed(node), "the state has not diverged")
    }

    private func compare(otherwise what: String, until isDone: () -> Bool) throws {
        try retry(otherwise: what, until: isDone) { leader?.beginComparison(isScrub: false) }
    }
}
