import RaftCore
import RaftMembership
import RaftTracing

/// Calls the autopilot's policy once a second while the node leads, and submits the membership changes that it decides
/// (rule M13).
struct AutopilotLoop {
    private enum State {
        case stopped
        case pausing(until: Duration)
        case sampling
        /// The deadline is nil once it has passed, and the change was cancelled.
        case changing(AutopilotPolicy.Change, deadline: Duration?)
    }

    /// The timeout of one change, so that a hung node does not block the changes for others.
    private static let changeTimeout = Duration.seconds(60)

    private let tracer: RaftTracer
    private var policy: AutopilotPolicy
    private var state = State.stopped
    /// The interval between the current decision and the next.
    private var interval = Duration.zero
    private(set) var report: AutopilotReport

    init(_ options: AutopilotOptions, tracer: RaftTracer) {
        self.tracer = tracer
        policy = AutopilotPolicy(options)
        report = AutopilotReport(voters: options.voters)
    }

    var deadline: Duration? {
        switch state {
        case .pausing(let end): end
        case .changing(_, let deadline): deadline
        case .stopped, .sampling: nil
        }
    }

    mutating func setRunning(_ isRunning: Bool, _ effects: inout [Supervisor.Effect], at now: Duration) {
        if case .changing = state {
            effects.append(.node(.cancel(.autopilot)))
        }
        state = isRunning ? .pausing(until: now) : .stopped
    }

    mutating func advance(_ effects: inout [Supervisor.Effect], at now: Duration) {
        guard let deadline, now >= deadline else { return }
        if case .changing(let change, _) = state {
            state = .changing(change, deadline: nil)
            effects.append(.node(.cancel(.autopilot)))
        } else {
            state = .sampling
            effects.append(.node(.sampleLeader))
        }
    }

    /// Begins at most one change.
    /// - Parameter view: Nil unless this node leads.
    mutating func decide(
        on view: LeaderView?, candidates: [DiscoveredNode], _ effects: inout [Supervisor.Effect], at now: Duration
    ) {
        guard case .sampling = state else { return }
        // Nodes often stop together, and each has only seconds to hand over its vote (rule M15).
        interval = view?.hasStoppingMember == true ? .milliseconds(50) : .seconds(1)
        guard let view else { return wait(for: nil, at: now) }
        switch policy.decide(view, candidates: candidates) {
        case .idle: wait(for: nil, at: now)
        case .wait(let condition): wait(for: condition, at: now)
        case .change(let change):
            tracer.notice(
                .autopilotDecided, "\(change.reason)", fields: [.peer(change.node.rawValue), .reason(change.reason)])
            report.waiting = change.reason.truncated
            state = .changing(change, deadline: now + Self.changeTimeout)
            effects.append(.node(.submit(.change(change, on: view), for: .autopilot)))
        }
    }

    mutating func complete(with result: Result<Supervisor.Reply, RaftError>, at now: Duration) {
        guard case .changing(let change, let deadline) = state else { return }
        guard case .failure(let error) = result else { return wait(for: nil, at: now) }
        let seconds = Self.changeTimeout.components.seconds
        let reason = deadline == nil ? "there was no result within \(seconds)s" : error.message
        policy.recordFailure(of: change, reason: reason)
        let message = "\(change.reason); this failed: \(reason)"
        tracer.warning(.autopilotFailed, "\(message)", fields: [.peer(change.node.rawValue), .reason(reason)])
        wait(for: message, at: now)
    }

    /// Pauses until the next decision.
    /// - Parameter condition: What the autopilot waits for, for the status; nil for nothing.
    private mutating func wait(for condition: String?, at now: Duration) {
        report.waiting = condition?.truncated
        state = .pausing(until: now + interval)
    }
}
