package import RaftCore
import RaftMembership
import RaftTesting

/// The phase of a run. The invariants hold in all three.
enum Phase {
    /// Any fault may strike, and no progress is required.
    case safety
    /// A quorum, the *core*, has no faults, and all other faults last. The cluster must work without an operator.
    case liveness
    /// All faults have ended, and an operator follows the status. The cluster must become healthy and idle.
    case recovery
}

/// The reasons why a phase may miss its deadline or its goal. Each is a documented limit of the node.
package enum PhaseException: String, CaseIterable, Sendable {
    /// More data was destroyed than the cluster tolerates (rule Q1).
    case lostQuorum
    /// States have diverged, and nodes that were restarted with another executable wait for an operator (rule H7).
    case divergedOnProbation
    /// The state has outgrown the disk of a voter, so the cluster admits only commands that free space (rule D15).
    case outgrownDisk
    /// A survivor of the losses that the status has promised has a fault that no node could know of (rule H2).
    case latentFault
    /// The longest log of the core is on a member that is still quarantined, although a snapshot has made its state
    /// right. It cannot serve, and the rest of the core cannot get its vote (rule H4).
    case quarantinedCore
    /// A membership change has taken the quorum from the core, before a leader could know of the lasting faults.
    /// A defect that crashes a state machine shows only at its next command.
    case lateChange
    /// The autopilot has counted on a member that had lost its data, before a leader could know of that (rule Q1).
    case hiddenLoss
    /// No correct state can be brought up to date. Either only a minority with quarantined or corrupt states has the
    /// end of the log, and has compacted the entries that the others lack. Or the alarm stands and writes succeed, but
    /// each correct state has been destroyed, or has fallen behind the leader's log (rules C18, H4).
    case lostState
    /// All members end with a diverged state, because the last correct one was gone before an alarm could come. The
    /// cluster must recover all the same (rule H4).
    case unnoticedDivergence
}

