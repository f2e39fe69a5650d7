import RaftClient
package import RaftCore
import RaftMembership
import RaftPlatform
package import RaftSupervisor
import RaftTracing
import Synchronization

/// Runs a node's `Supervisor` on a thread of its own. Any thread may call this class.
///
/// It decides nothing. It adds what the supervisor must not have: clocks, JSON, files, sockets and measurements of the
/// host. The driver only takes the samples and carries the bytes.
///
/// Other threads never touch the supervisor. They leave input in the inbox and wake the runner's thread, which steps
/// the supervisor and performs its effects. That thread waits for no I/O: such an effect goes to the task of its
/// requester, through `SupervisorRequesters`, and the result returns as input. Probes read `health`, and so wait for
/// neither.
package final class SupervisorRunner: Sendable {
    /// The input from other threads.
    private struct Inbox {
        /// Each is the result of an effect, or the start or the end of a call.
        var inputs: [Supervisor.Input] = []
        var metrics: RaftMetrics?
        /// The last unread report of each node.
        var reports: [NodeID: [UInt8]] = [:]
        /// The nodes that want a report.
        var askers: Set<NodeID> = []

        /// Stores the report of a node, or its request for one if `bytes` is empty. A full inbox drops either.
        mutating func receive(_ bytes: [UInt8], from sender: NodeID) {
            guard askers.count + reports.count < 2 * Membership.maximumMembers else { return }
            if bytes.isEmpty {
                askers.insert(sender)
            } else {
                reports[sender] = bytes
            }
        }
    }

    /// The state of the runner's thread.
    private struct Work {
        var supervisor: Supervisor
        var hasIdentified = false
        var snapshotFailure: String?
        /// Whether the state machine was asked for its metrics. No survey waits for them.
        var isMeasuring = false
    }

    /// A function in a struct. Stored directly in a `Mutex`, it would be wrapped in further thunks at each access.
    private struct Observer {
        let receive: @Sendable (ClusterView) -> Void
    }

    package let health: NodeHealth
    package let problemCollector: ProblemCollector
    let progress: LivenessMonitor
    let archive = ArchiveProgress()
    private let raft: any SupervisedNode
    private let discoverer: Discoverer?
    private let clock: @Sendable () -> Duration
    private let disk: DiskGauge?
    private let archiverFile: ArchiverFile?
    private let alarms = AlarmThread(name: "raft-supervisor")
    private let requesters = SupervisorRequesters()
    /// Nil once the runner has stopped.
    private let inbox = Mutex<Inbox?>(Inbox())
    private let observer = Mutex<Observer?>(nil)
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
        health = NodeHealth(raft.options, clock: clock)
        problemCollector = ProblemCollector(of: raft)
        work = Mutex(Work(supervisor: Supervisor(of: raft, discovery: discoverer?.options(of: raft))))
        raft.markSupervised()
        raft.receiveReports { [weak self] sender, bytes in
            self?.update { $0.receive(bytes, from: sender) }
        }
        if let saved = archiverFile?.saved { archive.merge(saved) }
        disk?.measure()
        post(.deadline)
    }

    package var liveness: RaftProbe {
        guard inbox.withLock({ $0 != nil }) else { return RaftProbe(isPassing: true, reason: "the node has stopped") }
        return progress.probe(limit: LivenessProbe.limit)
    }

    /// Sets the function that gets a view once a second. It must not block.
    package func observe(_ observer: @escaping @Sendable (ClusterView) -> Void) {
        self.observer.withLock { $0 = Observer(receive: observer) }
    }

    /// Stops the supervisor, and fails its calls. Further calls have no effect.
    func stop() {
        health.announceShutdown()
        inbox.withLock { $0 = nil }
        observer.withLock { $0 = nil }
        problemCollector.setGatewayProblems(nil)
        alarms.stop()
        requesters.stop()
    }

    // MARK: Calls

    /// Begins a survey now, without waiting for it.
    package func beginSurvey() { post(.called(.survey, id: requesters.makeCallID())) }

    /// Returns a view from after this call.
    func survey() async throws(RaftError) -> ClusterView {
        guard case .view(let view) = try await call(.survey) else { preconditionFailure("a survey returns a view") }
        return view
    }

    /// Carries out an operator's call. It submits no further step once the task is cancelled.
    func call(_ call: Supervisor.Call) async throws(RaftError) -> Supervisor.Reply {
        let id = requesters.makeCallID()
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

    /// Carries out the effects of one requester that wait for I/O, in the present task.
    /// - Returns: The answer; nil if the task is cancelled or the runner stops, after which `otherwise` is posted.
    private func serve(
        _ requester: Supervisor.Requester, from first: Supervisor.Input, otherwise: Supervisor.Input
    ) async -> Result<Supervisor.Reply, RaftError>? {
        guard !Task.isCancelled, let effects = requesters.add(requester) else { return nil }
        defer { requesters.remove(requester) }
        post(first)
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

    private func post(_ input: Supervisor.Input) { update { $0.inputs.append(input) } }

    /// Changes the inbox and wakes the thread, unless the runner has stopped.
    private func update(_ change: (inout Inbox) -> Void) {
        inbox.withLock { inbox in
            guard var changed = inbox.take() else { return }
            change(&changed)
            inbox = changed
        }
        wake()
    }

    private func wake() { alarms.set(0, at: 0) { [weak self] in self?.advance() } }

    // MARK: The runner's thread

    private func advance() {
        work.withLock { work in
            // Before the first sample, so that no probe passes ahead of a probation (H7).
            if !work.hasIdentified {
                work.hasIdentified = true
                raft.identifyExecutable()
            }
            guard let inbox = inbox.withLock({ $0 == nil ? nil : exchange(&$0, with: Inbox()) }) else { return }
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
        var host = health.host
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
            health.publish(probes)
            progress.record(own, others: others)
        case .ping: progress.ping()
        case .decideGateways(let view):
            if health.decideGateways(on: view) {
                wake()
            }
        case .surveyed(let view, let isPeriodic):
            if !work.isMeasuring {
                work.isMeasuring = true
                raft.metrics { [weak self] metrics in self?.update { $0.metrics = metrics } }
            }
            guard isPeriodic else { return }
            disk?.measure()
            if let disk, let status = archive.status { archiverFile?.save(status, on: disk.worker) }
            observer.withLock { $0 }?.receive(view)
        case .setStateAside(let index):
            Task { [raft, weak self] in
                await raft.setStateAside(foundAt: index)
                self?.post(.stateSetAside)
            }
        case .publishFindings(let findings): discoverer?.publish(findings, on: raft.host)
        case .discover(_, let requester): requesters.send(effect, to: requester)
        case .requireCommand(_, let id), .answer(let id, _): requesters.send(effect, to: .call(id))
        }
    }

    /// Asks the other sources of problems, when the state machine has answered or its time is up.
    private func collectProblems(with metrics: RaftMetrics, _ work: inout Work) {
        work.isMeasuring = false
        let views = [
            work.snapshotFailure.map(NodeProblems.problem(ofFailedSnapshot:)), work.supervisor.problemOfDigests,
        ]
        let found = problemCollector.collect(metrics, views: views.compactMap { $0 }, disk: disk?.space, at: clock())
        health.publish(found)
    }
}
