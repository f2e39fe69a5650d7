import RaftClient
package import RaftCore
import RaftFiles
import RaftMembership
package import RaftNetwork
import RaftPlatform
package import RaftSupervisor
import RaftTracing
import Synchronization

/// Runs a node's `Supervisor` on a thread of its own, and answers probes. Any thread may call this class.
///
/// It decides nothing. It adds what the supervisor must not have: clocks, JSON, files, sockets and measurements of the
/// host. The driver only takes the samples and carries the bytes.
package final class SupervisorRunner: Sendable {
    /// Returns whether a gateway is open, given a view with only the reports of the last second, and the time.
    package typealias GatewayDecision = @Sendable (ClusterView, Duration) -> Bool
    /// Gets the effects for one requester, and nil when the runner stops. It must not block.
    private typealias Listener = @Sendable (Supervisor.Effect?) -> Void

    /// The input from other threads.
    private struct Inbox {
        /// Each is the result of an effect, or the start or the end of a call.
        var inputs: [Supervisor.Input] = []
        var metrics: RaftMetrics?
        /// The last unread report of each node.
        var reports: [NodeID: [UInt8]] = [:]
        /// The nodes that want a report.
        var askers: Set<NodeID> = []
    }

    /// The state that other threads use too.
    private struct Shared {
        var inbox = Inbox()
        var host: HostState
        var probes: Probes
        var certificates: [Certificates] = []
        var gatewayProblems: (@Sendable () -> [RaftProblem])?
        var settingsProblem: RaftProblem?
        var gatewayDecisions: [String: GatewayDecision] = [:]
        var observer: (@Sendable (ClusterView) -> Void)?
        /// Each client may have only a few calls pending.
        var listeners: [Supervisor.Requester: Listener] = [:]
        var lastCallID: UInt64 = 0
        var isStopped = false
    }

    /// The state of the runner's thread.
    private struct Work {
        var supervisor: Supervisor
        var hasIdentified = false
        var found = NodeProblems()
        var forecasts: HostForecasts
        var snapshotFailure: String?
        /// Whether the state machine was asked for its metrics. No survey waits for them.
        var isMeasuring = false
    }

    let progress: LivenessMonitor
    let archive = ArchiveProgress()
    private let raft: any SupervisedNode
    private let discoverer: Discoverer?
    private let clock: @Sendable () -> Duration
    private let disk: DiskGauge?
    private let archiverFile: ArchiverFile?
    private let alarms = AlarmThread(name: "raft-supervisor")
    private let shared: Mutex<Shared>
    private let work: Mutex<Work>

    /// Starts the supervisor. Discovery and the autopilot run only during ``manageMembers()``.
    /// - Parameter clock: A steady clock, which tests replace.
    init(
        _ raft: Raft<some StateMachine>, discoverer: Discoverer? = nil,
        clock: @escaping @Sendable () -> Duration = { .nanoseconds(MonotonicClock.nanoseconds()) }
    ) {
        self.raft = raft
        self.discoverer = discoverer
        self.clock = clock
        progress = LivenessMonitor(raft, clock: clock)
        disk = raft.dataDirectory.map { DiskGauge(directory: $0) }
        archiverFile = raft.dataDirectory.map { ArchiverFile(in: $0) }
        var host = HostState()
        #if arch(arm64)
        host.architecture = "arm64"
        #elseif arch(x86_64)
        host.architecture = "x86-64"
        #else
        host.architecture = "other"
        #endif
        shared = Mutex(Shared(host: host, probes: Probes(raft.options)))
        work = Mutex(
            Work(
                supervisor: Supervisor(of: raft, discovery: discoverer?.options(of: raft)),
                forecasts: HostForecasts(of: raft)))
        raft.markSupervised()
        raft.receiveReports { [weak self] sender, bytes in
            self?.update { shared in
                guard shared.inbox.askers.count + shared.inbox.reports.count < 2 * Membership.maximumMembers else {
                    return
                }
                if bytes.isEmpty { shared.inbox.askers.insert(sender) } else { shared.inbox.reports[sender] = bytes }
            }
        }
        if let saved = archiverFile?.saved { archive.merge(saved) }
        disk?.measure()
        post(.deadline)
    }

    // MARK: Probes

    package var readiness: RaftProbe { readiness(asVoter: false) }

    /// - Parameter asVoter: Whether a node that does not vote fails the probe.
    package func readiness(asVoter: Bool) -> RaftProbe {
        shared.withLock { $0.probes.readiness(asVoter: asVoter, on: $0.host, at: clock()) }
    }

    package var liveness: RaftProbe {
        guard !shared.withLock({ $0.isStopped }) else {
            return RaftProbe(isPassing: true, reason: "the node has stopped")
        }
        return progress.probe(limit: LivenessProbe.limit)
    }

    // MARK: The host

    /// The latest problems of this node's state machine, gateways, memory and host.
    var problems: [ReportedProblem] { shared.withLock { $0.host.problems } }

    /// The certificates whose expiry is reported.
    var certificates: [Certificates] { shared.withLock { $0.certificates } }

    /// Includes certificates in the metric of the earliest expiry, and in the warnings of it and of a failed reload.
    package func reportExpiry(of certificates: Certificates) {
        shared.withLock { $0.certificates.append(certificates) }
    }

    /// Sets the function that returns the problems of the gateways. It must not block.
    package func setGatewayProblems(_ problems: @escaping @Sendable () -> [RaftProblem]) {
        shared.withLock { $0.gatewayProblems = problems }
    }

    /// Sets the warning that a reload has rejected the settings; nil after one that has succeeded.
    package func setSettingsProblem(_ problem: RaftProblem?) { shared.withLock { $0.settingsProblem = problem } }

    /// Sets the function that gets a view once a second. It must not block.
    package func observe(_ observer: @escaping @Sendable (ClusterView) -> Void) {
        shared.withLock { $0.observer = observer }
    }

    /// Asks a gateway after each survey whether it is open, and tells the other members. While it is closed, the
    /// node is not ready.
    /// - Parameter decide: Called on the runner's thread. It must not block.
    package func addGateway(_ name: String, decide: @escaping GatewayDecision) {
        shared.withLock { shared in
            shared.gatewayDecisions[name] = decide
            shared.host.gateways[name] = true
        }
    }

    /// Records that a gateway has stopped, so that neither other members nor load balancers count on it.
    package func removeGateway(_ name: String) {
        shared.withLock { shared in
            shared.gatewayDecisions[name] = nil
            shared.host.gateways[name] = nil
            shared.host.hasStoppedGateway = true
        }
    }

    /// Makes the node unready, because it is about to stop.
    func announceShutdown() { shared.withLock { $0.host.isStopping = true } }

    /// Sets the way in which the node's daemon runs. Without this call, the node counts as embedded.
    package func setDeployment(_ deployment: Deployment) { shared.withLock { $0.host.deployment = deployment } }

    /// Sets the members from which the node bootstraps a cluster whenever it starts without data.
    func setFounders(_ founders: [NodeID]) { shared.withLock { $0.host.founders = founders } }

    /// Stops the supervisor, and fails its calls. Further calls have no effect.
    func stop() {
        let listeners = shared.withLock { shared in
            shared.host.isStopping = true
            shared.isStopped = true
            shared.gatewayProblems = nil
            shared.observer = nil
            return exchange(&shared.listeners, with: [:])
        }
        alarms.stop()
        for listener in listeners.values {
            listener(nil)
        }
    }

    // MARK: Calls

    /// Begins a survey now, without waiting for it.
    package func beginSurvey() { post(.called(.survey, id: makeCallID())) }

    /// Returns a view from after this call.
    func survey() async throws(RaftError) -> ClusterView {
        guard case .view(let view) = try await call(.survey) else { preconditionFailure("a survey returns a view") }
        return view
    }

    /// Carries out an operator's call. It submits no further step once the task is cancelled.
    func call(_ call: Supervisor.Call) async throws(RaftError) -> Supervisor.Reply {
        let id = makeCallID()
        let result = await serve(.call(id), from: .called(call, id: id), otherwise: .cancelled(id: id))
        if let result { return try result.get() }
        if Task.isCancelled { throw RaftError(.cancelled, "the call was cancelled", outcome: .unknown) }
        // Any other call may have appended its decision.
        let outcome: RaftError.Outcome = if case .survey = call { .rejected } else { .unknown }
        throw RaftError(.stopped, "this node has stopped: ask another node", outcome: outcome)
    }

    /// Runs discovery, and the autopilot if it is on, until the task is cancelled.
    func manageMembers() async {
        _ = await serve(.discovery, from: .setManagesMembers(true), otherwise: .setManagesMembers(false))
    }

    private func makeCallID() -> UInt64 {
        shared.withLock { shared in
            shared.lastCallID += 1
            return shared.lastCallID
        }
    }

    /// Carries out the effects of one requester that wait for I/O, in the present task.
    /// - Returns: The answer; nil if the task is cancelled or the runner stops, after which `otherwise` is posted.
    private func serve(
        _ requester: Supervisor.Requester, from first: Supervisor.Input, otherwise: Supervisor.Input
    ) async -> Result<Supervisor.Reply, RaftError>? {
        guard !Task.isCancelled else { return nil }
        // A requester has one effect at a time.
        let (effects, continuation) = AsyncStream<Supervisor.Effect>.makeStream()
        let isRunning = update { shared in
            shared.listeners[requester] = { effect in
                if let effect { continuation.yield(effect) } else { continuation.finish() }
            }
            shared.inbox.inputs.append(first)
        }
        guard isRunning else { return nil }
        defer { shared.withLock { $0.listeners[requester] = nil } }
        for await effect in effects {
            if case .answer(_, let result) = effect { return result }
            let input = await result(of: effect)
            // The probes of a cancelled task fail, and must not count as the absence of a cluster.
            guard !Task.isCancelled else { break }
            post(input)
        }
        post(otherwise)
        return nil
    }

    private func result(of effect: Supervisor.Effect) async -> Supervisor.Input {
        switch effect {
        case .discover(let answers, let requester):
            let round = await discoverer?.probe(from: raft.host, reusing: answers) ?? DiscoveryRound()
            return .discovered(round, await raft.status(), for: requester)
        case .requireCommand(let index, let id): return .completed(.call(id), await raft.requireCommand(at: index))
        default: preconditionFailure("the runner's thread carries out \(effect)")
        }
    }

    private func post(_ input: Supervisor.Input) { update { $0.inbox.inputs.append(input) } }

    /// Changes the shared state and wakes the thread. Returns false if the runner has stopped.
    @discardableResult
    private func update(_ change: (inout Shared) -> Void) -> Bool {
        let isRunning = shared.withLock { shared in
            if !shared.isStopped { change(&shared) }
            return !shared.isStopped
        }
        alarms.set(0, at: 0) { [weak self] in self?.advance() }
        return isRunning
    }

    // MARK: The runner's thread

    private func advance() {
        work.withLock { work in
            // Before the first sample, so that no probe passes ahead of a probation (H7).
            if !work.hasIdentified {
                work.hasIdentified = true
                raft.identifyExecutable()
            }
            let inbox = shared.withLock { exchange(&$0.inbox, with: Inbox()) }
            if let metrics = inbox.metrics {
                collectProblems(with: metrics, &work)
            }
            step(.hostChanged(hostState), &work)
            for (id, bytes) in inbox.reports where work.supervisor.expectsReport(from: id) {
                step(.reported(try? WireJSON.decode(MemberReport.self, from: bytes), by: id), &work)
            }
            for input in inbox.inputs + inbox.askers.map({ .reportRequested(by: $0) }) {
                step(input, &work)
            }
            let pause = work.supervisor.deadline - clock()
            alarms.set(1, at: MonotonicClock.nanoseconds() + pause.nanoseconds) { [weak self] in self?.advance() }
        }
    }

    private var hostState: HostState {
        var host = shared.withLock { $0.host }
        let bytes = disk?.bytes
        host.usedBytes = bytes?.used
        host.freeBytes = bytes?.free
        host.archiver = archive.status
        host.restorableTime = archive.restorableTime
        return host
    }

    private func step(_ input: Supervisor.Input, _ work: inout Work) {
        if case .sampled(let sample) = input {
            work.snapshotFailure = sample.vitals.snapshotFailure
        }
        let time = Supervisor.Time(monotonic: clock(), timeOfDay: WallClock.nanoseconds() / 1_000_000)
        for effect in work.supervisor.step(input, at: time) {
            perform(effect, &work)
        }
    }

    private func perform(_ effect: Supervisor.Effect, _ work: inout Work) {
        switch effect {
        case .node(let action): raft.perform(action) { [weak self] in self?.post($0) }
        case .requestReports(let nodes): raft.send(report: [], to: nodes)
        case .send(let report, let nodes): raft.send(report: WireJSON.encode(report), to: nodes)
        case .mergeArchiver(let status): archive.merge(status)
        case .publish(let probes, let own, let others):
            shared.withLock { $0.probes = probes }
            progress.record(own, others: others)
        case .ping: progress.ping()
        case .decideGateways(let view): decideGateways(on: view)
        case .surveyed(let view, let isPeriodic):
            if !exchange(&work.isMeasuring, with: true) {
                raft.metrics { [weak self] metrics in self?.update { $0.inbox.metrics = metrics } }
            }
            guard isPeriodic else { return }
            disk?.measure()
            if let disk, let status = archive.status { archiverFile?.save(status, on: disk.worker) }
            shared.withLock { $0.observer }?(view)
        case .setStateAside(let index):
            Task { [raft, weak self] in
                await raft.setStateAside(foundAt: index)
                self?.post(.stateSetAside)
            }
        case .publishFindings(let findings): discoverer?.publish(findings, on: raft.host)
        case .discover(_, let requester): shared.withLock { $0.listeners[requester] }?(effect)
        case .requireCommand(_, let id), .answer(let id, _): shared.withLock { $0.listeners[.call(id)] }?(effect)
        }
    }

    private func decideGateways(on view: ClusterView) {
        for (name, decide) in shared.withLock({ $0.gatewayDecisions }) {
            let isOpen = decide(view, clock())
            // The gateway may have stopped meanwhile.
            guard shared.withLock({ $0.host.gateways[name] }) == !isOpen else { continue }
            update { $0.host.gateways[name]? = isOpen }
        }
    }

    /// Asks the other sources of problems, when the state machine has answered or its time is up.
    private func collectProblems(with metrics: RaftMetrics, _ work: inout Work) {
        let now = clock()
        work.isMeasuring = false
        let views = [
            work.snapshotFailure.map(NodeProblems.problem(ofFailedSnapshot:)), work.supervisor.problemOfDigests,
            NodeProblems.problem(ofIdempotencyKeys: metrics),
        ]
        let settings = shared.withLock { $0.settingsProblem }.map { [$0] } ?? []
        let sample = NodeProblems.Sample(
            metrics: metrics.stateMachine, stored: raft.machineProblems(), views: views.compactMap { $0 },
            gateways: shared.withLock { $0.gatewayProblems }?() ?? [], memory: MemoryLimits.measure(),
            host: settings + work.forecasts.problems(metrics, certificates: certificates, disk: disk?.space, at: now))
        work.found.record(sample, at: now, tracer: raft.tracer)
        shared.withLock { shared in
            shared.host.problems = work.found.problems
            shared.host.gauges = work.found.gauges
        }
    }
}

