package import RaftCore
package import RaftMembership
package import RaftSupervisor
import RaftTesting
import RaftTracing

/// A cluster of production engines and drivers with simulated time, network, disks and processes. `Simulation` and
/// the simulated scenarios use it.
///
/// The seed decides everything that is random. Properties of Raft and of this implementation are checked after each
/// step, and the first violation ends the run with an error. Use it on one thread only.
package final class SimulatedCluster<Machine: StateMachine> {
    package typealias Node = Raft<WatchedMachine<Machine>>

    package let core: ClusterCore
    /// The workload's observers of applied commands.
    package var commandObservers: [(AppliedCommand<Machine>) -> Void] = []
    private let makeMachine: () -> Machine
    private let makeStorage: ((NodeID, SimulatedFiles) throws -> any LogStorage)?

    package init(
        _ options: ClusterOptions, seed: UInt64, trace: TraceRecorder = TraceRecorder(),
        isStarted: Bool = true, makeStorage: ((NodeID, SimulatedFiles) throws -> any LogStorage)? = nil,
        makeMachine: @escaping () -> Machine
    ) throws {
        core = try ClusterCore(options, seed: seed, trace: trace)
        self.makeMachine = makeMachine
        self.makeStorage = makeStorage
        core.hasOwnStorage = makeStorage != nil
        for node in core.nodes { node.usesImages = makeStorage == nil }
        core.launch = { [unowned self] in try launch($0) }
        if isStarted { for node in core.nodes { core.start(node) } }
    }

    deinit { core.tearDown() }

    private func launch(_ process: SimulatedProcess) throws {
        let node = process.node
        var options = core.options
        if node.index < options.priorities.count { options.raft.electionPriority = options.priorities[node.index] }
        options.raft.zone = options.zone(ofNode: node.index)
        if node === core.readReplica {
            options.raft.autopilotVoters = nil
        }
        let environment = SimulatedEnvironment(process: process)
        let storageQueue = environment.makeQueue(for: .storage)
        let own = try makeStorage?(node.id, node.disk.files)
        if let own, let formation = node.formation { try own.commit([formation]) }
        node.formation = nil
        let storage = SimulatedStorage(process: process, own: own)
        process.storage = storage
        // A start that draws an incarnation uses the same random numbers afterwards as one that does not.
        let chances = process.random
        var startup = NodeStartup(node: node.id, clusterName: "simulation", options: options.raft)
        let watch = options.hasOneHistory ? NodeWatch.of(process) : nil
        let initial = makeMachine()
        let store = options.isStored ? SimulatedStore(makeMachine(), in: process) : nil
        var release = process.release(of: initial)
        release.library = store?.library
        process.knownVersion = release.version
        var machine = WatchedMachine(initial, watcher: watch, isInline: options.appliesInline, release: release)
        machine.store = store
        startup.stored = machine.stored
        let opened = try startup.open(
            StorageProvider(mark: SimulatedMark(process: process)) { _ in storage }, in: environment)
        process.random = chances
        if options.isStored {
            // The last call of a start may be the end of its process.
            guard !process.isDead else { return }
            core.properties.openedDatabase(on: node)
        }
        if opened.recovered.terms.last.index > 1 { core.world.coverage.add(.recoveredEntries) }
        let transport = SimulatedTransport(process: process)
        startup.tracer = RaftTracer(sink: SimulationSink(process: process), level: .debug, spans: nil, clock: { 0 })
        machine.observer = Callback { [unowned self] in for observer in commandObservers { observer($0) } }
        let raft = Node(
            machine, startup, opened: opened, transport: transport, environment: environment,
            storageQueue: storageQueue,
            probe: watch)
        process.raft = raft
        process.propose = { payload, completion in
            raft.propose(encoded: payload) { result in
                guard !process.isDead else { return }
                if case .failure(let error) = result { completion(error) } else { completion(nil) }
            }
        }
        process.streamState = { raft.streamState(completion: $0) }
        process.driver = raft.driver
        process.receiver = raft.host
        process.identity = raft.driver.identity
        // A transport delivers as soon as it listens. The node may begin later.
        var random = SeededRandom(seed: core.seed, of: .start, node.index, core.world.now.rawValue)
        guard random.chance(200) else { return begin(raft, process) }
        core.world.after(random.next(in: 1...20) * 1_000_000) { [unowned self] in
            if !process.isDead { begin(raft, process) }
        }
    }

    private func begin(_ raft: Node, _ process: SimulatedProcess) {
        process.hasBegun = true
        raft.begin()
        process.supervisor = SimulatedSupervisor(of: raft, in: process)
        // A read that waits for nothing shows whether the node serves a state that does not match its log (rule C15).
        if core.options.isStored { raft.read(.stale, completion: { _ = try? $0.get().visible }) }
    }

    // MARK: By hand

    /// The simulated time since the start, in nanoseconds.
    package var now: UInt64 { core.elapsed }

    /// Runs events for `span` nanoseconds or until `isDone`. Returns whether it was done.
    /// - Throws: an error if a property does not hold.
    @discardableResult
    package func run(for span: UInt64, until isDone: () -> Bool = { false }) throws -> Bool {
        try core.world.run(for: span, until: isDone)
    }

    /// Returns the running node. Use its callback methods only: a simulation cannot suspend.
    package func raft(_ node: SimulatedNode) -> Node? { node.process?.raft as? Node }

    /// Submits an operator's call to the leader, and waits for the answer; nil if there is none within half a minute.
    @discardableResult
    package func callLeader(_ call: Supervisor.Call) throws -> SimulatedSupervisor.Answer? {
        guard let process = leader?.process, let supervisor = process.supervisor else { return nil }
        var answer: SimulatedSupervisor.Answer?
        supervisor.call(call) { answer = $0 }
        try run(for: 30_000_000_000) { answer != nil || process.isDead }
        return answer
    }

    /// The working node that leads in the highest term.
    package var leader: SimulatedNode? {
        core.nodes.filter(\.isLeader).max { $0.seen.term < $1.seen.term }
    }
}
