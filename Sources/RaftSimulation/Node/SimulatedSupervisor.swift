package import RaftCore
package import RaftMembership
package import RaftSupervisor
import RaftTesting

/// The calls that the simulator makes on a node, for any state machine.
protocol SupervisedNode: AnyObject {
    var digests: [IndexedDigest] { get }
    var refusals: RefusalHistory { get }
    func perform(_ action: Supervisor.NodeAction, post: @escaping @Sendable (Supervisor.Input) -> Void)
    func ping()
    func beginComparison(isScrub: Bool)
}

extension Raft: SupervisedNode {}

/// Runs the production `Supervisor` of one process on the event queue, as `RaftService` does on a thread.
///
/// It decides nothing. Reports are delayed and lost like messages, and files and rounds of discovery take time.
///
/// Unchecked, because a simulation is confined to one thread.
package final class SimulatedSupervisor: Job, @unchecked Sendable {
    package typealias Answer = Result<Supervisor.Reply, RaftError>

    private static let gatewayName = "gateway"

    private unowned let process: SimulatedProcess
    private var supervisor: Supervisor
    private var oracle: SupervisorOracle
    private var random: SeededRandom
    private var inbox: [Supervisor.Input] = []
    /// The time for which the timer is set, on the clock of the node.
    private var alarm: Duration?

    private var host = HostState()
    private var probes: Probes
    private var liveness: LivenessProbe
    /// Half of the processes have a gateway, which delays their readiness.
    private var gateway: GatewayPolicy?
    /// The time at which the last report of each node was sent.
    private var lastReports: [Instant]
    private var callers: [UInt64: (Answer) -> Void] = [:]
    private var lastCallID: UInt64 = 0
    /// The answers to the round of discovery of the next bootstrap; nil for those of any round.
    package var answersForBootstrap: [DiscoveredNode]?
    /// The cluster that the last round of discovery has found, if the node was empty.
    package private(set) var joinableCluster: ClusterID?

    private var core: ClusterCore { process.cluster }
    private var now: Duration { .nanoseconds(process.node.clock.time(at: core.world.now).rawValue) }

    /// Starts the supervisor. It runs until the process exits.
    init(of raft: Raft<some StateMachine>, in process: SimulatedProcess) {
        let core = process.cluster
        var discovery = DiscoveryOptions(run: raft.host.processRun.nonce)
        discovery.listening = "memory:\(process.node.id)"
        discovery.autopilot = process.node === core.readReplica ? nil : core.options.autopilot
        self.process = process
        supervisor = Supervisor(of: raft, discovery: core.options.autopilot == nil ? nil : discovery)
        oracle = SupervisorOracle(of: process)
        random = SeededRandom(seed: core.seed, of: .supervisor, process.node.index, core.world.now.rawValue)
        probes = Probes(raft.options)
        liveness = LivenessProbe(of: raft)
        gateway = random.chance(500) ? GatewayPolicy(name: Self.gatewayName) : nil
        host.gateways[Self.gatewayName] = gateway?.isOpen
        lastReports = core.nodes.map { _ in .origin }
        raft.markSupervised()
        raft.identify(executable: process.executable, hasChanged: process.node.crashes.hasInheritedState)
        post(.hostChanged(host))
        post(.setManagesMembers(true))
    }

    /// The answer to `/readyz`.
    var readiness: RaftProbe { probes.readiness(asVoter: false, on: host, at: now) }
    /// The answer to `/readyz?voter`.
    var voterReadiness: RaftProbe { probes.readiness(asVoter: true, on: host, at: now) }
    /// Whether the gateway accepts clients; nil if the process has none.
    var isGatewayOpen: Bool? { gateway?.isOpen }

    /// Submits an operator's call. It gets no answer if the process exits.
    package func call(_ call: Supervisor.Call, completion: @escaping (Answer) -> Void = { _ in }) {
        lastCallID += 1
        callers[lastCallID] = completion
        post(.called(call, id: lastCallID))
    }

    /// Makes the node unready, because it is about to stop.
    func announceShutdown() {
        host.isStopping = true
        post(.hostChanged(host))
    }

    // MARK: Steps

    private func post(_ input: Supervisor.Input) {
        inbox.append(input)
        if inbox.count == 1 { core.world.insert(.job(process, self), at: core.world.now) }
    }

    package func run() {
        if inbox.isEmpty {
            alarm = nil
            step(.deadline)
        }
        for input in exchange(&inbox, with: []) {
            step(input)
        }
        let deadline = supervisor.deadline
        guard exchange(&alarm, with: deadline) != deadline || deadline <= now else { return }
        // A run with slow heartbeats may cover months, and surveys would be nearly all of its events. So its timer is
        // late, which any timer may be.
        let lateness = max(1, core.options.raft.heartbeatInterval.nanoseconds / 1_000_000_000)
        let time = Instant(nanoseconds: now.nanoseconds + (deadline - now).nanoseconds * lateness)
        let timer = World.Event.timer(process, self, generation: process.timers.set(self))
        core.world.insert(timer, at: process.node.clock.worldTime(of: time))
    }

    private func step(_ input: Supervisor.Input) {
        guard !process.isDead else { return }
        let time = Supervisor.Time(monotonic: now, timeOfDay: core.world.now.rawValue / 1_000_000)
        let effects = supervisor.step(input, at: time)
        oracle.check(input, effects)
        // A crash may be planned for any effect on the node.
        for effect in effects where !process.isDead {
            perform(effect)
        }
    }

    private func perform(_ effect: Supervisor.Effect) {
        switch effect {
        case .node(let action):
            process.raft?.perform(action) { [process] in process.supervisor?.post($0) }
            if case .compareRefusals = action { oracle.checkRefusals() }
        case .requestReports(let nodes):
            carry(to: nodes) { [id = process.node.id] in $0.post(.reportRequested(by: id)) }
        case .send(let report, let nodes):
            carry(to: nodes) { [sent = core.world.now] in $0.receive(report, sent: sent) }
        case .publish(let probes, let own, let others):
            self.probes = probes
            liveness.record(own, others: others)
        case .ping:
            oracle.check(liveness: liveness.probe(limit: LivenessProbe.limit, at: now))
            liveness.sample(at: now)
            process.raft?.ping()
        case .decideGateways(let view):
            guard gateway?.record(view, at: now) == true else { return }
            host.gateways[Self.gatewayName] = gateway?.isOpen
            post(.hostChanged(host))
        case .setStateAside(let finding):
            later { runner in
                runner.process.watch?.setAsideFor = finding
                runner.post(.stateSetAside)
            }
        case .discover(let known, let requester): discover(reusing: known, for: requester)
        case .publishFindings(let findings): joinableCluster = findings.result.joinableCluster
        case .requireCommand(let index, let id):
            let entry = core.properties.committed.first { $0.firstIndex == index }
            let error = RaftError(.changeRejected, "entry \(index) is not a committed command")
            post(.completed(.call(id), entry?.kind(at: 0) == .command ? .success(.done) : .failure(error)))
        case .answer(let id, let answer): callers.removeValue(forKey: id)?(answer)
        case .mergeArchiver, .surveyed: break
        }
    }

    // MARK: The world

    /// Calls `body` after the time of some I/O, unless the process has exited.
    private func later(_ body: @escaping (SimulatedSupervisor) -> Void) {
        core.world.after(random.next(in: 1_000_000...300_000_000)) { [process] in process.supervisor.map(body) }
    }

    /// Sends a request or a report as a transport does, and calls `deliver` for each node at which it arrives.
    private func carry(to nodes: [NodeID], _ deliver: @escaping (SimulatedSupervisor) -> Void) {
        let node = process.node
        for peer in core.nodes where nodes.contains(peer.id) {
            guard let receiver = peer.process, core.handshakes.isConnected(node, process, to: peer.index),
                let cluster = process.identity?.cluster, receiver.identity?.cluster == cluster
            else { continue }
            core.network.carry(from: node.index, to: peer.index) { [sender = node.id] in
                guard let engine = receiver.driver?.engine, !engine.membership.hasRemoved(sender) else { return }
                receiver.supervisor.map(deliver)
            }
        }
    }

    private func receive(_ report: MemberReport, sent: Instant) {
        let sender = report.status.node
        // A connection keeps the order.
        guard sent >= lastReports[sender.simulatedIndex] else { return }
        lastReports[sender.simulatedIndex] = sent
        post(.reported(report, by: sender))
    }

    private func discover(reusing known: [String: DiscoveredNode], for requester: Supervisor.Requester) {
        let given = requester == .discovery ? nil : answersForBootstrap.take()
        var round = DiscoveryRound()
        for answer in given ?? core.discover(process, &random) {
            let reused = known[answer.address].flatMap { $0.run == answer.run ? $0 : nil }
            round.answers[answer.address] = .success(reused ?? answer)
        }
        later { [round] runner in
            let process = runner.process
            guard let status = process.driver?.status(at: process.node.clock.time(at: runner.core.world.now)) else {
                return
            }
            runner.post(.discovered(round, status, for: requester))
        }
    }
}
