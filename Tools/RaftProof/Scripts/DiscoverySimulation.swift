import RaftCore
import RaftMembership
import RaftSimulation
import RaftSupervisor
import RaftTesting

/// A simulated run in which a cluster with the autopilot is bootstrapped, scaled and replaced host by host, next to
/// another cluster of the same name (rules M13, M14, N7).
///
/// Discovery is incomplete and lists the hosts of the other cluster too, and operators make mistakes. The hosts of one
/// cluster must never have two identities. `Simulation` cannot check this, because it has a single history.
final class DiscoverySimulation {
    /// The way in which discovery lists the other cluster.
    private enum Overlap {
        /// Some rounds have one of its nodes.
        case reusedAddress
        /// All rounds have all running nodes of both clusters.
        case sharedName
    }

    /// The key of `SimulationReport.counts` for a member that has rejoined beside an old volume.
    static let rejoined = "rejoinBesideOldVolume"
    private static let second: UInt64 = 1_000_000_000

    private let cluster: SimulatedCluster<RegisterMachine>
    private let core: ClusterCore
    private var random: SeededRandom
    /// The hosts of the cluster under test, and those of the other one.
    private let hosts: [SimulatedNode]
    private let strangers: [SimulatedNode]
    /// A host that the discovery of no other node lists.
    private var unlisted: SimulatedNode?
    private var overlap = Overlap.reusedAddress
    private var identity: ClusterID?
    private var faults = 0

    /// - Parameter options: The options of every node.
    init(seed: UInt64, options: RaftOptions, trace: ((String) -> Void)? = nil) throws {
        random = SeededRandom(seed: seed, of: .administrator)
        var layout = ClusterOptions()
        layout.nodes = 7
        layout.isFormed = false
        layout.hasOneHistory = false
        layout.hasAutomaticIDs = random.chance(500)
        layout.reconnectPause = Self.second / 2
        layout.loss = random.pick([0, 10, 50])
        layout.duplication = random.pick([0, 100])
        layout.raft = options
        layout.mayTestClaims(seed: seed)
        layout.enableAutopilot(voters: 3...5, deadAfter: .seconds(3))
        cluster = try SimulatedCluster(layout, seed: seed, trace: TraceRecorder(listener: trace), isStarted: false) {
            RegisterMachine()
        }
        core = cluster.core
        hosts = Array(core.nodes.prefix(5))
        strangers = Array(core.nodes.dropFirst(5))
        core.discover = { [unowned self] in answers(for: $0, &$1) }
    }

    /// Runs the simulation.
    func run() throws(SimulationFailure) -> SimulationReport {
        do {
            try form()
            try injectOperatorErrors()
            try rejoinBesideOldVolume()
            try scale()
            try replaceHosts()
            if random.chance(500) { try random.chance(500) ? keepReadReplica() : hangDisk() }
            try Phases.run(on: cluster, nodes: hosts, writing: .write(key: 0, value: 0))
            return SimulationReport(scripted: core, faults: faults)
        } catch {
            throw SimulationFailure(scripted: core, error, rule: "discovery")
        }
    }

    /// Returns the answers to a round of discovery. An empty node that finds nothing but another cluster would rightly
    /// join it, so it finds that one only together with its own.
    private func answers(for process: SimulatedProcess, _ random: inout SeededRandom) -> [DiscoveredNode] {
        let (own, other) = hosts.contains { $0 === process.node } ? (hosts, strangers) : (strangers, hosts)
        let isComplete = overlap == .sharedName
        let listed = own.filter { $0 === process.node || $0 !== unlisted && (isComplete || random.chance(800)) }
        let answers = core.probe(listed, from: process)
        guard answers.contains(where: { $0.cluster != nil }), isComplete || random.chance(300) else { return answers }
        return answers + core.probe(isComplete ? other : [random.pick(other)], from: process)
    }

    // MARK: The phases

