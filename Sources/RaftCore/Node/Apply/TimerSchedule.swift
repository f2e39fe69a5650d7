import RaftMembership
import RaftTracing

/// The outcome of one attempt to fire the timer of a state machine.
struct TimerOutcome: Sendable {
    /// The deadline for which a command was proposed; nil if the timer was not due any more.
    var deadline: UInt64?
    /// The reason why the command had no effect.
    var error: RaftError?
}

/// Decides when a leader proposes the command of its state machine's timer (rule K4).
struct TimerSchedule {
    /// The number of commands in a row that may leave the deadline as it is, before the timer is slowed down.
    static let fastRepeats = 100

    /// Whether a command is in flight.
    private var isRunning = false
    private var notBefore = Instant.origin
    private var lastDeadline: UInt64?
    /// The number of commands that were proposed for `lastDeadline`.
    private var repeats = 0

    /// Returns the time of the next command on this node's clock; `distantFuture` if there is none to propose.
    /// - Parameter deadline: The deadline of the state machine, in the log's time.
    func next(_ deadline: UInt64, _ engine: inout RaftEngine, at now: Instant) -> Instant {
        // Entries of earlier terms that are not applied yet may cancel the timer. While the time is paused, a deadline
        // comes no nearer, and the alarm would fire repeatedly.
        guard deadline != .max, !isRunning, engine.role == .leader, engine.halt == nil, !engine.isQuarantined,
            !engine.hasFailed,
            engine.appliedIndex >= engine.leadership.termStart, !engine.logClock.isTimePaused
        else { return .distantFuture }
        let due = now + (deadline - min(deadline, engine.logTime(at: now)))
        return deadline == lastDeadline ? max(due, notBefore) : due
    }

    mutating func begin() { isRunning = true }

    mutating func end(_ outcome: TimerOutcome, _ options: EngineOptions, tracer: RaftTracer, at now: Instant) {
        isRunning = false
        guard let deadline = outcome.deadline else { return }
        repeats = deadline == lastDeadline ? repeats + 1 : 1
        lastDeadline = deadline
        notBefore = outcome.error == nil ? now : now + options.heartbeatInterval
        guard repeats >= Self.fastRepeats else { return }
        notBefore = now + max(options.electionTimeout.upperBound, 1_000_000_000)
        guard repeats == Self.fastRepeats else { return }
        let reason = outcome.error?.message ?? "`apply` must move `nextTimer` on when its deadline has passed"
        tracer.warning(
            .timerStuck,
            "\(repeats) commands did not advance the timer's deadline, so it is throttled: \(reason)",
            fields: [.count(repeats), .reason(reason)])
    }
}

extension Applier {
    /// Returns the proposal for the state machine's timer if it is due at `time`. Otherwise it reports the outcome.
    func timerProposal(at time: UInt64, in term: Term) -> Proposal? {
        guard state.condition == .working, let timer = machine.nextTimer, timer.nanoseconds <= time else {
            report(.timerCompleted(TimerOutcome()))
            return nil
        }
        let end = { @Sendable [report, deadline = timer.nanoseconds] (error: RaftError?) in
            report(.timerCompleted(TimerOutcome(deadline: deadline, error: error)))
        }
        do {
            let payload = try Machine.payload(of: timer.command)
            let traits = try release.traits(of: payload, atMost: options.maximumCommandBytes)
            return CallbackProposal<Output>(payload: payload, traits: traits, requiredTerm: term) {
                if case .failure(let error) = $0 { end(error) } else { end(nil) }
            }
        } catch {
            end(error)
            return nil
        }
    }
}
