package import RaftCore
package import RaftMembership
import RaftTracing

/// The decisions of a node above consensus: it surveys the members, decides readiness, quarantines and repairs states,
/// carries out the procedures of operators, and runs discovery and the autopilot.
///
/// Like the engine, it is a value that only ``step(_:at:)`` changes, and has no clock, thread or I/O. It only logs. A
/// *runner* feeds it inputs, carries out its effects in order, and steps it again at ``deadline``. `RaftService` has
/// one runner and the simulator another, so the simulator tests the code that runs in production.
package struct Supervisor: Sendable {
    /// The time of a step.
    package struct Time: Sendable {
        /// The time on a monotonic clock.
        let monotonic: Duration
        /// The wall-clock time in milliseconds since 1970.
        let timeOfDay: UInt64

        package init(monotonic: Duration, timeOfDay: UInt64) {
            self.monotonic = monotonic
            self.timeOfDay = timeOfDay
        }
    }

    /// The survey interval of a node that is not ready or has a closed gateway, so that it soon sees a change.
    private static let unreadySurveyInterval = Duration.milliseconds(250)
    private static let pingInterval = Duration.seconds(2)

    private let programVersion: Int
    private let tracer: RaftTracer
    private var host = HostState()
    private var effects: [Effect] = []

    private var survey: MemberSurvey
    /// Whether a sample was requested and has not arrived. There is at most one.
    private var isSampling = false
    /// The status in the last sample.
    private var status: RaftStatus?
    /// The peers that get a report after the next sample.
    private var peersAwaitingReport: Set<NodeID> = []
    /// The end of the last survey, and whether the node was ready then.
    private var lastSurvey = (end: Duration.zero, wasReady: true)
    /// The time of the next periodic survey, which runs once a second.
    private var nextPeriodicSurvey = Duration.zero
    private var nextPing: Duration?

    private var probes: Probes
    private var standingLog: StandingLog
    private var lastKnown = LastKnownFacts()
    private var auditor: StateAuditor
    private var calls = OperatorProcedures()
    private var discovery: DiscoveryLoop?
    private var autopilot: AutopilotLoop?

    /// Creates the supervisor of a node. It reads only the node's options, and keeps no reference to it.
    /// - Parameter discovery: The options of discovery and the autopilot; nil if the node has none.
    package init(of raft: Raft<some StateMachine>, discovery: DiscoveryOptions? = nil) {
        let tracer = raft.tracer
        self.tracer = tracer
        programVersion = raft.programVersion
        probes = Probes(raft.options)
        survey = MemberSurvey(silenceLimit: probes.silenceLimit)
        standingLog = StandingLog(delay: probes.silenceLimit)
        auditor = StateAuditor(machineName: raft.release.name, scrubInterval: raft.options.scrubInterval)
        self.discovery = discovery.map { DiscoveryLoop($0, tracer: tracer) }
        autopilot = discovery?.autopilot.map { AutopilotLoop($0, tracer: tracer) }
    }

    /// The time on the monotonic clock at which the runner must step with ``Input/deadline``.
    package var deadline: Duration {
        let surveying = isSampling ? nil : survey.isIdle ? nextSurvey : survey.deadline
        let deadlines = [surveying, nextPing, calls.deadline, discovery?.deadline, autopilot?.deadline]
        return deadlines.compactMap { $0 }.min() ?? .zero
    }

    /// The warning that the states cannot be compared; nil if they can (rule C16).
    package var problemOfDigests: RaftProblem? { auditor.problem }

    /// Returns whether a report of this node would be used, so that a runner need not decode others.
    package func expectsReport(from id: NodeID) -> Bool { survey.expectsReport(from: id) }

    /// Handles an input, and all work that is due.
    /// - Returns: The effects, which must be carried out in this order.
    package mutating func step(_ input: Input, at time: Time) -> [Effect] {
        let now = time.monotonic
        switch input {
        case .deadline: break
        case .hostChanged(let state): host = state
        case .sampled(let sample): process(sample, at: time)
        case .reportRequested(let id):
            if peersAwaitingReport.count < Membership.maximumMembers { peersAwaitingReport.insert(id) }
        case .reported(let report, let id): receive(report, from: id, at: now)
        case .stateSetAside: auditor.finishSettingAside(&effects)
        case .called(let call, let id): calls.begin(call, as: id, &effects, at: now)
        case .cancelled(let id): calls.cancel(id, &effects)
        case .statusRead(let status, let id): calls.receive(status, for: id, &effects, at: now)
        case .setManagesMembers(let isManaging):
            discovery?.setRunning(isManaging, &effects, at: now)
            autopilot?.setRunning(isManaging, &effects, at: now)
        case .leaderSampled(let view):
            autopilot?.decide(on: view, candidates: discovery?.candidates ?? [], &effects, at: now)
        case .discovered(let round, let status, let requester): receive(round, status, for: requester, at: now)
        case .completed(.call(let id), let result): calls.complete(id, with: result, &effects, at: now)
        case .completed(.autopilot, let result): autopilot?.complete(with: result, at: now)
        case .completed(.discovery, _): discovery?.completeBootstrap(at: now)
        }
        calls.advance(&effects, at: now)
        discovery?.advance(&effects, at: now)
        autopilot?.advance(&effects, at: now)
        advanceSurvey(at: now)
        advancePings(at: now)
        return exchange(&effects, with: [])
    }

    /// Pings the node's parts at intervals. The surveys cannot do that, because they wait for the event loop.
    private mutating func advancePings(at now: Duration) {
        guard now >= nextPing ?? now else { return }
        if nextPing != nil {
            effects.append(.ping)
        }
        nextPing = now + Self.pingInterval
    }

    private mutating func receive(
        _ round: DiscoveryRound, _ status: RaftStatus, for requester: Requester, at now: Duration
    ) {
        guard let findings = discovery?.findings(of: round, status: status) else {
            preconditionFailure("only a node with discovery may be asked to bootstrap")
        }
        if case .call(let id) = requester {
            calls.receive(findings, for: id, &effects, at: now)
        } else {
            discovery?.adopt(findings, &effects, at: now)
        }
    }

    // MARK: Surveys

    private var nextSurvey: Duration {
        let serves = lastSurvey.wasReady && host.closedGateway == nil
        return serves ? nextPeriodicSurvey : min(nextPeriodicSurvey, lastSurvey.end + Self.unreadySurveyInterval)
    }

    /// Requests a sample if the survey or another member needs one.
    private mutating func advanceSurvey(at now: Duration) {
        // A sample in flight began too early to be a step of the survey.
        guard !isSampling else { return }
        if survey.isIdle, calls.joinSurvey() || now >= nextSurvey {
            survey.begin()
        }
        survey.stopWaitingIfDue(at: now)
        guard survey.needsSample || !peersAwaitingReport.isEmpty else { return }
        isSampling = true
        effects.append(.node(.sample))
    }

    /// Records a report. Its refusals are compared with this node's (rule C7), and dropped: operators need only the
    /// result.
    private mutating func receive(_ report: MemberReport?, from id: NodeID, at now: Duration) {
        var kept = report
        kept?.refusals = RefusedEntries()
        guard survey.receive(kept, from: id, at: now), let report, let status else { return }
        if report.refusals != RefusedEntries(), report.status.cluster == status.cluster {
            effects.append(.node(.compareRefusals(report.refusals, of: id, own: status)))
        }
        if let archiver = report.archiver, archiver.report.cluster == status.cluster {
            effects.append(.mergeArchiver(archiver))
        }
    }

    /// Updates the probes with a sample of the node, replies to waiting peers, and advances the survey.
    private mutating func process(_ sample: NodeSample, at time: Time) {
        let now = time.monotonic
        let vitals = sample.vitals
        isSampling = false
        status = vitals.metrics.status
        survey.expireReports(connected: vitals.connected, at: now)
        lastKnown.record(
            snapshots: vitals.metrics.snapshots.taken, backups: sample.completedBackups, at: time.timeOfDay)
        if let restorable = host.restorableTime {
            lastKnown.recordArchive(upTo: restorable)
        }
        auditor.snapshotDeferredFor = vitals.snapshotDeferredFor
        updateProbes(with: sample, at: now)
        let own = report(of: sample)
        if !peersAwaitingReport.isEmpty {
            var report = own.forPeers
            report.maintenance = lastKnown.times
            report.refusals = sample.refusals
            effects.append(.send(report, to: exchange(&peersAwaitingReport, with: []).sorted()))
        }
        switch survey.advance(with: own, connected: vitals.connected, hasWaitingCall: calls.awaitsSurvey, at: now) {
        case .requestReports(let members): effects.append(.requestReports(members))
        case .complete(let view): finishSurvey(with: view, at: time)
        case nil: break
        }
    }

    private mutating func finishSurvey(with view: ClusterView, at time: Time) {
        let now = time.monotonic
        if auditor.review(view, &effects, at: time) {
            lastKnown.recordComparison(at: time.timeOfDay)
        }
        effects.append(.decideGateways(ClusterView(own: view.own, others: survey.reports(since: now - .seconds(1)))))
        let view = lastKnown.merge(view, at: time.timeOfDay)
        calls.receive(view, &effects, at: time)
        let isPeriodic = now >= nextPeriodicSurvey
        if isPeriodic {
            // Keeps a fixed rate, but skips missed ticks.
            nextPeriodicSurvey = max(nextPeriodicSurvey + .seconds(1), now + .milliseconds(750))
        }
        effects.append(.surveyed(view, isPeriodic: isPeriodic))
        lastSurvey = (now, view.own.state == .ready)
    }

    private mutating func updateProbes(with sample: NodeSample, at now: Duration) {
        let vitals = sample.vitals
        let status = vitals.metrics.status
        let others = survey.reports()
        var facts = Readiness.Sample(
            status: status, others: others.map(\.status), currentEntry: sample.currentEntry, snapshot: vitals.snapshot,
            isDiskStalled: vitals.isDiskStalled, isStateCorrupt: vitals.isStateCorrupt)
        facts.autopilotMembers = others.filter { $0.autopilot != nil }.map(\.status.node)
        facts.isStopping = host.isStopping
        facts.needsBootstrap = discovery?.report?.needsBootstrap ?? false
        if let own = autopilot?.report {
            let leader = others.first { $0.status.node == status.leader?.id }
            facts.autopilotVoters = leader == nil ? own.voters : leader?.autopilot?.voters
        }
        probes.record(facts, at: now)
        effects.append(.publish(probes, own: status, others: facts.others))
        guard probes.readiness.state != .stopped else { return }
        standingLog.record(status, reason: probes.readiness.voterProbe.reason, at: now, tracer: tracer)
    }

    private func report(of sample: NodeSample) -> MemberReport {
        var report = MemberReport(sample, state: probes.readiness.state, silenceLimit: probes.silenceLimit)
        report.programVersion = programVersion
        report.discovery = discovery?.report
        report.autopilot = autopilot?.report
        host.populate(&report)
        return report
    }
}
