package import RaftCore
import RaftPlatform
package import RaftTracing
import Synchronization

/// Reports the node's state to the service manager: startup and its progress, readiness, a status line, watchdog
/// messages, and shutdown. Does nothing without a service manager.
///
/// All work happens on the node's service thread, with a few messages per minute. No other thread waits for it.
package final class ServiceReporter: Sendable {
    private enum Phase { case starting, serving, stopping, ended }

    private struct State {
        var phase = Phase.starting
        var supervisor: SupervisorRunner?
        var progress: UInt64 = 0
        var isWithholding = false
        var sentStatus = ""
        /// Text after the status, such as the error of a failed reload.
        var note = ""
    }

    /// One second in nanoseconds.
    private static let second: UInt64 = 1_000_000_000
    private static let statusPause = second
    private static let timeoutPause = 5 * second
    /// The time that the node asks for during startup. It is longer than several intervals, because one step of a
    /// recovery can take long.
    private static let timeoutExtension = 60 * second

    package let liveness = LivenessCounters()
    private let notifier: ServiceNotifier?
    private let watchdogInterval: UInt64?
    /// The timers of the node's service thread.
    private let alarms = AlarmThread(name: "raft-service")
    private let tracer: RaftTracer
    private let state = Mutex(State())

    package init(_ environment: ServiceEnvironment, tracer: RaftTracer) {
        notifier = environment.notifySocket.flatMap { NotifySocket($0) }.map { [alarms] in ServiceNotifier($0, alarms) }
        watchdogInterval = environment.watchdogInterval
        self.tracer = tracer
    }

    // MARK: States of the node

    package func start() {
        guard let notifier else { return }
        notifier.post(.status, "STATUS=opening its data")
        set(ServiceAlarm.timeout, in: Self.timeoutPause) { $0.extendTimeout() }
    }

    /// Reports that the node could not start. The process exits after this call.
    package func fail(_ error: any Error) { notifier?.post(.status, "STATUS=\("\(error)".onOneLine)") }

    /// Waits until the node has restored its state machine, and reports that it is ready.
    package func reportWhenServing(_ raft: Raft<some StateMachine>, supervisor: SupervisorRunner) async {
        guard (try? await raft.waitUntilServing()) != nil else { return }
        let isFirst = state.withLock { state in
            guard state.phase == .starting else { return false }
            state.phase = .serving
            state.supervisor = supervisor
            return true
        }
        guard isFirst, let notifier else { return }
        alarms.cancel(ServiceAlarm.timeout)
        notifier.post(.state, "READY=1")
        reportStatusIfChanged()
        if watchdogInterval != nil { notifyWatchdog() }
    }

    /// Reports that the node reads its settings again.
    package func reload() {
        guard isServing else { return }
        // systemd compares this time with its own clock.
        // systemd checks that the reload began after its request.
        notifier?.post(.state, "RELOADING=1", "MONOTONIC_USEC=\(SystemClock.nanoseconds(of: CLOCK_MONOTONIC) / 1000)")
    }

    /// Reports the end of a reload.
    /// - Parameter note: Text after the status until the next reload; empty if there was no error.
    package func reloaded(_ note: String) {
        state.withLock { $0.note = note }
        // Otherwise this would report that the node is ready.
        guard isServing else { return }
        notifier?.post(.state, "READY=1")
        reportStatusIfChanged()
    }

    /// Reports that the node stops.
    /// - Parameter failure: The error because of which the node stops; nil if it was asked to stop.
    package func stop(_ failure: (any Error)? = nil) {
        let isFirst = state.withLock { state in
            defer { if state.phase != .ended { state.phase = .stopping } }
            return state.phase == .starting || state.phase == .serving
        }
        guard isFirst, let notifier else { return }
        alarms.cancel(ServiceAlarm.timeout)
        alarms.cancel(ServiceAlarm.status)
        let why = failure.map { "stopped after an error: \($0)".onOneLine }
        notifier.post(
            .state, "STOPPING=1", "STATUS=\(why ?? "stopping: transferring leadership and draining clients")")
    }

    /// Stops all reports.
    package func end() {
        state.withLock { state in
            state.phase = .ended
            state.supervisor = nil
        }
        notifier?.flush()
        alarms.stop()
    }

    private var isServing: Bool { state.withLock { $0.phase == .serving } }

    // MARK: Periodic work

    /// Asks for more time during startup, if the node has made progress since the last call.
    func extendTimeout() {
        let steps = liveness.recovery &+ liveness.machine
        let hasMoved: Bool? = state.withLock { state in
            guard state.phase == .starting else { return nil }
            defer { state.progress = steps }
            return state.progress != steps
        }
        guard let hasMoved else { return }
        if hasMoved {
            notifier?.post(.timeout, "EXTEND_TIMEOUT_USEC=\(Self.timeoutExtension / 1000)")
            notifier?.post(.status, "STATUS=reading and verifying its data: \(steps) steps so far")
        }
        set(ServiceAlarm.timeout, in: Self.timeoutPause) { $0.extendTimeout() }
    }

    /// Sends a watchdog message if the node is live, by the rule of `/livez` with half of the watchdog's timeout.
    private func notifyWatchdog() {
        guard let interval = watchdogInterval else { return }
        // During shutdown the parts of the node stop one after the other, and another timeout applies.
        let progress = state.withLock { $0.phase == .serving ? $0.supervisor?.progress : nil }
        let probe = progress?.probe(limit: .nanoseconds(interval / 2))
        let wasWithholding = state.withLock { exchange(&$0.isWithholding, with: probe?.isPassing == false) }
        if let probe, !probe.isPassing {
            if !wasWithholding {
                tracer.error(
                    .watchdogWithheld, "the watchdog is not notified, because \(probe.reason)",
                    fields: [.reason(probe.reason)])
            }
        } else {
            notifier?.post(.watchdog, "WATCHDOG=1")
            if wasWithholding, probe != nil {
                tracer.notice(.watchdogResumed, "all parts of the node make progress again", fields: [])
            }
        }
        progress?.ping()
        set(ServiceAlarm.watchdog, in: interval / 4) { $0.notifyWatchdog() }
    }

    /// Sends the answer of `/readyz` as the status, if it has changed.
    func reportStatusIfChanged() {
        guard let probe = state.withLock({ $0.supervisor })?.health.readiness else { return }
        tell("\(probe.isPassing ? "ready" : "not ready"): \(probe.reason)")
        set(ServiceAlarm.status, in: Self.statusPause) { $0.reportStatusIfChanged() }
    }

    private func tell(_ status: String) {
        let changed: String? = state.withLock { state in
            let whole = state.note.isEmpty ? status : "\(status); \(state.note)"
            guard state.phase == .serving, whole != state.sentStatus else { return nil }
            state.sentStatus = whole
            return whole
        }
        if let changed { notifier?.post(.status, "STATUS=\(changed.onOneLine)") }
    }

    private func set(_ alarm: UInt64, in pause: UInt64, body: @escaping @Sendable (ServiceReporter) -> Void) {
        alarms.set(alarm, at: MonotonicClock.nanoseconds() + pause) { [weak self] in
            if let self { body(self) }
        }
    }
}

extension Raft {
    /// Returns when the state machine has applied all entries that this node knew to be committed, or has halted. They
    /// are on its own disk, so this does not wait for other nodes.
    /// - Throws: `RaftError` if the node stops before.
    package func waitUntilServing() async throws {
        let first = await status()
        try await wait(
            for: RaftCondition("the state machine to be restored") {
                $0.appliedIndex >= first.commitIndex || $0.halt != nil
            })
    }
}
