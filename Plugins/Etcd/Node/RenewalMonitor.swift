#if Etcd
import NIOCore
import RaftCore
import RaftMembership

/// Closes keep-alive streams that wait for a stalled node, so that their clients renew at another member.
///
/// The daemon closes the gateway of such a node, but a lease may have expired by then.
final class RenewalMonitor {
    /// The time for which a renewal waits while the node applies nothing.
    private static var timeout: TimeAmount { .seconds(1) }
    private static var interval: TimeAmount { .milliseconds(200) }

    private let node: LoopNode
    private let highestPeerAppliedIndex: () -> LogIndex
    private var waiting: [ObjectIdentifier: (call: Call, since: NIODeadline)] = [:]
    /// The node's applied index, and the time of the first check that has seen it.
    private var applied: (index: LogIndex, since: NIODeadline)?
    private var isChecking = false

    init(_ node: LoopNode, highestPeerAppliedIndex: @escaping () -> LogIndex) {
        self.node = node
        self.highestPeerAppliedIndex = highestPeerAppliedIndex
    }

    /// Records that a renewal of this call waits for the node, until ``remove(_:)``.
    func add(_ call: Call) {
        waiting[ObjectIdentifier(call)] = (call, node.loop.now)
        scheduleCheck()
    }

    func remove(_ call: Call) { waiting[ObjectIdentifier(call)] = nil }

    /// One timer checks all renewals, so that a renewal needs none of its own.
    private func scheduleCheck() {
        guard !waiting.isEmpty, !exchange(&isChecking, with: true) else { return }
        node.loop.assumeIsolated().scheduleTask(in: Self.interval) { [self] in
            guard !waiting.isEmpty else { return isChecking = false }
            node.status { [self] status in
                check(status.appliedIndex, at: node.loop.now)
                isChecking = false
                scheduleCheck()
            }
        }
    }

    private func check(_ index: LogIndex, at now: NIODeadline) {
        guard let applied, applied.index == index else { return self.applied = (index, now) }
        guard now - applied.since >= Self.timeout, highestPeerAppliedIndex() > index else { return }
        for (call, since) in waiting.values where now - since >= Self.timeout { call.fail(EtcdError.cannotServe) }
    }
}
#endif