    private func form() throws {
        for node in [hosts[0]] + strangers { core.start(node) }
        try run(for: 2 * Self.second)
        for node in [hosts[0], strangers[0]] { bootstrap(node) }
        for _ in 0..<2 {
            try wait(for: "M9", "the founder does not lead") { leader != nil }
            if try commitsCommand() { throw violation("M14", "a cluster with one voter commits a command") }
            core.crash(hosts[0], restartAfter: Self.second / 10)
        }
        core.start(hosts[1])
        core.start(hosts[2])
        try awaitVoters(hosts.prefix(3))
        try wait(for: "M13", "the other cluster does not form") {
            strangers.allSatisfy { $0.process?.driver?.engine.membership.voters.count == strangers.count }
        }
    }

    /// Bootstraps an empty node that the leader has not found yet, and has the other cluster add it: first while
    /// both clusters work, and then while only the other one does.
    private func injectOperatorErrors() throws {
        let node = hosts[3]
        unlisted = node
        core.start(node)
        try wait(for: "N7", "an empty node does not find its cluster") {
            node.process?.supervisor?.joinableCluster != nil
        }
        bootstrap(node)
        try run(for: 2 * Self.second)
        overlap = .sharedName
        try addToStrangers(node)
        overlap = .reusedAddress
        for host in hosts[1...2] { core.crash(host) }
        try run(for: 2 * Self.second)
        try addToStrangers(node)
        for host in hosts[1...2] { core.start(host) }
        try awaitVoters(hosts.prefix(3))
    }

    private func addToStrangers(_ node: SimulatedNode) throws {
        let add = MembershipChange.add(node.id, addresses: ["memory:\(node.id)"], as: .learner)
        strangers.first(where: \.isLeader)?.process?.driver?.submit(.change(ChangeRequest([add])) { _ in })
        try run(for: 2 * Self.second)
    }

    /// Wipes a member while every round finds a node of the other cluster, which has no quorum.
    private func rejoinBesideOldVolume() throws {
        core.crash(strangers[1])
        overlap = .sharedName
        let node = hosts[random.index(below: 3)]
        wipe(node)
        // `deadAfter` is so short here that the id is sometimes removed first, and then rightly stays out.
        if try run(for: 8 * Self.second, until: { node.process?.identity?.cluster != nil }) {
            core.counts[Self.rejoined] = 1
        }
        if let process = hosts[3].process, let own = process.discoveredNode,
            DiscoveryResult(own: own, answers: answers(for: process, &random)).joinableCluster != nil
        {
            throw violation("N7", "a new id may join beside another identity")
        }
        overlap = .reusedAddress
        core.start(strangers[1])
        try awaitVoters(hosts.prefix(3))
        unlisted = nil
    }

    private func scale() throws {
        core.start(hosts[4])
        disturb()
        try awaitVoters(hosts)
        var remaining = hosts
        let stopped = (0..<2).map { _ in remaining.remove(at: random.index(below: remaining.count)) }
        for node in stopped { core.crash(node) }
        try awaitVoters(remaining)
        // One more node can stop. At the lower bound, it keeps its vote although it is dead.
        let third = random.pick(remaining)
        core.crash(third)
        try run(for: 4 * Self.second)
        try awaitCommand()
        for node in stopped + [third] {
            core.start(node)
            try run(for: random.next(in: 0...2 * Self.second))
        }
        disturb()
        try awaitVoters(hosts)
    }

    private func replaceHosts() throws {
        for node in hosts where random.chance(600) {
            wipe(node)
            if core.options.hasAutomaticIDs { node.drawID() }
            try awaitVoters(hosts)
        }
    }

    /// Adds a learner without the autopilot, which a leader that has never heard from it must not remove.
    private func keepReadReplica() throws {
        let replica = hosts[4]
        var membership: Membership? { leader?.process?.driver?.engine.committed.membership }
        core.crash(replica)
        try awaitVoters(hosts.prefix(4))
        core.readReplica = replica
        core.start(replica)
        let add = MembershipChange.add(replica.id, addresses: ["memory:\(replica.id)"], as: .learner)
        for _ in 0..<10 where membership?.kind(of: replica.id) == nil {
            leader?.process?.driver?.submit(.change(ChangeRequest([add])) { _ in })
            try run(for: 3 * Self.second)
        }
        try run(for: Self.second)
        core.crash(replica)
        core.crash(leader ?? hosts[0], restartAfter: Self.second / 10)
        try run(for: 8 * Self.second)
        try wait(for: "M13", "a read replica is removed") { membership?.kind(of: replica.id) == .learner }
        core.readReplica = nil
        core.start(replica)
        try awaitVoters(hosts)
    }

