import RaftCore
import RaftMembership
import RaftProof
import RaftTesting

@testable import RaftSimulation

/// A simulated cluster for scenarios: the production engine and driver with simulated time, network, disks and
/// processes. The seed decides everything, so a failing scenario fails again with the same history.
///
/// ```swift
/// let cluster = try SimulatedScenarioCluster(seed: 7)
/// try await Scenario.loseTheLeader.run(on: cluster, load: cluster.quietLoad)
/// ```
///
/// The properties of the paper and the rules of this implementation are checked after each step of every node, on all
/// nodes and disks. The first violation ends the scenario with a `ScenarioFailure` of kind `property`. Time passes
/// only within the calls of a scenario, and waiting costs nothing.
final class SimulatedScenarioCluster: ScenarioCluster {
    let seed: UInt64
    let history = ScenarioHistory()
    /// The members that form the cluster.
    private let formation: [NodeID]
    /// The timeout of one step of a scenario, in simulated nanoseconds.
    let timeout: UInt64
    let cluster: SimulatedCluster<ScenarioMachine>
    private let clients: SimulatedScenarioClients
    var core: ClusterCore { cluster.core }
    /// The number of the latest pause of each node. Only that one keeps the node paused.
    private var sleeps: [NodeID: Int] = [:]
    private var lastSleep = 0

    /// - Parameters:
    ///   - seed: the random seed. It decides everything that is random.
    ///   - options: options with at least three nodes; nil to take them from the seed (`ClusterOptions.scenario`).
    ///   - timeout: the time limit of one step of a scenario, in simulated time.
    ///   - trace: receives a line for each event.
    /// - Throws: `MembershipError` if the options do not describe a valid cluster.
    init(
        seed: UInt64, options: ClusterOptions? = nil, timeout: Duration = .seconds(20),
        trace: ((String) -> Void)? = nil
    ) throws {
        self.seed = seed
        let options = options ?? .scenario(seed: seed)
        cluster = try SimulatedCluster(
            options, seed: seed, trace: TraceRecorder(listener: trace), isStarted: false,
            makeMachine: { ScenarioMachine() })
        formation = cluster.core.nodes.prefix(options.nodes).map(\.id)
        self.timeout = timeout.nanoseconds
        clients = SimulatedScenarioClients(cluster, history, random: SeededRandom(seed: seed ^ 0x5CE7))
    }

    /// The members of the last committed configuration.
    var nodes: [NodeID] {
        let membership = core.properties.committedConfiguration.membership
        return membership.isEmpty ? formation : membership.members.map(\.member.id)
    }

    var spares: [NodeID] {
        let members = nodes
        return core.nodes.map(\.id).filter { !members.contains($0) }
    }

    func address(of node: NodeID) -> String { "memory:\(node)" }

    var now: UInt64 { cluster.now }

    /// Only the scenario's faults change the timing of messages.
    var keepsTime: Bool { true }

    /// A hash of all events. Equal for identical runs.
    var fingerprint: UInt64 { core.world.trace.fingerprint }

    /// A load that is a tenth of the usual one, so that a scenario runs quickly. It depends on the seed.
    var quietLoad: ScenarioLoad {
        var load = ScenarioLoad(seed: seed)
        load.pause = 20_000_000
        load.readersPerNode = 1
        return load
    }

    // MARK: Nodes

    func find(_ node: NodeID) throws -> SimulatedNode {
        guard let found = core.nodes.first(where: { $0.id == node }) else {
            throw ScenarioFailure(.level, "there is no node \(node) in the cluster of seed \(seed)")
        }
        return found
    }

    func start(_ node: NodeID) async throws {
        let node = try find(node)
        guard !node.isUp else { throw ScenarioFailure(.level, "node \(node.id) cannot be started: it runs") }
        core.start(node)
        if !core.options.isFormed, formation.contains(node.id) { form(on: node) }
    }

    /// All calls but one wait, and a formed cluster is not formed again (rule M9).
    private func form(on node: SimulatedNode) {
        core.world.after(100_000_000) { [unowned self] in
            guard let raft = cluster.raft(node), raft.driver.engine.membership.isEmpty else { return }
            raft.bootstrap(Dictionary(uniqueKeysWithValues: formation.map { ($0, [address(of: $0)]) })) {
                [unowned core] in if node.disk.hasLostData { core.properties.checkBootstrapResult(node, $0) }
            }
            form(on: node)
        }
    }

    func kill(_ node: NodeID) async throws {
        sleeps[node] = nil
        core.crash(try find(node))
    }

    func pause(_ node: NodeID) async throws {
        let node = try find(node)
        guard node.isUp, sleeps[node.id] == nil else { return }
        lastSleep += 1
        sleeps[node.id] = lastSleep
        sleepOn(node, lastSleep)
    }

    /// Postpones the events of a paused node again and again, so that they happen in order once it resumes.
    private func sleepOn(_ node: SimulatedNode, _ sleep: Int) {
        let span: UInt64 = 10_000_000
        node.pausedUntil = core.world.now + span
        node.disturbedAt = core.world.now + span
        core.world.after(span - 1) { [unowned self] in
            if sleeps[node.id] == sleep { sleepOn(node, sleep) }
        }
    }

