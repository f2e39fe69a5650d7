import RaftCore
import RaftMembership
import RaftTesting

/// The phase of a run that compares the nodes' claims about health with the truth (rules H1 to H3).
///
/// It does not compute what a node should claim. It reads and writes where a node says that this works, and crashes as
/// many members as a node says that the cluster can lose.
final class HealthCheck {
    /// The time between two looks at the cluster, and between two attempts of a probe, in nanoseconds.
    private static let step: UInt64 = 100_000_000
    /// The time in which a probe must succeed. The faults last, so more time saves no wrong claim; it only allows for
    /// packet loss and split votes.
    private static let timeout: UInt64 = 60_000_000_000

    private let core: ClusterCore
    private let nodes: [SimulatedNode]
    private let write: HealthProbe.Attempt
    private let read: HealthProbe.Attempt
    private var random: SeededRandom

    private var circumstances: [Circumstances] = []
    private var changedAt = Instant.origin
    /// The highest term that was observed, and the time when it began.
    private var lastElection: (term: Term, at: Instant) = (.zero, .origin)
    /// The last committed entry, and the time when it was first observed.
    private var lastCommit: (index: LogIndex, at: Instant) = (.zero, .origin)
    /// The time of the last commit that followed two deadlines without one, not even of a pulse.
    private var commitsResumedAt = Instant.origin
    private var claims: [HealthClaim] = []
    private var claimedAt = Instant.origin
    private var addedFaults: [String] = []

    private var world: World { core.world }
    private var deadline: UInt64 { core.properties.engineOptions.healthDeadline }
    /// The health limit on a clock that is a tenth slow.
    private var limit: UInt64 { 3 * deadline * 10 / 9 }
    private var leader: SimulatedNode? { nodes.filter(\.isLeader).max { term(of: $0) < term(of: $1) } }
    private var membership: Membership { leader?.process?.driver?.engine.membership ?? Membership() }
    private var highestTerm: Term { nodes.map(term).max() ?? .zero }

    /// - Parameters:
    ///   - nodes: The nodes of the cluster under test; nil for all.
    ///   - write: Proposes an ordinary command of the workload.
    init<Machine>(
        _ cluster: SimulatedCluster<Machine>, nodes: [SimulatedNode]? = nil, write: @escaping HealthProbe.Attempt
    ) {
        core = cluster.core
        self.nodes = nodes ?? cluster.core.nodes
        self.write = write
        read = cluster.read
        random = SeededRandom(seed: cluster.core.seed, of: .health, 1)
    }

    /// Runs all checks at the end of a script, which has no operator's work left to do.
    static func run<Machine>(
        on cluster: SimulatedCluster<Machine>, nodes: [SimulatedNode]? = nil, writing command: Machine.Command
    ) throws(Violation) {
        let check = HealthCheck(cluster, nodes: nodes) { cluster.write(command, at: $0, completion: $1) }
        try check.testClaims()
        cluster.core.heal()
        try check.expectHealth()
    }

    // MARK: No claim is better than the truth

    /// Holds the faults for the health limit, and tests the claims. The caller heals the cluster afterwards.
    func testClaims() throws(Violation) {
        guard core.options.checksClaims else { return }
        let isIdle = random.chance(500)
        core.pausesClients = isIdle
        core.holdFaults()
        addFaults()
        guard try run(for: 4 * limit, until: { world.now - changedAt > limit }) else {
            return world.coverage.add(.claimsOvertaken)
        }
        recordClaims()
        world.coverage.add(isIdle ? .claimsWhileIdle : .claimsUnderLoad)
        if nodes.contains(where: isReceivingSnapshot) {
            world.coverage.add(.claimsDuringTransfer)
        }
        try testService()
        try testSuccession()
        try testLosses()
    }

