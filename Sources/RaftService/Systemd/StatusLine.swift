import RaftCore
import RaftMembership

/// The node's line in `systemctl status`: role, term, leader, and followers that are behind. It contains no log
/// positions, so that it changes only after an event that matters.
enum StatusLine {
    static func of(_ metrics: RaftStatus) -> String {
        var text: String
        switch metrics.role {
        case _ where metrics.membership.isEmpty: return "does not belong to a cluster yet"
        case .removed: text = "was removed from the cluster"
        case .fenced: text = "stopped after an error: \(metrics.failure ?? "see its log")"
        case .leader:
            let peers = metrics.peers.map { peer(of: metrics, $0) }
            text = (["leader in term \(metrics.term)"] + peers).joined(separator: "; ")
        default:
            let leader = metrics.leader.map { "node \($0.id) leads" } ?? "no leader known"
            let lag = max(0, metrics.commitIndex - metrics.appliedIndex)
            text = "\(metrics.role.rawValue) in term \(metrics.term); \(leader); " + behind(lag)
        }
        if metrics.isDiskFull { text += "; its disk is full" }
        if let halt = metrics.halt { text += "; its state machine has halted before entry \(halt.index)" }
        return text
    }

    private static func peer(of metrics: RaftStatus, _ peer: RaftStatus.Peer) -> String {
        let lag = max(0, metrics.lastIndex - peer.matchIndex)
        // For the other states, the lag says enough.
        let isTold = !["replicate", "probe", "lagging"].contains(peer.state)
        return "node \(peer.id) " + (isTold ? "\(peer.state), " : "") + behind(lag)
    }

    /// Returns the lag in rough steps, because an exact number would be out of date when it is read.
    private static func behind(_ entries: Int) -> String {
        switch entries {
        case ..<100: return "up to date"
        case ..<10_000: return "\(entries / 100 * 100) entries behind"
        default: return "\(entries / 10_000 * 10_000) entries behind"
        }
    }
}
