import RaftClient
package import RaftCore
import RaftFiles
import RaftMembership
import RaftNetwork
import RaftPlatform
import RaftTracing
import Synchronization

/// Answers probes, and asks the other members how they are: once a second, half as often while a healthy cluster is
/// idle, and whenever an operator asks. On a leader it also begins the scrubs.
///
/// A survey has three steps: a look at the node, to see which members are connected; a request to each of them; and,
/// when all have answered or the time is up, a second look that completes the view. All work is done on one thread of
/// its own, in `advance`. The driver only takes the looks and carries the bytes. Any thread may call this class.
package final class HealthMonitor: Sendable {
    package typealias Completion = @Sendable (ClusterView?) -> Void
    /// Returns whether a gateway is open, given a view with only the reports of the last second, and the time.
    package typealias GatewayDecision = @Sendable (ClusterView, Duration) -> Bool

    /// The input from other threads.
    private struct Inbox {
        var vitals: NodeVitals?
        var metrics: RaftMetrics?
        /// The last unread report of each node.
        var reports: [NodeID: [UInt8]] = [:]
        /// The nodes that want a report.
        var askers: Set<NodeID> = []
        /// The callers of the next survey. Each client may have only a few requests pending.
        var callers: [Completion] = []
    }

    /// The state that other threads use too.
    private struct Shared {
        var inbox = Inbox()
        var problems: [ReportedProblem] = []
        var gatewayProblems: (@Sendable () -> [RaftProblem])?
        var deployment: Deployment?
        var founders: [NodeID]?
        var discovery: DiscoveryReport?
        var autopilot: AutopilotReport?
        /// A copy of that of the monitor's thread.
        var readiness = Readiness()
        /// The time of the look from which `readiness` is derived.
        var lastLook: Duration?
        var observer: (@Sendable (ClusterView) -> Void)?
        /// The gateways that run, by name.
        var gateways: [String: (decide: GatewayDecision, isOpen: Bool)] = [:]
        /// Whether a gateway has stopped accepting clients for good. Gateways stop before their node does.
        var hasStoppedGateway = false
        /// The callers of the present survey.
        var callers: [Completion] = []
        var isStopping = false
        var isStopped = false
    }

    private enum Phase {
        case idle, firstLook, waiting, secondLook
    }

    /// The state of the monitor's thread.
    private struct Work {
        var phase = Phase.idle
        var readiness = Readiness()
        var reports: [NodeID: (report: MemberReport, time: Duration)] = [:]
        /// The time of the oldest request that each member has not answered.
        var unanswered: [NodeID: Duration] = [:]
        /// The nodes that get a report after the present look.
        var askers: Set<NodeID> = []
        var isLooking = false
        var found = NodeProblems()
        var snapshotFailure: String?
        var forecasts: HostForecasts
        /// Whether the state machine was asked for its metrics. No survey waits for them.
        var isMeasuring = false
        var memory = ClusterMemory()
        var auditor: StateAuditor
        var hasIdentified = false
        var standingLog: StandingLog
        /// The sum of the commit index and all members' reads, if the last survey has asked the members.
        var askedAtActivity: UInt64?
        var nextSurvey = Duration.zero
        /// The time at which the observer next gets a view.
        var nextSecond = Duration.zero
    }

    /// The longest wait for the reports. A later one counts for the next survey.
    private static let timeout = Duration.milliseconds(500)
    /// The time between two surveys of a node that is not ready or has a closed gateway, so that it soon sees a change.
    private static let shortPause = Duration.milliseconds(250)
    /// The time for which a part of the node may hang before the node is not live, and the time between two pings.
    private static let hang = (limit: Duration.seconds(30), pingInterval: Duration.seconds(2))

    let progress: LivenessMonitor
    private let crashes: CrashCounter
    private let look: @Sendable (@escaping @Sendable (NodeVitals) -> Void) -> Void
    private let send: @Sendable ([UInt8], [NodeID]) -> Void
    private let clock: @Sendable () -> Duration
    /// The age at which a report or a look expires, and the silence after which a connected member counts as lost.
    private let silenceLimit: Duration
    private let disk: DiskGauge?
    private let completedBackups: @Sendable () -> UInt64
    private let archive: ArchiveProgress
    private let refusals: RefusalHistory
    private let digests: @Sendable () -> [IndexedDigest]
    /// Tells the node the checksum of its executable, which takes some milliseconds to read.
    private let identify: @Sendable () -> Void
    private let machineProblems: @Sendable () -> [RaftProblem]
    private let measure: @Sendable (@escaping @Sendable (RaftMetrics) -> Void) -> Void
    private let tracer: RaftTracer
    private let programVersion: Int
    private let alarms = AlarmThread(name: "raft-health")
    private let shared = Mutex(Shared())
    private let work: Mutex<Work>

    /// Starts the monitor.
    /// - Parameter clock: A steady clock, which tests replace.
    init(
        _ raft: Raft<some StateMachine>, archive: ArchiveProgress = ArchiveProgress(),
        clock: @escaping @Sendable () -> Duration = { .nanoseconds(MonotonicClock.nanoseconds()) },
        certificates: @escaping @Sendable () -> [Certificates] = { [] }
    ) {
        look = { raft.vitals(completion: $0) }
        send = { raft.send(report: $0, to: $1) }
        self.clock = clock
        silenceLimit = max(.seconds(3), raft.options.healthDeadline)
        progress = LivenessMonitor(raft, clock: clock)
        crashes = raft.crashes
        disk = raft.dataDirectory.map { DiskGauge(directory: $0) }
        completedBackups = { raft.completedBackups }
        self.archive = archive
        refusals = raft.refusals
        digests = { raft.digests }
        identify = {
            guard let executable = File.checksumOfExecutable else { return }
            raft.identify(executable: executable, hasChanged: raft.crashes.hasInheritedState)
        }
        work = Mutex(
            Work(
                forecasts: HostForecasts(of: raft, certificates: certificates),
                auditor: StateAuditor(raft),
                standingLog: StandingLog(delay: silenceLimit)))
        machineProblems = raft.machineProblems
        measure = { raft.metrics(completion: $0) }
        tracer = raft.tracer
        programVersion = raft.programVersion
        raft.receiveReports { [weak self] sender, bytes in
            self?.post { inbox in
                guard inbox.askers.count + inbox.reports.count < 2 * Membership.maximumMembers else { return }
                if bytes.isEmpty { inbox.askers.insert(sender) } else { inbox.reports[sender] = bytes }
            }
        }
        disk?.measure()
        post { _ in }
        schedulePing()
    }

    // MARK: Any thread

    package var readiness: RaftProbe { readiness(asVoter: false) }

    /// - Parameter asVoter: Whether a node that does not vote fails the probe.
    package func readiness(asVoter: Bool) -> RaftProbe {
        shared.withLock { shared in
            let probe = failure(of: shared) ?? (asVoter ? shared.readiness.voterProbe : shared.readiness.probe)
            // Load balancers and rollouts take a ready node for one that accepts clients, and a gateway reopens only
            // some time after its node serves again (H6).
            guard probe.isPassing, let name = shared.gateways.filter({ !$0.value.isOpen }).keys.min() else {
                return probe
            }
            return RaftProbe(isPassing: false, reason: "gateway \(name) has not reopened yet")
        }
    }

    package var liveness: RaftProbe {
        guard !shared.withLock({ $0.isStopped }) else {
            return RaftProbe(isPassing: true, reason: "the node has stopped")
        }
        return progress.probe(limit: Self.hang.limit)
    }

    /// Returns the reason why the last look does not count; nil if it does.
    private func failure(of shared: Shared) -> RaftProbe? {
        if shared.isStopping || shared.hasStoppedGateway {
            return RaftProbe(isPassing: false, reason: "the node is shutting down")
        }
        guard let age = shared.lastLook.map({ clock() - $0 }), age > silenceLimit else { return nil }
        return RaftProbe(isPassing: false, reason: "the node's event loop has hung for \(age.milliseconds / 1000)s")
    }

    /// The latest problems of this node's state machine, gateways, memory and host.
    var problems: [ReportedProblem] { shared.withLock { $0.problems } }

    /// Sets the function that returns the problems of the gateways. It must not block.
    package func setGatewayProblems(_ problems: @escaping @Sendable () -> [RaftProblem]) {
        shared.withLock { $0.gatewayProblems = problems }
    }

    /// Asks all members for their reports. Callers that come at the same time share one survey.
    /// - Parameter completion: Gets a view from after this call, or nil if the node has stopped. It must not block.
    package func survey(_ completion: @escaping Completion) {
        if !post({ $0.callers.append(completion) }) { completion(nil) }
    }

    /// Returns a view from after this call.
    func survey() async throws(RaftError) -> ClusterView {
        let view = await withCheckedContinuation { continuation in survey { continuation.resume(returning: $0) } }
        guard let view else { throw RaftError(.stopped, "this node has stopped: ask another node") }
        return view
    }

    /// Sets the function that gets a view once a second. It must not block.
    package func observe(_ observer: @escaping @Sendable (ClusterView) -> Void) {
        shared.withLock { $0.observer = observer }
    }

    /// Asks a gateway after each survey whether it is open, and tells the other members. While it is closed, the
    /// node is not ready.
    /// - Parameter decide: Called on the monitor's thread. It must not block.
    package func addGateway(_ name: String, decide: @escaping GatewayDecision) {
        shared.withLock { $0.gateways[name] = (decide, true) }
    }

    /// Records that a gateway has stopped, so that neither other members nor load balancers count on it.
    package func removeGateway(_ name: String) {
        shared.withLock { shared in
            shared.gateways[name] = nil
            shared.hasStoppedGateway = true
        }
    }

    /// Makes the node unready, because it is about to stop.
    func announceShutdown() { shared.withLock { $0.isStopping = true } }

    /// Sets the way in which the node's daemon runs. Without this call, the node counts as embedded.
    package func setDeployment(_ deployment: Deployment) { shared.withLock { $0.deployment = deployment } }

    /// Sets the members from which the node bootstraps a cluster whenever it starts without data.
    func setFounders(_ founders: [NodeID]) { shared.withLock { $0.founders = founders } }

    /// Sets the findings of the node's last round of discovery.
    func setDiscovery(_ report: DiscoveryReport) { shared.withLock { $0.discovery = report } }

    /// Records that the autopilot is on, with these bounds of the number of voters.
    func setAutopilot(voters: ClosedRange<Int>) { shared.withLock { $0.autopilot = AutopilotReport(voters: voters) } }

    /// Sets the condition that the autopilot waits for; nil for none.
    func setAutopilotWait(_ condition: String?) { shared.withLock { $0.autopilot?.waiting = condition?.shortened } }

    /// Stops the monitor and its surveys. Further calls have no effect.
    func stop() {
        let callers = shared.withLock { shared in
            shared.isStopping = true
            shared.isStopped = true
            shared.gatewayProblems = nil
            shared.observer = nil
            return exchange(&shared.callers, with: []) + exchange(&shared.inbox.callers, with: [])
        }
        alarms.stop()
        for caller in callers { caller(nil) }
    }

    /// Changes the inbox and wakes the thread. Returns false if the monitor has stopped.
    @discardableResult
    private func post(_ change: (inout Inbox) -> Void) -> Bool {
        let isRunning = shared.withLock { shared in
            if !shared.isStopped { change(&shared.inbox) }
            return !shared.isStopped
        }
        alarms.set(0, at: 0) { [weak self] in self?.advance() }
        return isRunning
    }

    // MARK: The monitor's thread

    /// The time of day, in milliseconds since 1970.
    private var timeOfDay: UInt64 { WallClock.nanoseconds() / 1_000_000 }

    /// Pings the node's parts at intervals. The surveys cannot do that, because they wait for the event loop.
    private func schedulePing() {
        alarms.set(2, at: MonotonicClock.nanoseconds() + Self.hang.pingInterval.nanoseconds) { [weak self] in
            self?.progress.ping()
            self?.schedulePing()
        }
    }

    private func advance() {
        work.withLock { work in
            // Before the first look, so that no probe passes ahead of a probation (H7).
            if !work.hasIdentified {
                work.hasIdentified = true
                identify()
            }
            let now = clock()
            let inbox = shared.withLock { exchange(&$0.inbox, with: Inbox(callers: $0.inbox.callers)) }
            for (id, bytes) in inbox.reports { receive(bytes, from: id, &work, at: now) }
            if let metrics = inbox.metrics { collectProblems(with: metrics, &work, at: now) }
            if let vitals = inbox.vitals { process(vitals, &work, at: now) }
            if work.askers.count < Membership.maximumMembers { work.askers.formUnion(inbox.askers) }
            // A member that has let an earlier survey wait in vain does not delay this one.
            let deadline = work.unanswered.values.max().map { $0 + Self.timeout } ?? now
            // A look that is under way began too early to be a step of the survey.
            guard !work.isLooking else { return }
            if work.phase == .waiting, now >= deadline { work.phase = .secondLook }
            if work.phase == .idle {
                let hasCallers = shared.withLock { shared in
                    shared.callers += exchange(&shared.inbox.callers, with: [])
                    return !shared.callers.isEmpty
                }
                if hasCallers || now >= work.nextSurvey { work.phase = .firstLook }
            }
            if work.phase == .firstLook || work.phase == .secondLook || !work.askers.isEmpty {
                work.isLooking = true
                return look { [weak self] vitals in self?.post { $0.vitals = vitals } }
            }
            let pause = (work.phase == .waiting ? deadline : work.nextSurvey) - now
            alarms.set(1, at: MonotonicClock.nanoseconds() + pause.nanoseconds) { [weak self] in self?.advance() }
        }
    }

    /// Asks the other sources of problems, when the state machine has answered or its time is up.
    private func collectProblems(with metrics: RaftMetrics, _ work: inout Work, at now: Duration) {
        work.isMeasuring = false
        let gateways = shared.withLock { $0.gatewayProblems }
        let views = [work.snapshotFailure.map(NodeProblems.problem(ofFailedSnapshot:)), work.auditor.problem]
        let sample = NodeProblems.Sample(
            metrics: metrics.stateMachine, stored: machineProblems(), views: views.compactMap { $0 },
            gateways: gateways?() ?? [],
            memory: MemoryLimits.measure(), host: work.forecasts.problems(metrics, disk: disk?.space, at: now))
        work.found.record(sample, at: now, tracer: tracer)
        shared.withLock { $0.problems = work.found.problems }
    }

    /// Keeps a report. One that cannot be read is ignored: consensus does not need it.
    private func receive(_ bytes: [UInt8], from id: NodeID, _ work: inout Work, at now: Duration) {
        // Only the members that were asked have a place, so that others cannot fill the memory.
        guard work.unanswered.removeValue(forKey: id) != nil || work.reports[id] != nil,
            let report = try? WireJSON.decode(MemberReport.self, from: bytes), report.status.node == id
        else { return }
        work.reports[id] = (report, now)
    }

    /// Uses a look at the node: for the probes, for the nodes that have asked, and for the next step of the survey.
    private func process(_ vitals: NodeVitals, _ work: inout Work, at now: Duration) {
        work.isLooking = false
        work.snapshotFailure = vitals.snapshotFailure
        work.reports = work.reports.filter { vitals.connected.contains($0) && now - $1.time <= silenceLimit }
        work.unanswered = work.unanswered.filter { vitals.connected.contains($0.key) }
        work.memory.record(snapshots: vitals.metrics.snapshots.taken, backups: completedBackups(), at: timeOfDay)
        if let time = archive.restorableTime { work.memory.recordArchive(upTo: time) }
        let status = vitals.metrics.status
        let leader = status.leader.flatMap { work.reports[$0.id]?.report }
        updateProbes(vitals, leader: leader, &work, at: now)
        compareRefusals(with: &work, status)
        for archiver in work.reports.values.compactMap(\.report.archiver)
        where archiver.report.cluster == status.cluster {
            archive.merge(archiver)
        }
        var own = report(vitals, state: work.readiness.state)
        own.problems = work.found.problems
        own.gauges = work.found.gauges
        if !work.askers.isEmpty {
            var report = own.forPeers
            report.maintenance = work.memory.times
            report.refusals = refusals.latest(through: status.appliedIndex)
            send(WireJSON.encode(report), Array(exchange(&work.askers, with: [])))
        }
        switch work.phase {
        case .firstLook:
            // A node that is behind may not know all members yet.
            let members = status.membership.members + (leader?.status.membership.members ?? [])
            let asked = vitals.connected.intersection(members.map(\.member.id) + [status.leader?.id ?? status.node])
                .subtracting([status.node])
            // Reports are a third of what an idle node costs, and the standings show faults without them. So while a
            // healthy cluster is idle and nobody waits, every second survey reuses the last ones.
            let activity = work.reports.values.reduce(status.commitIndex.rawValue &+ own.reads) {
                $0 &+ $1.report.reads
            }
            let isIdle = work.askedAtActivity.take() == activity && shared.withLock { $0.callers.isEmpty }
            if isIdle, status.assessment.isHealthy, own.state == .ready, asked.isSubset(of: work.reports.keys) {
                return finish(ClusterView(own: own, others: work.reports.values.map(\.report)), &work, at: now)
            }
            work.askedAtActivity = activity
            for id in asked where work.unanswered[id] == nil { work.unanswered[id] = now }
            send([], Array(asked))
            work.phase = .waiting
        case .secondLook:
            // The last report of a leader that hangs must not hide that this node has given up on it.
            let others = work.reports.filter { id, last in
                last.report.status.role != .leader || id == status.leader?.id || work.unanswered[id] == nil
            }
            finish(ClusterView(own: own, others: others.values.map(\.report)), &work, at: now)
        case .idle, .waiting: break
        }
    }

    /// Compares the refusals in new reports with this node's (rule C7), and then drops them: operators need only the
    /// result.
    private func compareRefusals(with work: inout Work, _ status: RaftStatus) {
        for (id, last) in work.reports where last.report.refusals != RefusedEntries() {
            if last.report.status.cluster == status.cluster {
                refusals.compare(status, with: last.report.refusals, of: id)
            }
            work.reports[id]?.report.refusals = RefusedEntries()
        }
    }

    private func finish(_ view: ClusterView, _ work: inout Work, at now: Duration) {
        work.phase = .idle
        if work.auditor.review(view, now: now, timeOfDay: timeOfDay) {
            work.memory.recordComparison(at: timeOfDay)
        }
        let areGatewaysOpen = updateGateways(with: view, work, at: now)
        let view = work.memory.complete(view, at: timeOfDay)
        let (callers, observer) = shared.withLock { (exchange(&$0.callers, with: []), $0.observer) }
        for caller in callers { caller(view) }
        if !exchange(&work.isMeasuring, with: true) {
            measure { [weak self] metrics in self?.post { $0.metrics = metrics } }
        }
        if now >= work.nextSecond {
            // Keeps a fixed rate, but does not make up for lost time.
            work.nextSecond = max(work.nextSecond + .seconds(1), now + .milliseconds(750))
            disk?.measure()
            observer?(view)
        }
        let serves = view.own.state == .ready && areGatewaysOpen
        work.nextSurvey = serves ? work.nextSecond : min(work.nextSecond, now + Self.shortPause)
    }

    /// Lets each gateway decide whether it is open, and returns whether all are.
    private func updateGateways(with view: ClusterView, _ work: Work, at now: Duration) -> Bool {
        let recent = work.reports.values.filter { now - $0.time <= .seconds(1) }.map(\.report)
        var areOpen = true
        for (name, gateway) in shared.withLock({ $0.gateways }) {
            let isOpen = gateway.decide(ClusterView(own: view.own, others: recent), now)
            shared.withLock { $0.gateways[name]?.isOpen = isOpen }
            if !isOpen { areOpen = false }
        }
        return areOpen
    }

    /// Returns the gateways on which other members can count; nil if there is none.
    private func openGateways() -> [String]? {
        let names = shared.withLock { $0.gateways.filter(\.value.isOpen).keys.sorted() }
        return names.isEmpty ? nil : names
    }

    private func updateProbes(_ vitals: NodeVitals, leader: MemberReport?, _ work: inout Work, at now: Duration) {
        let status = vitals.metrics.status
        var sample = Readiness.Sample(
            status: status, others: work.reports.values.map(\.report.status),
            currentEntry: crashes.currentEntry(after: status.appliedIndex), snapshot: vitals.snapshot,
            isDiskStalled: vitals.isDiskStalled, isStateCorrupt: vitals.isStateCorrupt)
        sample.managed = work.reports.filter { $0.value.report.autopilot != nil }.map(\.key)
        shared.withLock { shared in
            sample.isStopping = shared.isStopping
            sample.needsBootstrap = shared.discovery?.needsBootstrap ?? false
            if let own = shared.autopilot {
                sample.autopilotVoters = leader == nil ? own.voters : leader?.autopilot?.voters
            }
            work.readiness.record(sample, at: now)
            shared.readiness = work.readiness
            shared.lastLook = now
        }
        progress.record(status, others: sample.others)
        guard work.readiness.state != .stopped else { return }
        work.standingLog.record(status, reason: work.readiness.voterProbe.reason, at: now, tracer: tracer)
    }

    private func report(_ vitals: NodeVitals, state: MemberState) -> MemberReport {
        let metrics = vitals.metrics
        let reads = vitals.metrics.reads
        var report = MemberReport(metrics.status, state: state)
        report.currentEntry = state == .lagging ? crashes.currentEntry(after: metrics.status.appliedIndex) : nil
        report.openGateways = openGateways()
        report.isDiskStalled = vitals.isDiskStalled
        report.isCorrupt = vitals.isCorrupt
        report.isStateCorrupt = vitals.isStateCorrupt
        report.founders = shared.withLock { $0.founders }
        report.discovery = shared.withLock { $0.discovery }
        report.autopilot = shared.withLock { $0.autopilot }
        report.refusalDivergence = refusals.difference
        report.digests = digests()
        report.programVersion = programVersion
        report.archiver = archive.status
        for (id, time) in vitals.silences where !vitals.connected.contains(id) || time > silenceLimit {
            report.lost[id] = time
        }
        report.rejects = vitals.rejections.of.isEmpty ? nil : vitals.rejections.of
        report.lastEntry = vitals.lastEntry
        report.withholdsVotesFrom = vitals.withholdsVotesFrom.isEmpty ? nil : vitals.withholdsVotesFrom
        report.rejectedBy = vitals.rejections.by.isEmpty ? nil : vitals.rejections.by
        report.snapshot = state == .snapshot ? vitals.snapshot : nil
        let diskBytes = disk?.bytes
        report.usedBytes = diskBytes?.used
        report.freeBytes = diskBytes?.free
        report.deployment = shared.withLock { $0.deployment }
        // A read that is relayed to the leader counts as failed here.
        let asked = reads.linearizable &+ reads.lease &+ reads.follower &+ reads.bounded &+ reads.stale
        report.reads = asked - min(asked, reads.failed)
        report.installedSnapshots = metrics.snapshots.installed
        if metrics.status.role == .leader { report.commitTimes = metrics.proposeToCommit.counts }
        return report
    }
}

extension MemberReport {
    /// The report without its large parts. The others need only the leader's configuration and assessment.
    fileprivate var forPeers: MemberReport {
        var report = self
        if status.role != .leader {
            report.status.membership = Membership()
            report.status.assessment = Assessment()
        }
        if let reason = status.halt?.reason { report.status.halt?.reason = reason.shortened }
        return report
    }
}

extension String {
    /// The first 1,000 bytes, so that a report stays small.
    fileprivate var shortened: String { String(decoding: utf8.prefix(1000), as: UTF8.self) }
}
