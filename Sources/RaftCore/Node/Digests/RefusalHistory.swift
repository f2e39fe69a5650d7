import DequeModule
package import RaftMembership
import RaftTracing
import Synchronization

/// The entries whose commands a state machine has refused, within a range of the log.
package struct RefusedEntries: Hashable, Codable, Sendable {
    /// The entry before the range.
    package var after = LogIndex.zero
    /// The last entry of the range. The range is empty unless this is later than `after`.
    package var through = LogIndex.zero
    package var indexes: [LogIndex] = []

    package init() {}
}

/// An entry whose command one member has refused, and another one has applied.
package struct RefusalDivergence: Hashable, Codable, Sendable {
    package let index: LogIndex
    package let refusedBy: NodeID
    package let appliedBy: NodeID

    package init(index: LogIndex, refusedBy: NodeID, appliedBy: NodeID) {
        self.index = index
        self.refusedBy = refusedBy
        self.appliedBy = appliedBy
    }
}

/// The latest entries that this node's state machine has refused, which members compare (rule C7). Thread-safe.
///
/// Only refusals are recorded, so a command that succeeds costs nothing.
package final class RefusalHistory: Sendable {
    /// The number of refusals that are kept.
    package static let capacity = 256

    private struct State {
        /// The entry after which `indexes` has every refusal.
        var after = LogIndex.zero
        var indexes: Deque<LogIndex> = []
        var difference: RefusalDivergence?
    }

    private let state = Mutex(State())
    private let tracer: RaftTracer

    init(tracer: RaftTracer = .silent) { self.tracer = tracer }

    /// Records a refusal. Call this before the entry is reported as applied.
    func record(_ index: LogIndex) {
        state.withLock { state in
            guard index > state.after else { return }
            if state.indexes.count == Self.capacity { state.after = state.indexes.removeFirst() }
            state.indexes.append(index)
        }
    }

    /// Leaves the entries up to `index` out of comparisons, for example because a snapshot has replaced them.
    func forget(through index: LogIndex) {
        state.withLock { state in
            state.after = max(state.after, index)
            while let first = state.indexes.first, first <= index { state.indexes.removeFirst() }
        }
    }

    /// Clears the alarm for entries up to `index`, because this node's state there is that of the majority.
    package func confirm(through index: LogIndex) {
        forget(through: index)
        state.withLock { if $0.difference?.index ?? .zero <= index { $0.difference = nil } }
    }

    /// The first difference that was found. It stays when the members no longer remember that entry.
    package var difference: RefusalDivergence? { state.withLock { $0.difference } }

    /// Returns the latest refusals of a state machine that has applied the entries up to `applied`.
    package func latest(through applied: LogIndex) -> RefusedEntries {
        state.withLock { state in
            var latest = RefusedEntries()
            latest.after = state.after
            latest.through = applied
            latest.indexes = state.indexes.filter { $0 <= applied }
            return latest
        }
    }

    /// Looks for a difference among the entries that both nodes cover.
    /// - Parameter own: The status of this node.
    package func compare(_ own: RaftStatus, with theirs: RefusedEntries, of peer: NodeID) {
        let found: RefusalDivergence? = state.withLock { state in
            let after = max(state.after, theirs.after)
            let through = min(own.appliedIndex, theirs.through)
            guard state.difference == nil,
                let index = Set(state.indexes).symmetricDifference(theirs.indexes)
                    .filter({ $0 > after && $0 <= through }).min()
            else { return nil }
            let isOwn = state.indexes.contains(index)
            state.difference = RefusalDivergence(
                index: index, refusedBy: isOwn ? own.node : peer, appliedBy: isOwn ? peer : own.node)
            return state.difference
        }
        guard let found else { return }
        tracer.critical(
            .stateDiverged,
            "node \(found.refusedBy) has refused the command of entry \(found.index), and node \(found.appliedBy) has "
                + "applied it: run raftctl verify",
            fields: [.index(found.index.rawValue)])
    }
}
