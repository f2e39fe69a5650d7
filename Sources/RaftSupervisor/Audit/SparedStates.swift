import RaftCore
import RaftMembership

/// The comparison of a state that an operator keeps with the states that its repairs would spare (rule H9).
///
/// The audit only knows that they were equal at the last comparison. If one has changed since, the spared members could
/// outvote the kept state, and have it replaced after the operator was told that it is kept.
struct SparedStates {
    /// The result for one spared member.
    private enum Outcome {
        /// The digests are equal, or are not reproducible, so that no comparison counts their difference.
        case harmless
        case different
        case computing
        /// One of the two has not reported, or has yet to apply the entry.
        case late
        case incomparable
    }

    /// The time that members have to reach the entry. A digest that has begun may take any time.
    private static let lateTimeout = Duration.seconds(5)

    private let kept: NodeID
    private let spared: [NodeID]
    /// The end of the leader's log before the comparison. Digests up to there are too old.
    private let start: LogIndex
    private var deadline: Duration?

    /// Returns nil if all other members are repaired.
    init?(keeping node: NodeID, on leader: RaftStatus) {
        let audit = leader.membership.audit
        kept = node
        spared = leader.membership.members.map(\.member.id).filter { $0 != node && !audit.isQuarantined($0) }
        start = leader.lastIndex
        guard audit.finding(against: node) == nil, !spared.isEmpty else { return nil }
    }

    /// Returns whether the state may be kept; false while digests are outstanding.
    /// - Throws: `changeRejected` if a spared member differs, or if those that were not compared are a majority.
    mutating func isComplete(in view: ClusterView, at now: Duration) throws(RaftError) -> Bool {
        let deadline = self.deadline ?? now + Self.lateTimeout
        self.deadline = deadline
        let membership = view.own.status.membership
        let outcomes = spared.map { (node: $0, outcome: outcome(for: $0, in: view)) }
        func nodes(_ wanted: Outcome...) -> [NodeID] { outcomes.filter { wanted.contains($0.outcome) }.map(\.node) }

        guard nodes(.different).isEmpty else {
            throw RaftError(
                .changeRejected,
                "the state of node \(kept) is not kept, because it now differs from that of "
                    + "\(Self.names(nodes(.different))), which no repair would replace: see raftctl status, and choose "
                    + "again. A state that the majority replaces meanwhile is saved as diverged-*.backup")
        }
        guard nodes(.computing).isEmpty, nodes(.late).isEmpty || now >= deadline else { return false }
        // Fewer can only raise another alarm. A voter that is lost must not prevent the choice.
        let unknown = nodes(.late, .incomparable).filter { membership.isVoter($0) }
        guard 2 * unknown.count <= membership.voters.count else {
            throw RaftError(
                .changeRejected,
                "the state of node \(kept) is not kept, because it cannot be compared with those of "
                    + "\(Self.names(unknown)), which could outvote it: raftctl verify shows why")
        }
        return true
    }

    private func outcome(for node: NodeID, in view: ClusterView) -> Outcome {
        let pair = [kept, node]
        let reports = view.reports.filter { pair.contains($0.status.node) }
        guard reports.count == 2 else { return pair.contains { view.own.lost[$0] != nil } ? .incomparable : .late }
        // A member drops a digest that still waits for its turn when a later comparison begins.
        let entry = view.own.digests.map(\.index).first { index in
            index > start && !reports.contains { $0.digest(at: index) == .replaced }
        }
        guard let index = entry else { return .late }
        let digests = reports.map { $0.digest(at: index) }
        guard digests.allSatisfy({ $0.hash != nil || $0.isPending }) else { return .incomparable }
        guard !digests.contains(where: \.isPending) else {
            let isComputing = reports.contains { $0.digests.contains { $0.index == index && $0.digest.isPending } }
            return isComputing ? .computing : .late
        }
        guard digests[0] != digests[1] else { return .harmless }
        let audit = view.own.status.membership.audit
        let exclusions = audit.excludedDigests(at: index, of: reports.map { ($0.status, $0.digests) }).values
        if exclusions.contains(.irreproducible) { return .harmless }
        // A difference counts until a retest has excused it, which the leader begins by itself.
        return exclusions.allSatisfy { $0 == .untested } ? .different : .incomparable
    }

    private static func names(_ nodes: [NodeID]) -> String {
        (nodes.count == 1 ? "node " : "nodes ") + nodes.map(\.description).joined(separator: ", ")
    }
}
