import RaftCore
package import RaftMembership
import Synchronization

/// Opens and closes a gateway as the readiness of the members changes (rule H6). Any thread may use it.
///
/// Many clients use each address that takes a connection, so a member that cannot serve must send them away. But that
/// helps only while another member serves. Without one, clients need this one for the status, stale reads and deletes.
package final class GatewayAvailability: Sendable {
    private struct State {
        var isOpen = true
        /// The time since which the reports call for the opposite of `isOpen`.
        var pendingSince: Duration?
        var highestPeerAppliedIndex = LogIndex.zero
    }

    /// The delay that keeps a gateway open while its node learns of a new leader.
    private static let closingDelay = Duration.seconds(2)
    /// The delay that keeps clients away from a node that fails again and again.
    private static let openingDelay = Duration.seconds(5)

    /// The name of the gateway.
    package let name: String
    private let state = Mutex(State())

    package init(name: String) { self.name = name }

    package var isOpen: Bool { state.withLock { $0.isOpen } }
    package var highestPeerAppliedIndex: LogIndex { state.withLock { $0.highestPeerAppliedIndex } }

    /// Updates the decision, and returns whether it has changed.
    /// - Parameters:
    ///   - view: The node's own report, and the recent ones of the others.
    ///   - now: The time on any steady clock.
    package func record(_ view: ClusterView, at now: Duration) -> Bool {
        let isRemoved = view.own.status.role == .removed
        let otherServes = view.others.contains { $0.state == .ready && $0.openGateways?.contains(name) == true }
        let shouldBeOpen = !isRemoved && (view.own.state == .ready || !otherServes)
        let delay = isRemoved || !otherServes ? .zero : shouldBeOpen ? Self.openingDelay : Self.closingDelay
        return state.withLock { state in
            state.highestPeerAppliedIndex = view.others.map(\.status.appliedIndex).max() ?? .zero
            state.pendingSince = shouldBeOpen == state.isOpen ? nil : state.pendingSince ?? now
            guard let since = state.pendingSince, now - since >= delay else { return false }
            state.isOpen = shouldBeOpen
            state.pendingSince = nil
            return true
        }
    }
}
