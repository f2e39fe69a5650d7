import RaftCore
import RaftMembership

/// Opens and closes a gateway as the readiness of the members changes (rule H6).
///
/// Many clients use each address that accepts a connection, so a member that cannot serve must reject them. But that
/// helps only while another member serves. Without one, clients need this one for the status, stale reads and deletes.
package struct GatewayPolicy: Sendable {
    /// The delay that keeps a gateway open while its node learns of a new leader.
    private static let closingDelay = Duration.seconds(2)
    /// The delay that keeps clients away from a flapping node.
    private static let openingDelay = Duration.seconds(5)

    private let name: String
    package private(set) var isOpen = true
    /// The time since which the reports call for the opposite of `isOpen`.
    private var pendingSince: Duration?

    package init(name: String) { self.name = name }

    /// Updates the decision, and returns whether it has changed.
    /// - Parameters:
    ///   - view: The node's own report, and the recent ones of the others.
    ///   - now: The time on any monotonic clock.
    package mutating func record(_ view: ClusterView, at now: Duration) -> Bool {
        let isRemoved = view.own.status.role == .removed
        let otherServes = view.others.contains { $0.state == .ready && $0.openGateways?.contains(name) == true }
        let shouldBeOpen = !isRemoved && (view.own.state == .ready || !otherServes)
        let delay = isRemoved || !otherServes ? .zero : shouldBeOpen ? Self.openingDelay : Self.closingDelay
        pendingSince = shouldBeOpen == isOpen ? nil : pendingSince ?? now
        guard let since = pendingSince, now - since >= delay else { return false }
        isOpen = shouldBeOpen
        pendingSince = nil
        return true
    }
}
