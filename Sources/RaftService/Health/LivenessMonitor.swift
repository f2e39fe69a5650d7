import RaftCore
import RaftMembership
import Synchronization

/// Applies ``Liveness`` to a running node. Any thread may call it, and it never waits for the node.
final class LivenessMonitor: Sendable {
    private struct State {
        var rule = Liveness()
        /// The applied index of this node; nil before its first status.
        var applied: LogIndex?
        var appliedElsewhere = LogIndex.zero
    }

    private let counters: LivenessCounters
    private let crashes: CrashCounter
    private let sendPing: @Sendable () -> Void
    private let clock: @Sendable () -> Duration
    private let state = Mutex(State())

    init(_ raft: Raft<some StateMachine>, clock: @escaping @Sendable () -> Duration) {
        counters = raft.liveness
        crashes = raft.crashes
        sendPing = { raft.ping() }
        self.clock = clock
    }

    /// Records how far this node and the other members have applied the log.
    func record(_ status: RaftStatus, others: [RaftStatus]) {
        let elsewhere = others.map(\.appliedIndex).max()
        state.withLock { state in
            if state.applied == nil {
                // Each start replays the committed entries again.
                state.rule.exemptThrough = max(crashes.hungEntry, status.commitIndex)
            }
            state.applied = status.appliedIndex
            state.appliedElsewhere = elsewhere ?? .zero
        }
    }

    /// Samples the progress of the node's parts, and asks each of them for more.
    func ping() {
        state.withLock { state in
            let reading = reading(state)
            state.rule.record(reading, at: clock())
        }
        sendPing()
    }

    /// Returns whether no part has hung for `limit`. The next process learns of an entry that has failed this probe.
    func probe(limit: Duration) -> RaftProbe {
        state.withLock { state in
            let reading = reading(state)
            let parts = state.rule.hungParts(in: reading, for: limit, at: clock())
            guard !parts.isEmpty else { return RaftProbe(isPassing: true, reason: "the node runs") }
            if parts.contains(.stateMachine), let entry = reading.entry {
                crashes.hungEntry = entry
            }
            let names = parts.map(\.rawValue).joined(separator: " and ")
            return RaftProbe(isPassing: false, reason: "\(names) \(parts.count == 1 ? "makes" : "make") no progress")
        }
    }

    private func reading(_ state: State) -> Liveness.Reading {
        Liveness.Reading(
            steps: [.eventLoop: counters.driver, .storage: counters.storage, .stateMachine: counters.machine],
            entry: state.applied.flatMap(crashes.currentEntry(after:)), appliedElsewhere: state.appliedElsewhere)
    }
}
