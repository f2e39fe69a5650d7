#if os(Linux)
package import RaftCore
import RaftPlatform
package import RaftTracing
import Synchronization

/// Reports the node's state to the service manager: startup and its progress, readiness, a status line, watchdog
/// messages, and shutdown. Does nothing without a service manager.
///
/// All work happens on the node's service thread, with a few messages per minute. No other thread waits for it.
package final class ServiceReporter: Sendable {
    /// Functions that ask the node. Each calls back on any thread, or never if the node hangs.
    private struct Probe: Sendable {
        var beat: @Sendable () -> Void
        var status: @Sendable (@escaping @Sendable (RaftStatus) -> Void) -> Void
    }

    private enum Phase { case starting, serving, stopping, ended }

    private struct State {
        var phase = Phase.starting
        var probe: Probe?
        var progress: UInt64 = 0
        var rule = WatchdogRule()
        var isWithholding = false
        var isStatusAwaited = false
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

    package let pulse: LivenessCounters
    private let notifier: ServiceNotifier?
    private let watchdogInterval: UInt64?
    /// The timers of the node's service thread.
    private let alarms = AlarmThread(name: "raft-service")
    private let tracer: RaftTracer
    private let state = Mutex(State())

    package init(_ environment: ServiceEnvironment, tracer: RaftTracer, pulse: LivenessCounters = LivenessCounters()) {
        self.pulse = pulse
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
    package func reportWhenServing(_ raft: Raft<some StateMachine>) async {
        guard (try? await raft.waitUntilServing()) != nil else { return }
        serve(Probe(beat: { raft.ping() }, status: { raft.status(completion: $0) }))
    }

    private func serve(_ probe: Probe) {
        let isFirst = state.withLock { state in
            guard state.phase == .starting else { return false }
            state.phase = .serving
            state.probe = probe
            return true
        }
        guard isFirst, let notifier else { return }
        alarms.cancel(ServiceAlarm.timeout)
        notifier.post(.state, "READY=1")
        lookAtStatus()
        if watchdogInterval != nil { lookAtPulse() }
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
        lookAtStatus()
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
            state.probe = nil
        }
        notifier?.flush()
        alarms.stop()
    }

    private var isServing: Bool { state.withLock { $0.phase == .serving } }

    // MARK: Periodic work

    /// Asks for more time during startup, if the node has made progress since the last call.
    func extendTimeout() {
        let steps = pulse.recovery &+ pulse.machine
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

    /// Sends a watchdog message if every part of the node has made progress since the last one. Otherwise checks more
    /// often.
    func lookAtPulse() {
        guard let interval = watchdogInterval else { return }
        let reading = WatchdogRule.Reading(pulse)
        let (still, isNew, probe) = state.withLock { state -> ([String], Bool, Probe?) in
            // During shutdown the parts of the node end one after the other, and another timeout applies.
            guard state.phase == .serving else { return ([], false, nil) }
            let still = state.rule.look(at: reading)
            defer { state.isWithholding = !still.isEmpty }
            return (still, state.isWithholding == still.isEmpty, state.probe)
        }
        if still.isEmpty {
            notifier?.post(.watchdog, "WATCHDOG=1")
            if isNew { tracer.notice(.watchdogResumed, "all parts of the node make progress again", fields: []) }
        } else if isNew {
            let parts = still.joined(separator: ", ")
            tracer.error(
                .watchdogWithheld,
                "the watchdog is not notified, because these parts make no progress: \(parts)",
                fields: [.reason(parts)])
        }
        probe?.beat()
        set(ServiceAlarm.watchdog, in: still.isEmpty ? interval / 2 : interval / 8) { $0.lookAtPulse() }
    }

    /// Sends the status if it has changed. Asks the node once per second at most, which costs the driver one job.
    func lookAtStatus() {
        let probe: Probe? = state.withLock { state in
            // If the node hangs, it is not asked again before it has answered.
            guard state.phase == .serving, !state.isStatusAwaited else { return nil }
            state.isStatusAwaited = true
            return state.probe
        }
        probe?.status { [weak self] metrics in self?.tell(StatusLine.of(metrics)) }
        set(ServiceAlarm.status, in: Self.statusPause) { $0.lookAtStatus() }
    }

    private func tell(_ status: String) {
        let changed: String? = state.withLock { state in
            state.isStatusAwaited = false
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
#endif