    private func addFaults() {
        let members = nodes.filter { membership.isEmpty || membership.slot(of: $0.id) != nil }
        // A state machine that hangs on the driver's queue is a paused process.
        let kinds = HeldFault.allCases.filter { $0 != .hungStateMachine || !core.options.appliesInline }
        for _ in 0..<random.pick([0, 1, 1, 1, 1, 2]) {
            let fault = random.pick(kinds)
            let node = random.pick(members)
            let followers = members.filter { $0 !== node && !$0.isLeader }
            let other = followers.isEmpty ? node : random.pick(followers)
            addedFaults.append("\(fault) of \(node.id) and \(other.id)")
            core.hold(fault, at: node, and: other)
        }
    }

    /// Checks that each member that serves answers a read, and that a writable cluster accepts writes (rule H1).
    private func testService() throws(Violation) {
        let serving = claims.filter(\.standing.serves)
        var probes = serving.map { HealthProbe("read", at: [$0.node], attempt: read) }
        probes += serving.filter(\.assessment.isWritable).map {
            HealthProbe("write", at: [$0.node], followsHints: true, attempt: write)
        }
        if claims.contains(where: { $0.assessment.isWritable && !$0.standing.serves }) {
            probes.append(HealthProbe("write", at: nodes, attempt: write))
        }
        let failed = try failures(among: probes)
        let stillServing = nodes.filter { HealthClaim(of: $0, at: world.now)?.standing.serves == true }.map(\.id)
        for probe in failed {
            // A later leader may be out of this member's reach. Or its link is a little slower than the writes, so that
            // its lag passes the deadline at any later time. The member must then have withdrawn its claim.
            let fallsBehind = !core.pausesClients && probe.nodes.allSatisfy(isBehindNarrowLink)
            let stillServes = probe.nodes.contains { stillServing.contains($0.id) }
            // The proofs from the earlier leader are valid for another deadline.
            let hasNewLeader = lastElection.at + deadline > claimedAt
            // While nothing commits, a member serves even if it does not store. News of a commit can take a deadline.
            let wasOvertaken =
                commitsResumedAt + deadline > claimedAt
                && serving.contains { $0.node === probe.nodes[0] && !$0.standing.stores }
            guard !stillServes else { throw violation("H1", probe.failure) }
            guard !hasNewLeader, !fallsBehind, !wasOvertaken else { continue }
            guard try recoversFromPacketLoss(probe) else { throw violation("H1", probe.failure) }
        }
        world.coverage.add(.serviceConfirmed, probes.count(where: \.hasSucceeded))
    }

    /// Returns whether a probe that has failed under load and packet loss succeeds while the clients pause.
    ///
    /// Several losses in a row can begin at any time, and leave a backlog that shrinks only slowly under writes (P9).
    private func recoversFromPacketLoss(_ probe: HealthProbe) throws(Violation) -> Bool {
        guard core.network.weather.loss > 0, !core.pausesClients else { return false }
        core.pausesClients = true
        defer { core.pausesClients = false }
        return try failures(among: [probe]).isEmpty
    }

    /// Checks that a leader whose state machine hangs gives way, if nothing else is wrong (rule H1).
    private func testSuccession() throws(Violation) {
        guard let leader, leader.hungQueues.contains(.machine) else { return }
        let voters = membership.voters
        let working = claims.map(\.standing).filter {
            voters.contains($0.node) && $0.stores && $0.reaches.count == voters.count - 1
        }
        guard working.count == voters.count, working.contains(where: \.serves) else { return }
        core.pausesClients = true
        guard try run(for: Self.timeout, until: { !leader.isLeader || changedAt > claimedAt }) else {
            throw violation("H1", "node \(leader.id) keeps leading, although it does not serve and another voter does")
        }
    }