/// Phases 2 and 3 of a run, which require progress and test the claims about health (rules H1 to H3).
///
/// ``pending()`` names what a phase waits for, and it has one deadline. Only then ``unrecoverable()`` may excuse it.
package final class Phases {
    /// The time between two looks at the cluster, and between two attempts of a probe, in nanoseconds.
    private static let step: UInt64 = 100_000_000
    /// The longest time between two samples of a node by its supervisor, in nanoseconds.
    private static let surveyTime: UInt64 = 1_500_000_000

    private let core: ClusterCore
    private let nodes: [SimulatedNode]
    private let read: HealthProbe.Attempt
    private var random: SeededRandom
    private let simulatedOperator: SimulatedOperator
    private var surfaces: SurfaceOracle

    private var start = Instant.origin
    /// The entries that the slowest member lacked at the start of the phase.
    private var backlog = 0
    /// The calls that must succeed.
    private var probes: [HealthProbe] = []
    /// The time for which processes and membership must stay the same.
    private var requiredRest: UInt64 = 0
    /// The voters that were crashed, because the status had promised that the cluster can lose them.
    private var victims: [SimulatedNode] = []
    /// Those of the others that had a fault which they had not run into yet.
    private var survivorsWithLatentFaults: [SimulatedNode] = []
    /// Whether the core was a quorum of all configurations at the start of phase 2.
    private var hadCoreQuorum = false
    /// The voters of the configurations in effect, and the time at which they were first seen.
    private var voterSets: (sets: Set<[NodeID]>, since: Instant) = ([], .origin)
    /// For the index of each node with a fatal defect, the last time at which no command had run into it.
    private var defectHiddenUntil: [Int: Instant] = [:]
    /// The last time at which a member did not claim that the cluster is healthy.
    private var lastUnhealthy = Instant.origin
    /// The last time at which the cluster lacked nothing but a correct state.
    private var lastAwaitedRestore: Instant?

    private var world: World { core.world }
    private var properties: SafetyProperties { core.properties }
    private var healthDeadline: UInt64 { properties.engineOptions.healthDeadline }
    /// The health limit on a clock that is a tenth slow.
    private var healthLimit: UInt64 { 3 * healthDeadline * 10 / 9 }
    private var leader: SimulatedNode? { nodes.filter(\.isLeader).max { $0.term < $1.term } }
    private var claims: [HealthClaim] { nodes.compactMap { HealthClaim(of: $0, at: world.now) } }
    private var members: [SimulatedNode] {
        let membership = configurations[0]
        return nodes.filter { node in node.member.map { membership.slot(of: $0) != nil } ?? false }
    }

    /// The committed configuration, and those that may follow it.
    private var configurations: [Membership] {
        guard !core.options.hasOneHistory else { return properties.configurationsInEffect }
        let engines = nodes.compactMap { $0.process?.driver?.engine }
        let latest = engines.max { ($0.commitIndex, $0.log.last) < ($1.commitIndex, $1.log.last) }
        return latest.map { [$0.committed.membership, $0.membership] } ?? [Membership()]
    }

    /// - Parameter nodes: The nodes of the cluster under test; nil for all.
    init<Machine>(of cluster: SimulatedCluster<Machine>, nodes: [SimulatedNode]? = nil) {
        core = cluster.core
        self.nodes = nodes ?? cluster.core.nodes
        read = cluster.read
        random = SeededRandom(seed: cluster.core.seed, of: .phases)
        simulatedOperator = SimulatedOperator(of: cluster.core)
        surfaces = SurfaceOracle(of: cluster.core)
    }

    /// Runs both phases at the end of a script.
    package static func run<Machine>(
        on cluster: SimulatedCluster<Machine>, nodes: [SimulatedNode]? = nil, writing command: Machine.Command
    ) throws(Violation) {
        cluster.core.write = { [unowned cluster] in cluster.write(command, at: $0, completion: $1) }
        let phases = Phases(of: cluster, nodes: nodes)
        try phases.runLiveness()
        try phases.runRecovery()
    }

    // MARK: Phase 2

    func runLiveness() throws(Violation) {
        core.beginLiveness(core: chooseCore())
        hadCoreQuorum = core.options.hasOneHistory && hasCoreQuorum
        let testsClaims = core.options.has(.claims)
        if testsClaims, random.chance(500) {
            // In an idle cluster, only pulses can show a fault (rule H5).
            core.pausesClients = true
            try world.run(for: healthDeadline)
        }
        begin()
        addLastingFaults()
        if testsClaims, !core.pausesClients { try testClaims() }
        requiredRest = max(
            testsClaims ? healthLimit : 0, (core.options.autopilot?.stabilization ?? .zero).nanoseconds * 5)
        guard try wait() else { return }
        requiredRest = 0
        let claims = claims
        if testsClaims, let dead = members.first(where: { !$0.isUp }), claims.contains(where: \.assessment.isHealthy) {
            throw violation("H2", "the cluster is called healthy, but member \(dead.id) is down")
        }
        if testsClaims, random.chance(700) { try crashPromisedVoters(claims) }
        if testsClaims, victims.isEmpty { try testClaims() }
        probes = [HealthProbe("write", at: nodes, attempt: core.write), HealthProbe("read", at: nodes, attempt: read)]
        guard try wait() else { return }
        world.coverage.add(.livenessConfirmed)
        guard !victims.isEmpty else { return }
        world.coverage.add(victims.count > 1 ? .twoLossesSurvived : .lossSurvived)
        if !claims.contains(where: \.assessment.isHealthy) { world.coverage.add(.lossSurvivedWhileDegraded) }
    }

    /// Returns a random quorum of each configuration, with intact data. If there is none, or the cluster is still
    /// being formed, the core has all nodes.
    ///
    /// A doubted voter is left out even if it has caught up, because it gets and gives no votes (rule M10).
    private func chooseCore() -> [SimulatedNode] {
        let configurations = configurations
        var candidates = nodes.filter { node in
            guard let member = node.member, properties.isIntact(member), !hasDiverged(node) else { return false }
            return !configurations.contains { core.isDoubted(member, in: $0) }
        }
        var chosen: [SimulatedNode] = []
        while let lacking = configurations.first(where: { !isQuorum(chosen, of: $0) }) {
            candidates.removeAll { node in chosen.contains { $0 === node } }
            let voters = candidates.filter { lacking.isVoter($0.id) }
            let followers = voters.filter { !$0.isLeader }
            guard !world.steers(.wholeCore, if: voters.isEmpty || lacking.awaitedVoters != nil) else { return nodes }
            chosen.append(random.pick(followers.isEmpty || random.chance(500) ? voters : followers))
        }
        return chosen
    }

    private func addLastingFaults() {
        let outsiders = members.filter { !$0.isInCore }
        for _ in 0..<random.pick([0, 1, 1, 1, 2, 2]) where !outsiders.isEmpty {
            let node = random.pick(outsiders)
            let others = members.filter { $0 !== node }
            world.coverage.add(.lastingFaultAdded)
            core.hold(
                random.pick(core.options.lastingFaults), at: node, and: others.isEmpty ? node : random.pick(others))
        }
    }

    /// Reads at each member that claims to serve or is ready, and writes wherever the cluster is called writable.
    /// A claim is wrong if it is made for longer than the health limit while all its probes fail (rules H1, H6).
    private func testClaims() throws(Violation) {
        let end = world.now + healthLimit
        var tests: [(probe: HealthProbe, node: SimulatedNode, rule: String, isMade: (HealthClaim) -> Bool)] = []
        for claim in claims {
            let (node, serves) = (claim.node, claim.standing.serves)
            let write = HealthProbe("write", at: serves ? [node] : nodes, followsHints: true, attempt: core.write)
            tests.append((write, node, "H1", { $0.assessment.isWritable && $0.standing.serves == serves }))
            tests.append((HealthProbe("read", at: [node], attempt: read), node, "H1", \.standing.serves))
            tests.append(
                (HealthProbe("read", at: [node], attempt: read), node, "H6", { $0.isReady && !self.isExcused($0) }))
        }
        while true {
            world.coverage.add(.serviceConfirmed, tests.count(where: \.probe.hasSucceeded))
            tests.removeAll { $0.probe.hasSucceeded || HealthClaim(of: $0.node, at: world.now).map($0.isMade) != true }
            guard !tests.isEmpty else { return }
            // Readiness follows the standing with the next survey.
            if let late = tests.first(where: { world.now > end + ($0.rule == "H6" ? Self.surveyTime : 0) }) {
                let claim = late.rule == "H6" ? "stays ready" : "keeps its claim"
                throw violation(late.rule, "node \(late.node.id) \(claim), but \(late.probe.failure)")
            }
            for test in tests { test.probe.retry(at: world.now) }
            try pass()
        }
    }

    /// Returns whether a node may be ready without serving, because no member that serves is ahead of it (rule H6).
    private func isExcused(_ claim: HealthClaim) -> Bool {
        !claim.standing.serves && !claims.contains { $0.standing.serves && $0.node.reached > claim.node.reached }
    }

    /// Crashes as many voters as any node claims that the cluster can lose, or a zone if one claims that (rule H2).
    private func crashPromisedVoters(_ claims: [HealthClaim]) throws(Violation) {
        guard let count = claims.map(\.assessment.canLose).max(), count > 0, let leader else { return }
        let membership = leader.process?.driver?.engine.membership ?? Membership()
        if random.chance(500) {
            // The survivors' logs then have different lengths.
            for process in nodes.compactMap(\.process) { core.write(process) { _ in } }
            try world.run(for: random.next(in: 0...5_000_000))
        }
        victims = random.chance(600) ? [leader] : []
        var others = nodes.filter { $0.isUp && membership.isVoter($0.id) && $0 !== victims.first }
        while victims.count < count, !others.isEmpty {
            victims.append(others.remove(at: random.index(below: others.count)))
        }
        if claims.contains(where: { $0.assessment.canLoseZone == true }), random.chance(700) {
            let zone = core.options.zone(ofNode: victims[0].index)
            victims = nodes.filter { core.options.zone(ofNode: $0.index) == zone }
        }
        for node in victims {
            node.isInCore = false
            core.crash(node)
        }
        survivorsWithLatentFaults = nodes.filter { $0.isUp && membership.isVoter($0.id) && hasLatentFault($0) }
    }

    // MARK: Phase 3

    /// - Returns: Whether the cluster has recovered. If not, an exception applies.
    @discardableResult
    func runRecovery() throws(Violation) -> Bool {
        core.beginRecovery()
        begin()
        victims = []
        probes = [HealthProbe("write", at: nodes, attempt: core.write)]
        requiredRest = (core.options.autopilot?.stabilization ?? .zero).nanoseconds * 5
        lastUnhealthy = world.now
        guard try wait(), try testEveryMember() else { return false }
        try requireCorrectStates()
        for node in members {
            core.checkTotals(of: node, isIdle: true)
        }
        if let violation = world.violation { throw violation }
        world.coverage.add(.healthKept)
        return true
    }

    /// Checks that the equal states of a healthy cluster are the correct ones (rule H4).
    private func requireCorrectStates() throws(Violation) {
        guard members.contains(where: hasDiverged) else { return }
        // An operator who removes a quarantined member has chosen the state of the others.
        let membership = configurations[0]
        let isChosen = membership.audit.verdicts.contains { $0.phase != .released && membership.hasRemoved($0.node) }
        guard !world.steers(.settledDivergence, if: isChosen && properties.divergence.wasAlarmInTime) else { return }
        guard !properties.divergence.wasAlarmInTime else {
            throw violation("H4", "the alarm has come in time, but all members end with a wrong state, and are healthy")
        }
        excuse("all members have a wrong state", as: .unnoticedDivergence)
    }

    /// Lets each voter lead, and each member write and read under it. What an earlier term has left behind shows only
    /// at its node, and often only when that one leads.
    /// - Returns: False if an exception applies.
    private func testEveryMember() throws(Violation) -> Bool {
        requiredRest = 0
        for voter in members {
            guard configurations[0].isVoter(voter.id) else { continue }
            begin()
            // A node of another release hands its leadership back at once (rule T4).
            while !voter.isLeader, voter.leadingSince <= start, configurations[0].isVoter(voter.id) {
                guard world.now < deadline else { throw violation("T1", "voter \(voter.id) never gets to lead") }
                leader?.process?.driver?.submit(.transfer(to: voter.id, givesUp: false) { _ in })
                try pass()
            }
            probes = members.flatMap {
                [HealthProbe("write", at: [$0], attempt: core.write), HealthProbe("read", at: [$0], attempt: read)]
            }
            guard try wait() else { return false }
        }
        return true
    }

    // MARK: Waiting

    private func begin() {
        start = world.now
        let ends = nodes.map(\.disk.image.last.index)
        backlog = (ends.max() ?? .zero) - (members.map(\.reached).min() ?? .zero)
    }

    /// The end of the present phase.
    ///
    /// A minute and four health limits cover the timers of the safeguards, and the waits of the phase itself. A leader
    /// may wait five times `diskStall` for its disk (rule D5), and four elections may fail at the longest backoff (rule
    /// V18). Each entry and each chunk of a snapshot may need a round trip of its own.
    private var deadline: Instant {
        let options = core.options
        let bytes = nodes.count * properties.largestSnapshot
        let roundTrips = UInt64(max(0, backlog) + bytes / options.raft.snapshotChunkBytes)
        let throttle = options.raft.snapshotRate == 0 ? 0 : UInt64(bytes * 1_000_000_000 / options.raft.snapshotRate)
        let engine = properties.engineOptions
        let succession = 5 * engine.diskStall + 4 * 32 * engine.electionTimeout.upperBound
        return start + 60_000_000_000 + 4 * healthLimit + succession
            + roundTrips * (10_000_000 + options.applyDelay.upperBound) + throttle
    }

    /// Runs until nothing is pending.
    /// - Returns: False if the deadline has passed, and an exception applies.
    private func wait() throws(Violation) -> Bool {
        while let (rule, what) = pending() {
            guard world.now < deadline else {
                guard let exception = unrecoverable() else { throw violation(rule, what) }
                excuse(what, as: exception)
                return false
            }
            for probe in probes { probe.retry(at: world.now) }
            if core.phase == .recovery {
                simulatedOperator.followStatus(of: leader)
                lastAwaitedRestore = awaitsRestore ? world.now : lastAwaitedRestore
            }
            try pass()
        }
        return true
    }

    private func excuse(_ what: String, as exception: PhaseException) {
        world.trace.record(world.now, .fault("\(what), which \(exception) excuses"))
        core.counts[exception.rawValue, default: 0] += 1
    }

    private func pass() throws(Violation) {
        if core.phase == .liveness { properties.recordFault(lasting: healthLimit) }
        try world.run(for: Self.step)
        let configurations = configurations
        let claims = members.compactMap { HealthClaim(of: $0, at: world.now) }
        if let what = surfaces.review(claims, in: configurations, limit: healthLimit + Self.surveyTime) {
            throw violation("H6", what)
        }
        let sets = Set(configurations.map(\.voters))
        if sets != voterSets.sets {
            voterSets = (sets, world.now)
        }
        for node in nodes where node.defect?.isFatal == true && node.defect?.index == nil {
            defectHiddenUntil[node.index] = world.now
        }
    }

    /// Returns what the phase still waits for, with the rule that promises it; nil if there is nothing.
    private func pending() -> (rule: String, what: String)? {
        if core.phase == .recovery, !isHealthClaimed { lastUnhealthy = world.now }
        let promise = victims.isEmpty ? "liveness" : "H2"
        if let probe = probes.first(where: { !$0.hasSucceeded }) { return (promise, probe.failure) }
        let changes = nodes.flatMap { [$0.configuredAt, $0.pausedUntil ?? .origin, $0.disk.hangsUntil ?? .origin] }
        let lastChange = (changes + [start, core.lastRestart, core.lastAutopilotChange]).max() ?? start
        if world.now < lastChange + requiredRest { return ("M13", "processes or membership do not come to rest") }
        guard core.phase == .recovery else {
            guard !probes.isEmpty else { return nil }
            let claims = claims
            guard claims.contains(where: \.assessment.isWritable) else {
                return (promise, "no node claims that the cluster is writable")
            }
            // After promised losses, or a membership change, the quorum that works may be another than the core.
            let quorum = claims.filter { $0.node.isInCore || !hasCoreQuorum }
            let isReady = quorum.contains { $0.isReady || $0.isOnProbation }
            return isReady ? nil : ("H6", "no node of the working quorum becomes ready")
        }
        let members = members
        for node in nodes {
            if let work = core.unfinishedRepair(of: node, isMember: members.contains { $0 === node }) { return work }
        }
        if let work = core.unfinishedWork(of: leader, among: members) { return work }
        // For one deadline, a claim may rest on proofs from before the last fault.
        guard world.now - lastUnhealthy >= (core.options.has(.claims) ? 2 * healthDeadline : 3_000_000_000) else {
            return ("H3", "not all members keep claiming that the cluster is healthy")
        }
        for node in members {
            let supervisor = node.process?.supervisor
            let probe = configurations[0].isVoter(node.id) ? supervisor?.voterReadiness : supervisor?.readiness
            guard probe?.isPassing != true else { continue }
            return ("H6", "member \(node.id) does not become ready: \(probe?.reason ?? "")")
        }
        return core.pendingWork(of: members).map { ("P4", $0) }
    }

    /// Returns the exception that excuses a missed deadline; nil if there is none.
    ///
    /// It reads the injected faults and the disks, and never the opinion of a node.
    private func unrecoverable() -> PhaseException? {
        let membership = configurations[0]
        if core.allowsAnyLoss, !properties.isQuorum(of: membership, properties.isIntact) { return .lostQuorum }
        // These explain an outage, and nothing that a cluster which takes writes still lacks.
        if !probes.allSatisfy(\.hasSucceeded) || !claims.contains(where: \.assessment.isWritable) {
            if core.isQuorumLostBesideRestore(in: membership) { return .lostQuorum }
            if isQuorumLostByHiddenLoss { return .hiddenLoss }
            if isStateLost { return .lostState }
        }
        // At any one moment, a member may have yet to apply the last pulse.
        if lastAwaitedRestore.map({ world.now - $0 < healthDeadline }) == true { return .lostState }
        guard core.phase == .liveness else { return nil }
        // The plan keeps a quorum of intact disks, but one of them may hold a diverged state.
        let isCorrect = { (member: Member) in
            self.properties.isIntact(member) && !self.hasDiverged(self.core.nodes[member.id.simulatedIndex])
        }
        let hasLostData = membership.members.contains {
            membership.isVoter($0.member.id) && !properties.isIntact($0.member)
        }
        if hasLostData, !properties.isQuorum(of: membership, isCorrect) { return .lostQuorum }
        if !survivorsWithLatentFaults.isEmpty { return .latentFault }
        if !probes.allSatisfy(\.hasSucceeded), isCoreBehindQuarantine { return .quarantinedCore }
        let isChangeEarly = voterSets.since < start + healthDeadline || isQuorumLostByHiddenDefect
        if victims.isEmpty, hadCoreQuorum, !hasCoreQuorum, isChangeEarly { return .lateChange }
        // The others excuse only that the cluster is not writable. Calls must succeed all the same.
        guard !probes.isEmpty, probes.allSatisfy(\.hasSucceeded) else { return nil }
        let voters = members.filter { membership.isVoter($0.id) && $0.isUp }
        if voters.contains(where: hasDiverged), voters.contains(where: \.crashes.hasInheritedState) {
            return .divergedOnProbation
        }
        let isOutgrown = voters.map(\.disk).contains {
            $0.space.countsOtherFilesAsState
                && $0.space.available(beside: $0.database.committed.historyBytes) < SimulatedSpace.reserve * 9 / 8
        }
        return isOutgrown ? .outgrownDisk : nil
    }

    /// Whether no intact quorum is left, but would be with the members on which the autopilot has wrongly counted.
    private var isQuorumLostByHiddenLoss: Bool {
        let configurations = configurations
        let wasCounted = { (member: Member) in
            self.properties.isIntact(member) || self.core.hiddenLosses.contains(member)
        }
        return !configurations.allSatisfy { properties.isQuorum(of: $0, properties.isIntact) }
            && configurations.allSatisfy { properties.isQuorum(of: $0, wasCounted) }
    }

    /// Whether the quorum needs nodes that have crashed of a defect, which was still hidden when the voters changed.
    private var isQuorumLostByHiddenDefect: Bool {
        let others = nodes.filter { node in
            guard !node.isUp, node.defect?.index != nil, let end = defectHiddenUntil[node.index] else { return true }
            return end + healthDeadline <= voterSets.since
        }
        return !configurations.allSatisfy { isQuorum(others, of: $0) }
    }

    /// Whether the correct members need a snapshot, which none of those with the end of the log may send.
    private var isStateLost: Bool {
        let holders = members.filter { $0.corruption == nil && $0.disk.image.last.index >= properties.lastCommitted }
        let working = holders.filter { $0.disk.database.committed.corruption == nil }
        guard let base = holders.map(\.disk.image.base.index).min(), !isQuorum(working, of: configurations[0]),
            working.allSatisfy({ $0.disk.image.membership?.audit.isQuarantined($0.id) == true })
        else { return false }
        // The state of a restored member is old, but correct.
        let restored = members.filter { $0.isRollbackPending && !hasDiverged($0) }
        // A quarantined state may be right again, after a snapshot has replaced it. Only a comparison could show that,
        // and it needs a commit (rule H4).
        let correct = (properties.correctMembers + restored).filter { node in !working.contains { $0 === node } }
        return !correct.isEmpty && correct.allSatisfy { $0.disk.image.last.index < base }
    }

    /// Whether a leader outside of the core has left the rest of the core behind a quarantined member of it.
    private var isCoreBehindQuarantine: Bool {
        let audit = configurations[0].audit
        let chosen = nodes.filter(\.isInCore)
        let ends = chosen.filter { !audit.isQuarantined($0.id) }.map(\.disk.image.last.index)
        guard leader?.isInCore == false, let end = ends.max() else { return false }
        return chosen.contains { $0.disk.image.last.index > end }
    }

    /// Whether only a restore could bring a correct state back, while the cluster works and raises the alarm.
    private var awaitsRestore: Bool {
        guard let leader, properties.needsRestore(under: leader), probes.allSatisfy(\.hasSucceeded),
            !claims.contains(where: \.assessment.isHealthy)
        else { return false }
        // A member that needs a snapshot gets none while the split is undecided.
        let reachable = members.filter {
            $0.disk.image.last.index > leader.disk.image.base.index && $0.disk.image.rottenBody == nil
                && hasDiverged($0)
        }
        return reachable.allSatisfy { core.unfinishedRepair(of: $0, isMember: true) == nil }
    }

    private var hasCoreQuorum: Bool { configurations.allSatisfy { isQuorum(nodes.filter(\.isInCore), of: $0) } }

    private func hasDiverged(_ node: SimulatedNode) -> Bool { properties.divergence.flawed.contains(node.index) }

    /// Returns whether a node has a fault that no command, read or comparison has run into yet.
    private func hasLatentFault(_ node: SimulatedNode) -> Bool {
        let isCorrupt = node.disk.database.committed.corruption != nil && node.process?.hasFoundCorruption == false
        let isBlocked = !node.disk.databaseFaults.blocked.isEmpty || node.disk.databaseFaults.isFilledByCopy
        return node.defect != nil && node.defect?.index == nil || node.process?.rotsUnnoticed == true || isCorrupt
            || isBlocked || hasDiverged(node) && !configurations[0].audit.isQuarantined(node.id)
    }

    /// Whether all members claim a healthy cluster that can lose any minority.
    private var isHealthClaimed: Bool {
        let membership = configurations[0]
        let claims = claims
        return !membership.isEmpty
            && membership.members.allSatisfy { record in
                let assessment = claims.first { $0.node.id == record.member.id }?.assessment
                return assessment?.isHealthy == true && assessment?.canLose == (membership.voters.count - 1) / 2
            }
    }

    private func isQuorum(_ nodes: [SimulatedNode], of membership: Membership) -> Bool {
        properties.isQuorum(of: membership) { member in nodes.contains { $0.member == member } }
    }

    private func violation(_ rule: String, _ what: String) -> Violation {
        let losses = victims.isEmpty ? "" : "after the loss of \(victims.map(\.id)), "
        let lines = [
            "\(losses)\(what), after \((world.now - start) / 1_000_000) ms of \(core.phase)",
            "claims: \(claims.map(\.description).joined(separator: "; "))",
            "faults: \(nodes.map(core.faults).joined(separator: "; "))",
            "voters \(configurations.map(\.voters)), \(configurations[0].audit)",
            "now: \(core.summary)",
        ]
        let text = lines.joined(separator: "\n  ")
        world.fail(rule, text)
        return Violation(property: rule, what: text, at: world.now)
    }
}
