import RaftCore
import RaftMembership

/// A leader's steps towards skipping an entry: the request, the promises of the members, and the decision (rule C22).
///
/// They depend only on the configuration and the members' statuses, so any leader continues the work of another.
struct SkipPolicy: Sendable {
    enum Step: Hashable, Sendable {
        /// Record these skips, which have the request.
        case request(EntrySkips)
        /// Wait for the promises of these members.
        case wait(for: [NodeID])
        /// Record these skips, which have the decision.
        case decide(EntrySkips)
        /// The decision is in the leader's log.
        case done
        /// The entry must not be skipped, for this reason.
        case reject(String)
    }

    private let index: LogIndex
    private let acceptsLoss: Bool

    /// - Parameter acceptsLoss: Whether to skip the entry although it may have been acknowledged.
    init(for index: LogIndex, acceptsLoss: Bool) {
        self.index = index
        self.acceptsLoss = acceptsLoss
    }

    /// Returns the next step.
    /// - Parameter isOverdue: Whether the members have had enough time for their promises.
    func step(on leader: RaftStatus, others: [RaftStatus], isOverdue: Bool) -> Step {
        var skips = leader.membership.audit.skips
        guard !skips.decided.contains(index) else { return .done }
        let all = leader.membership.members.map(\.member)
        let members = ([leader] + others).filter { all.contains($0.member) && $0.cluster == leader.cluster }
        if let member = members.first(where: hasApplied) {
            return .reject("node \(member.node) has applied it: if others have halted there, repair or replace them")
        }
        guard let request = skips.request else {
            guard members.contains(where: isBlocked) else {
                return .reject("no state machine has halted before it: see raftctl status")
            }
            guard skips.decided.count < EntrySkips.maximumCount else {
                return .reject("the cluster has reached its limit of \(EntrySkips.maximumCount) skips: fix the program")
            }
            skips.request = EntrySkips.Request(for: index, madeAt: leader.lastIndex)
            return .request(skips)
        }
        guard request.index == index else {
            return .reject("the skip of entry \(request.index) is undecided: complete or cancel that first")
        }

        // The request in a member's own log is its promise, so it must be durable there.
        let promised = members.filter {
            $0.skipAnswer?.request == request && $0.flushedIndex >= $0.membershipID.index
        }
        if !acceptsLoss, let member = promised.first(where: { $0.skipAnswer?.wasApplied == true }) {
            return .reject(
                "node \(member.node) had applied it before a restart: start the release that did so, or use "
                    + "--accept-loss to discard a write that may have been acknowledged")
        }
        let missing = all.map(\.id).filter { id in !promised.contains { $0.node == id } }
        guard missing.isEmpty || isOverdue else { return .wait(for: missing) }
        guard !promised.isEmpty else { return .reject("no member has promised not to run it: see raftctl status") }
        if !acceptsLoss, let node = missing.first {
            return .reject(
                "node \(node) does not answer, and may have applied and acknowledged it: start that node, or use "
                    + "--accept-loss to discard such a write")
        }
        skips.request = nil
        skips.decided.append(index)
        return .decide(skips)
    }

    private func hasApplied(_ member: RaftStatus) -> Bool {
        // A snapshot may not be restored yet, and an on-disk state may be ahead of the applied index (rule C5).
        if max(member.appliedIndex, member.snapshotIndex) >= index { return true }
        return member.skipAnswer?.request.index == index && member.skipAnswer?.isApplied == true
    }

    private func isBlocked(_ member: RaftStatus) -> Bool {
        guard let halt = member.halt else { return false }
        // A full disk halts a state machine before the whole batch.
        return halt.index == index || halt.cause == .diskFull && halt.index < index
    }
}
