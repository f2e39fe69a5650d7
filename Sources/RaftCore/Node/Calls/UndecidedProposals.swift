import RaftMembership

/// The proposals that this node appended as a leader, and that were not committed when its leadership ended (rule W2).
///
/// Only committed entries determine their outcome. A truncation does not: another node may have the entry, become
/// leader, and commit it (§5.4.2, figure 8).
struct UndecidedProposals {
    struct Decision {
        /// The proposals whose own entries are committed.
        var committed: [Waiter] = []
        /// The proposals that can never be committed, in the order of their arrival.
        var lost: [Proposal] = []
        /// Lost proposals that must not be forwarded, because the outcome of an earlier one of their batch is unknown.
        /// Only the first commands of a batch may be applied.
        var behindGap: [Proposal] = []
        /// The proposals at indexes that a snapshot from the leader covers. Their outcome is unknown.
        var covered: [Proposal] = []
    }

    /// In the order of arrival, each with the end of its leadership.
    private var list: [(waiter: Waiter, since: Instant)] = []
    /// The batches of which a proposal was covered.
    private var brokenBatches: [ProposalGroup] = []
    /// The time of the next call of `removeOverdue`; `distantFuture` if no proposal waits.
    private(set) var nextCheck = Instant.distantFuture

    var count: Int { list.count }
    var isEmpty: Bool { list.isEmpty }

    mutating func add(_ waiters: [Waiter], _ options: EngineOptions, at now: Instant) {
        list += waiters.map { ($0, now) }
        if !list.isEmpty { nextCheck = min(nextCheck, now + options.electionTimeout.upperBound) }
    }

    /// Removes the proposals that the committed entries up to `index` decide.
    /// - Parameter seen: The last entry that earlier calls have compared with the proposals.
    mutating func decide(through index: LogIndex, after seen: LogIndex, in log: EngineLog) -> Decision {
        var decision = Decision()
        let lastTerm = log.terms.term(at: index) ?? .zero
        var brokenBatches = brokenBatches
        list.removeAll { waiter, _ in
            let id = waiter.id
            if id.index > seen, id.index <= log.base.index {
                decision.covered.append(waiter.proposal)
                if let batch = waiter.proposal.batch, brokenBatches.last !== batch { brokenBatches.append(batch) }
            } else if id.index > seen, id.index <= index, log.terms.term(at: id.index) == id.term {
                decision.committed.append(waiter)
            } else if lastTerm > id.term {
                // Terms never fall within a log, so no entry of the earlier term can follow.
                let isBehindGap = brokenBatches.contains { $0 === waiter.proposal.batch }
                if isBehindGap {
                    decision.behindGap.append(waiter.proposal)
                } else {
                    decision.lost.append(waiter.proposal)
                }
            } else {
                return false
            }
            return true
        }
        if list.isEmpty { self = Self() } else { self.brokenBatches = brokenBatches }
        return decision
    }

    /// Removes the proposals that have waited too long.
    ///
    /// A local caller waits as long as for a forwarded command, if this node can apply it. A remote client waits only
    /// for one election, because it can retry its command on another node (rule W4).
    mutating func removeOverdue(_ engine: RaftEngine, at now: Instant) -> [Proposal] {
        let timeout = engine.options.electionTimeout.upperBound
        let mayApply = engine.eligibility.acceptsCommands && !engine.isRemoved
        var overdue: [Proposal] = []
        list.removeAll { waiter, since in
            let limit = mayApply && !waiter.proposal.isRemote ? engine.options.longestWait : 4 * timeout
            if now - since >= limit { overdue.append(waiter.proposal) }
            return now - since >= limit
        }
        if list.isEmpty { self = Self() } else { nextCheck = now + timeout }
        return overdue
    }

    mutating func removeAll() -> [Proposal] {
        defer { self = Self() }
        return list.map(\.waiter.proposal)
    }
}

extension EngineOptions {
    /// The time for which a caller waits for another leader, in nanoseconds: long enough for several elections.
    var longestWait: UInt64 { 30 * electionTimeout.upperBound }
}