    /// Hangs the disk of a voter that still answers heartbeats, until it has lost its vote.
    private func hangDisk() throws {
        let node = random.pick(hosts.filter { !$0.isLeader })
        core.hold(.hangingDisk, at: node, and: node)
        try wait(for: "M13", "a voter whose disk hangs keeps its vote") {
            leader?.process?.driver?.engine.membership.isVoter(node.id) == false
        }
        node.resumeQueues()
        try awaitVoters(hosts)
    }

    // MARK: Operators and faults

    /// Runs `raftctl bootstrap`. After the first one, only rounds that find the cluster can protect it.
    private func bootstrap(_ node: SimulatedNode) {
        let isRepeated = identity != nil && hosts.contains { $0 === node }
        guard let process = node.process else { return }
        for _ in 0..<100 {
            let found = answers(for: process, &random)
            guard !isRepeated || found.contains(where: { $0.cluster != nil }) else { continue }
            process.supervisor?.answersForBootstrap = found
            process.supervisor?.call(.bootstrap)
            return
        }
    }

    private func wipe(_ node: SimulatedNode) {
        core.world.trace.record(core.world.now, .fault("the host of node \(node.id) is replaced"))
        core.crash(node, restartAfter: random.next(in: 1...2 * Self.second))
        core.erase(node)
        faults += 1
    }

    private func disturb() {
        let node = random.pick(hosts)
        let span = random.next(in: 0...4 * Self.second)
        if random.chance(500) {
            core.crash(node, restartAfter: span)
        } else {
            core.isolate(node)
            core.endNetworkFault(after: span)
        }
        faults += 1
    }

    // MARK: Checks

    private var leader: SimulatedNode? { hosts.first(where: \.isLeader) }

    /// Waits until exactly these nodes are the members, all of them vote, and a command is committed.
    private func awaitVoters(_ nodes: some Collection<SimulatedNode>) throws {
        try wait(for: "M13", "nodes \(nodes.map(\.id)) do not become the only members and voters") {
            guard let engine = leader?.process?.driver?.engine, engine.configurations.isSettled else { return false }
            let membership = engine.membership
            return !membership.isJoint && membership.members.count == nodes.count
                && nodes.allSatisfy { $0.isUp && $0.member.map(membership.isVoter) == true }
        }
        try awaitCommand()
    }

    private func awaitCommand() throws {
        for _ in 0..<30 where try commitsCommand() { return }
        throw violation("liveness", "no command is committed")
    }

    /// Proposes a command to the leader, and returns whether it is applied within half a second.
    private func commitsCommand() throws -> Bool {
        let outcome = Outcome()
        let payload = try RegisterMachine.encoded(.write(key: 0, value: cluster.now))
        leader?.process?.propose?(payload) { outcome.isApplied = $0 == nil }
        return try run(for: Self.second / 2) { outcome.isApplied }
    }

    /// The outcome of a command. Unchecked, because a simulation is confined to one thread.
    private final class Outcome: @unchecked Sendable {
        var isApplied = false
    }

    private func wait(for rule: String, _ failure: String, until isDone: () -> Bool) throws {
        if try !run(for: 60 * Self.second, until: isDone) { throw violation(rule, failure) }
    }

    @discardableResult
    private func run(for span: UInt64, until isDone: () -> Bool = { false }) throws -> Bool {
        let isReached = try cluster.run(for: span) {
            checkIdentities()
            return core.world.violation != nil || isDone()
        }
        if let violation = core.world.violation { throw violation }
        return isReached
    }

    private func checkIdentities() {
        for node in hosts {
            guard let found = node.process?.identity?.cluster, found != identity else { continue }
            if let identity {
                core.world.fail("N7", "split brain: node \(node.id) has the identity \(found), and not \(identity)")
            }
            identity = found
        }
    }

    private func violation(_ property: String, _ what: String) -> Violation {
        Violation(property: property, what: "\(what): \(core.summary)", at: core.world.now)
    }
}