    /// Crashes as many voters as any node claims that the cluster can lose, or a zone if one claims that. A write and a
    /// read must follow (rule H2).
    private func testLosses() throws(Violation) {
        guard let count = claims.map(\.assessment.canLose).max(), count > 0, let leader else { return }
        let membership = membership
        if random.chance(500) {
            // The survivors' logs then have different lengths.
            for process in nodes.compactMap(\.process) {
                write(process) { _ in }
            }
            try world.run(
                for: random.next(in: 0...core.options.networkDelay.upperBound + core.options.diskDelay.upperBound))
        }
        observe()
        guard changedAt <= claimedAt else { return }

        var victims = random.chance(600) ? [leader] : []
        var others = nodes.filter { $0.isUp && membership.isVoter($0.id) && $0 !== victims.first }
        while victims.count < count, !others.isEmpty {
            victims.append(others.remove(at: random.index(below: others.count)))
        }
        if claims.contains(where: { $0.assessment.canLoseZone == true }), random.chance(700) {
            let zone = core.options.zone(ofNode: victims[0].index)
            victims = nodes.filter { core.options.zone(ofNode: $0.index) == zone }
        }
        for node in victims {
            core.crash(node)
        }
        circumstances = nodes.map { Circumstances(of: $0, in: core) }
        // The claim promises no throughput, and the quorum may now depend on a narrow link.
        core.pausesClients = true
        let survivors = nodes.filter(\.isUp)
        for probe in [
            HealthProbe("write", at: survivors, attempt: write), HealthProbe("read", at: survivors, attempt: read),
        ] {
            guard try failures(among: [probe]).isEmpty else {
                throw violation("H2", "after the loss of \(victims.map(\.id)), \(probe.failure)")
            }
            guard probe.hasSucceeded else { return }
        }
        world.coverage.add(count > 1 ? .twoLossesSurvived : .lossSurvived)
        if !claims.contains(where: \.assessment.isHealthy) {
            world.coverage.add(.lossSurvivedWhileDegraded)
        }
    }

    /// Retries probes, and returns those that never succeed; none if the circumstances have changed since the claims.
    private func failures(among probes: [HealthProbe]) throws(Violation) -> [HealthProbe] {
        // A survivor that lacks a single entry needs a snapshot if logs are not retained. That time does not count.
        let current = nodes.filter { !isReceivingSnapshot($0) }
        var waited: UInt64 = 0
        // With small chunks and packet loss, the transfer and the catch-up after it can take many timeouts (S6).
        var furthest: [NodeID: (flushed: LogIndex, received: UInt64)] = [:]
        try run(for: 60 * Self.timeout) {
            for node in current where furthest[node.id] != nil || isReceivingSnapshot(node) {
                guard let engine = node.process?.driver?.engine else { continue }
                let position = (engine.log.flushed, engine.snapshots.receiving?.written ?? 0)
                if position > furthest[node.id] ?? (.zero, 0) {
                    furthest[node.id] = position
                    waited = 0
                }
            }
            guard changedAt <= claimedAt, waited < Self.timeout else { return true }
            // Packet loss can make several elections fail, and each then takes longer (V18).
            let elapsed = Self.step / (leader == nil ? core.electionBackoff : 1)
            waited += current.contains(where: isReceivingSnapshot) ? 0 : elapsed
            for probe in probes {
                probe.retry()
            }
            return probes.allSatisfy(\.hasSucceeded)
        }
        guard changedAt <= claimedAt else {
            world.coverage.add(.claimsOvertaken)
            return []
        }
        return probes.filter { !$0.hasSucceeded }
    }

    // MARK: No constant pessimism

    /// Checks that all members of a healed cluster claim that it is healthy, and keep doing so (rule H3).
    /// - Parameter operate: The operator's part of the healing. It is repeated until health is claimed.
    func expectHealth(while operate: @escaping () -> Void = {}) throws(Violation) {
        operate()
        observe()
        changedAt = world.now
        // For one deadline, a claim may rest on proofs from before the last change.
        let settling = core.options.checksClaims ? deadline : 0
        var backlog: LogIndex?
        func hasSettled() -> Bool {
            operate()
            guard world.now - changedAt >= settling, isHealthClaimed() else { return false }
            // A member that is still catching up may rightly lose its proof again.
            let end = backlog ?? core.properties.lastCommitted
            backlog = end
            let members = nodes.filter { membership.slot(of: $0.id) != nil }
            return !core.options.checksClaims
                || members.allSatisfy { $0.process?.driver?.engine.log.flushed ?? .zero >= end }
        }
        guard try run(for: 2 * Self.timeout, until: hasSettled) else {
            recordClaims()
            throw violation("H3", "the cluster is healed, but not all members claim that it is healthy")
        }
        guard core.options.checksClaims else { return }
        let start = world.now
        let term = highestTerm
        guard try run(for: 2 * deadline, until: { !isHealthClaimed() }) else { return world.coverage.add(.healthKept) }
        // A priority may still move the leadership, and the autopilot may still add a member. A delayed report of an
        // earlier process looks like a restart, until the next report.
        guard changedAt > start || highestTerm > term || core.lastOutdatedStanding + deadline / 10 > world.now else {
            throw violation("H3", "a member stops claiming that the cluster is healthy, although nothing has happened")
        }
    }

