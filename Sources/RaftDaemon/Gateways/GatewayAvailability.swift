import RaftClient
import RaftCore
import RaftMembership
import Synchronization

/// The decision whether a gateway is open (rule H6). Any thread may use it.
final class GatewayAvailability: Sendable {
    /// The name of the gateway.
    let name: String
    private let state: Mutex<(policy: GatewayPolicy, highestPeerAppliedIndex: LogIndex)>

    init(name: String) {
        self.name = name
        state = Mutex((GatewayPolicy(name: name), .zero))
    }

    var isOpen: Bool { state.withLock { $0.policy.isOpen } }
    var highestPeerAppliedIndex: LogIndex { state.withLock { $0.highestPeerAppliedIndex } }

    /// Updates the decision after a survey, and returns whether it has changed.
    func record(_ view: ClusterView, at now: Duration) -> Bool {
        state.withLock { state in
            state.highestPeerAppliedIndex = view.others.map(\.status.appliedIndex).max() ?? .zero
            return state.policy.record(view, at: now)
        }
    }
}
