import RaftCore
import RaftSupervisor
import Synchronization

/// The `LivenessProbe` of a running node. Any thread may call it, and it never waits for the node.
final class LivenessMonitor: Sendable {
    private let state: Mutex<LivenessProbe>
    private let sendPing: @Sendable () -> Void
    private let clock: @Sendable () -> Duration

    init(_ raft: Raft<some StateMachine>, clock: @escaping @Sendable () -> Duration) {
        state = Mutex(LivenessProbe(of: raft))
        sendPing = { raft.ping() }
        self.clock = clock
    }

    /// Records how far this node and the other members have applied the log.
    func record(_ status: RaftStatus, others: [RaftStatus]) { state.withLock { $0.record(status, others: others) } }

    /// Samples the progress of the node's parts, and asks each of them for more.
    func ping() {
        state.withLock { $0.sample(at: clock()) }
        sendPing()
    }

    /// Returns whether no part has hung for `limit`.
    func probe(limit: Duration) -> RaftProbe { state.withLock { $0.probe(limit: limit, at: clock()) } }
}