    /// Returns whether all members claim a healthy cluster. Unless it is changing, it can then lose any minority.
    private func isHealthClaimed() -> Bool {
        recordClaims()
        let membership = membership
        return !membership.isEmpty
            && membership.members.allSatisfy { record in
                guard let claim = claims.first(where: { $0.node.id == record.member.id }) else { return false }
                return claim.assessment.isHealthy && claim.assessment.canLose == (membership.voters.count - 1) / 2
            }
    }

    // MARK: Observation

    /// Runs for `span` nanoseconds or until `isDone`, which is asked once in each step. Returns whether it was done.
    @discardableResult
    private func run(for span: UInt64, until isDone: () -> Bool) throws(Violation) -> Bool {
        let end = world.now + span
        observe()
        while !isDone() {
            guard world.now < end else { return false }
            if core.holdsFaults {
                core.properties.recordFault(lasting: limit)
            }
            try world.run(for: Self.step)
            observe()
        }
        return true
    }

    private func observe() {
        let present = nodes.map { Circumstances(of: $0, in: core) }
        if highestTerm > lastElection.term {
            lastElection = (highestTerm, world.now)
        }
        if core.properties.lastCommitted > lastCommit.index {
            if world.now - lastCommit.at > 2 * deadline {
                commitsResumedAt = world.now
            }
            lastCommit = (core.properties.lastCommitted, world.now)
        }
        if present != circumstances {
            circumstances = present
            changedAt = world.now
        }
    }

    private func recordClaims() {
        claims = nodes.compactMap { HealthClaim(of: $0, at: world.now) }
        claimedAt = world.now
    }

    private func term(of node: SimulatedNode) -> Term { node.process?.driver?.engine.term ?? .zero }

    private func isBehindNarrowLink(_ node: SimulatedNode) -> Bool {
        leader.map { $0 !== node && core.network.isNarrowed($0.index, node.index) } ?? false
    }

    private func isReceivingSnapshot(_ node: SimulatedNode) -> Bool {
        guard let engine = node.process?.driver?.engine, let receiving = engine.snapshots.receiving else {
            return false
        }
        return engine.leader != nil && receiving.snapshot.last.index > engine.commitIndex
    }

    private func violation(_ rule: String, _ what: String) -> Violation {
        let latest = nodes.compactMap { $0.process?.driver?.engine.effective }.max { $0.id < $1.id }?.membership
        let timeouts = core.properties.engineOptions.electionTimeout
        let age = (world.now - claimedAt) / 1_000_000
        let lines = [
            what,
            "claims \(age) ms ago: \(claims.map(\.description).joined(separator: "; "))",
            "faults: \(circumstances.map(\.description).joined(separator: "; ")); added \(addedFaults)",
            "voters \(latest?.voters ?? []), "
                + "election timeout \(timeouts.lowerBound / 1_000_000)..\(timeouts.upperBound / 1_000_000) ms, "
                + "packet loss \(core.network.weather.loss / 10) %",
            "now: \(core.summary)",
        ]
        let text = lines.joined(separator: "\n  ")
        world.fail(rule, text)
        return Violation(property: rule, what: text, at: world.now)
    }
}