/// The calls of a node that the runner makes, for any state machine.
private protocol SupervisedNode: Sendable {
    var host: NodeHost { get }
    var tracer: RaftTracer { get }
    var machineProblems: @Sendable () -> [RaftProblem] { get }
    func perform(_ action: Supervisor.NodeAction, post: @escaping @Sendable (Supervisor.Input) -> Void)
    func send(report: [UInt8], to nodes: [NodeID])
    func status() async -> RaftStatus
    func metrics(completion: @escaping @Sendable (RaftMetrics) -> Void)
    func setStateAside(foundAt index: LogIndex) async
    func identifyExecutable()
    func requireCommand(at index: LogIndex) async -> Result<Supervisor.Reply, RaftError>
}

extension Raft: SupervisedNode {
    /// Tells the node the checksum of its executable, which takes some milliseconds to read.
    fileprivate func identifyExecutable() {
        guard let executable = File.checksumOfExecutable else { return }
        identify(executable: executable, hasChanged: crashes.hasInheritedState)
    }

    fileprivate func requireCommand(at index: LogIndex) async -> Result<Supervisor.Reply, RaftError> {
        do {
            let page = try await OfferedEntries().page(from: index, of: self)
            guard page.entries.isEmpty || page.entries.kind(at: 0) != .command else { return .success(.done) }
        } catch {
            return .failure(error)
        }
        return .failure(
            RaftError(.changeRejected, "entry \(index) is not a committed command, so it cannot be skipped"))
    }
}
