import NIOCore
import RaftCore
import RaftNetwork

/// The client sessions (rule W4) that clients of this node have opened and use.
///
/// The cluster has a limited number of sessions. Each client may use only a share of them, over all its connections, so
/// that other clients can open sessions too.
struct SessionOpenings {
    enum Client: Hashable {
        /// A process on this host.
        case process(PeerCredentials)
        /// A host that connects over TCP.
        case host(String)
        case unknown
    }

    private var open: [SessionID: (client: Client, lastUsed: NIODeadline, useTime: TimeAmount)] = [:]
    /// The number of sessions of each client, including those that are being opened.
    private var counts: [Client: Int] = [:]
    private var nextCheckTime = NIODeadline.uptimeNanoseconds(0)

    /// Counts a session that is about to be opened.
    /// - Returns: false if `client` has reached `limit`. The session is then not counted.
    mutating func begin(_ client: Client, limit: Int, now: NIODeadline = .now()) -> Bool {
        if now >= nextCheckTime {
            nextCheckTime = now + .seconds(1)
            // A session that was not used for this time no longer keeps others out: the cluster may replace it.
            for (session, use) in open where now - use.lastUsed >= use.useTime { close(session) }
        }
        guard counts[client, default: 0] < limit else { return false }
        counts[client, default: 0] += 1
        return true
    }

    /// Records the result of opening a session.
    /// - Parameter session: The session; nil if it was not opened.
    mutating func end(_ session: OpenedSession?, of client: Client, now: NIODeadline = .now()) {
        guard let session else { return leave(client) }
        open[session.id] = (client, now, TimeAmount.nanoseconds(Int64(clamping: session.limits.useTime)))
    }

    mutating func use(_ session: SessionID, now: NIODeadline = .now()) { open[session]?.lastUsed = now }

    mutating func close(_ session: SessionID) {
        if let client = open.removeValue(forKey: session)?.client { leave(client) }
    }

    private mutating func leave(_ client: Client) {
        let rest = counts[client, default: 1] - 1
        counts[client] = rest > 0 ? rest : nil
    }
}
