import NIOCore
import RaftCore

/// The namesakes that a node is in contact with (rule M9).
///
/// An empty node stays connected to a namesake. Any other node rejects it in the handshake, and counts it for as long
/// as the attempts to connect are repeated.
struct NamesakeContacts {
    /// The time for which a rejected handshake counts. It covers several attempts, also ones that time out.
    static let timeout = TimeAmount.seconds(5)
    /// The limit for both lists. One namesake is enough to prevent a bootstrap.
    private static let capacity = 16

    private var rejected: [(identity: NodeIdentity, expiry: NIODeadline)] = []
    private var reported: [Namesake] = []

    /// The time at which the oldest rejected handshake stops counting; nil if there is none.
    var nextExpiry: NIODeadline? { rejected.first?.expiry }

    mutating func recordRejected(_ identity: NodeIdentity, at now: NIODeadline) {
        rejected.removeAll { $0.identity.member == identity.member && $0.identity.cluster == identity.cluster }
        if rejected.count == Self.capacity { rejected.removeFirst() }
        rejected.append((identity, now + Self.timeout))
    }

    /// Returns the namesakes of `own`, in the order of their ids; nil if they are the same as at the last call.
    /// - Parameter connected: The nodes to which a connection is open.
    mutating func changes(of own: NodeIdentity, connected: [NodeIdentity], at now: NIODeadline) -> [Namesake]? {
        rejected.removeAll { $0.expiry <= now }
        let all = Set((connected + rejected.map(\.identity)).compactMap(own.namesake))
        let current = Array(all.sorted { ($0.member, $0.cluster) < ($1.member, $1.cluster) }.prefix(Self.capacity))
        guard current != reported else { return nil }
        reported = current
        return current
    }
}
