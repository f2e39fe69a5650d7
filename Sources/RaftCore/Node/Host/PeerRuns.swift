import RaftMembership
import Synchronization

/// The process run that this node advertises in handshakes, and the last known run of each peer (rule M10).
///
/// The runs are kept in memory only. After startup, a node accepts the first run that it sees of each peer.
final class PeerRuns: Sendable {
    private struct State {
        var own: ProcessRun
        var hasLeader = false
        var membership = Membership()
        var seen: [Member: ProcessRun] = [:]
        /// The time of the last rejection of each node. Only nodes in `seen` are rejected.
        var rejections: [NodeID: Instant] = [:]
    }

    private let state: Mutex<State>
    /// The maximum number of members to remember. It is larger than any cluster. Members that are not remembered are
    /// accepted.
    private static let capacity = 1024

    init(own: ProcessRun) { state = Mutex(State(own: own)) }

    var own: ProcessRun { state.withLock { $0.own } }

    /// Returns whether this node has a leader, and a configuration in which the others are a quorum without `member`.
    ///
    /// The member cannot judge that itself, because its own configuration may be rolled back too.
    func canReadmit(_ member: Member) -> Bool {
        state.withLock { state in
            let slot = state.membership.slot(of: member)
            return state.hasLeader && state.membership.quorum.isSatisfied { $0 != slot }
        }
    }

    /// Returns whether the configuration knows a later incarnation of `member`, which then counts in no quorum.
    ///
    /// The leader needs a connection to tell it so (rule M11). It would ignore a rejection by a node that joined later.
    private func isReplaced(_ member: Member) -> Bool {
        state.withLock { $0.membership.highestIncarnations.contains { $0.id == member.id && $0 > member } }
    }

    func show(_ membership: Membership) { state.withLock { $0.membership = membership } }

    func show(hasLeader: Bool) { state.withLock { $0.hasLeader = hasLeader } }

    /// Updates the term that this node announces. The term must be durable.
    func reached(_ term: Term) { state.withLock { $0.own.term = term } }

    /// Returns the last known run of `member`.
    func lastSeen(of member: Member) -> ProcessRun? { state.withLock { $0.seen[member] } }

    func recordRejection(of id: NodeID, at now: Instant) { state.withLock { $0.rejections[id] = now } }

    /// Returns the time at which this node last rejected a node; nil if it never has.
    func lastRejection(of id: NodeID) -> Instant? { state.withLock { $0.rejections[id] } }

    /// Records a run of `member`, which was reached at its address.
    func remember(_ member: Member, _ processRun: ProcessRun) {
        guard processRun.startCounter > 0 else { return }
        state.withLock { state in
            guard let seen = state.seen[member] else {
                if state.seen.count < Self.capacity { state.seen[member] = processRun }
                return
            }
            state.seen[member] = processRun
            state.seen[member]?.term = max(processRun.term, seen.term)
        }
    }

    /// Returns the reason to reject a connection of `processRun`; nil to accept it.
    ///
    /// A node that takes itself for the only voter leads a term again that it has led before, and its peers could not
    /// tell the new entries from those that it has lost. Any other node that was rolled back keeps its connections:
    /// only through them can it learn that it lacks committed entries.
    func rejection(of member: Member, _ processRun: ProcessRun) -> String? {
        processRun.isSoleVoter && !isReplaced(member) ? evidenceOfRollback(of: member, in: processRun) : nil
    }

    /// Returns why `processRun` cannot follow the last known run of `member`; nil if it can.
    ///
    /// Handshakes of the same run may arrive in any order, so their terms are not compared.
    func evidenceOfRollback(of member: Member, in processRun: ProcessRun) -> String? {
        guard processRun.startCounter > 0, let seen = lastSeen(of: member) else { return nil }
        if processRun.nonce == seen.nonce, processRun.startCounter == seen.startCounter { return nil }
        let what = "node \(member.id) shows start \(processRun.startCounter) in term \(processRun.term)"
        if processRun.startCounter < seen.startCounter {
            return "\(what), and start \(seen.startCounter) was seen before: its data is older than it was, or a copy"
        }
        if processRun.startCounter == seen.startCounter {
            return "\(what), and another process had the same start number: its data is older than it was, or a copy"
        }
        if processRun.term < seen.term {
            return "\(what), and term \(seen.term) was seen before: its data is older than it was"
        }
        return nil
    }
}