    func resume(_ node: NodeID) async throws { sleeps[node] = nil }

    func cut(from source: NodeID, to target: NodeID) async throws {
        core.network.cut(try find(source).index, try find(target).index)
    }

    func heal() async throws {
        core.network.heal()
        core.reconnect()
    }

    // MARK: What they say

    func status(_ node: NodeID) async throws -> ScenarioStatus? {
        guard sleeps[node] == nil, let process = try find(node).process, let driver = process.driver else { return nil }
        return ScenarioStatus(driver.status(at: process.node.clock.time(at: core.world.now)))
    }

    func leadersByTerm() async throws -> [Term: Set<NodeID>] {
        core.properties.leaders.mapValues { [$0.member.id] }
    }

    func contents(of node: NodeID?) async throws -> [String: String] {
        let asked = if let node { node } else { try await leader() }
        let found = Answer<[String: String]>()
        if let raft = cluster.raft(try find(asked)) {
            if node == nil {
                raft.read { found.value = (try? $0.get())?.visible.machine.values }
            } else {
                raft.read(.stale) { found.value = (try? $0.get())?.visible.machine.values }
            }
            try run(for: 2_000_000_000) { found.value != nil }
        }
        guard let contents = found.value else {
            throw ScenarioFailure(.level, "node \(asked) does not return its contents")
        }
        return contents
    }

    // MARK: Clients

    func perform(
        _ operation: ScenarioOperation, at node: NodeID?, as process: Int
    ) async throws -> ScenarioOutcome {
        let outcome = Answer<ScenarioOutcome>()
        clients.perform(operation, at: node, as: process) { outcome.value = $0 }
        try run(for: 2 * SimulatedScenarioClients.limit) { outcome.value != nil }
        return outcome.value ?? .unknown("no answer")
    }

    func startLoad(_ load: ScenarioLoad) async throws {
        guard !clients.isWorking else { throw ScenarioFailure(.level, "a load is running already") }
        clients.start(load.makeClients(of: nodes + spares), pause: load.pause)
    }

    func stopLoad() async throws {
        clients.stop()
        guard try run(for: 2 * SimulatedScenarioClients.limit, until: { !clients.isWorking }) else {
            throw ScenarioFailure(.level, "some clients never got an answer")
        }
    }

    // MARK: What a real cluster cannot do

    /// Lets simulated time pass. The cost depends on the number of events and not on the time: a hundred quiet days
    /// with rare heartbeats take a moment.
    /// - Throws: `ScenarioFailure` of kind `property` if a property does not hold.
    func pass(_ span: Duration) throws { try run(for: span.nanoseconds) }

    /// Delays every later write of a node by this time, until the next call with zero. The delay stays when the node
    /// restarts.
    /// - Throws: `ScenarioFailure` of kind `level` if the node does not exist.
    func slowDisk(of node: NodeID, by delay: Duration) throws {
        try find(node).disk.extraDelay = delay.nanoseconds
    }

    /// Lets no write of a node complete for this time.
    /// - Throws: `ScenarioFailure` of kind `level` if the node does not exist.
    func pauseDisk(of node: NodeID, for span: Duration) throws {
        try find(node).disk.hangsUntil = core.world.now + span.nanoseconds
    }

    /// Kills a running node just before one of its next effects: a message, a write, a timer, or work for a queue.
    /// Use each number in turn to kill a node at every point of a story; `status` shows whether it has happened yet.
    /// A restart cancels it.
    /// - Parameter number: the number of effects that the process still completes.
    /// - Throws: `ScenarioFailure` of kind `level` if the node does not exist or does not run.
    func kill(_ node: NodeID, afterEffects number: Int) throws {
        guard let process = try find(node).process else {
            throw ScenarioFailure(.level, "node \(node) cannot be killed: it does not run")
        }
        process.boundariesLeft = max(0, number)
    }

    // MARK: Time

    func advance(_ what: String, until condition: () async throws -> Bool) async throws {
        let end = now + timeout
        while try await !condition() { try step(what, before: end) }
    }

    // Kept apart, and not inlined: in release builds Swift 6.3 fails to split `advance` with this in it.
    @inline(never)
    private func step(_ what: String, before end: UInt64) throws {
        guard now < end else {
            throw ScenarioFailure(
                .overdue, "timed out after \(timeout / 1_000_000) simulated ms: \(what); \(core.summary)")
        }
        try run(for: 5_000_000)
    }

    /// - Throws: `ScenarioFailure` of kind `property`.
    @discardableResult
    @inline(never)
    func run(for span: UInt64, until isDone: () -> Bool = { false }) throws -> Bool {
        do {
            return try core.world.run(for: span, until: isDone)
        } catch {
            throw ScenarioFailure(.property, "\(error) (simulated cluster of seed \(seed))")
        }
    }
}

/// The result of a callback. Unchecked, because a simulation is confined to one thread.
final class Answer<Value>: @unchecked Sendable {
    var value: Value?
}
