/// Limits for how often each kind of fault or request may happen on one path. When a limit is reached, the path
/// continues without that kind. So every explored path is possible, but paths that would need more are not explored.
package struct ModelBudget: Hashable, Sendable {
    /// Election timeouts, at any node. Each starts a campaign, which enters one new term at most.
    package var terms: UInt8
    /// Proposed commands.
    package var entries: UInt8
    /// Messages lost because their link was full. The loss of any other message needs no budget: it is simply never
    /// delivered.
    package var losses: UInt8
    /// Messages that are delivered and kept, to be delivered again.
    package var duplicates: UInt8
    /// Crashes, each followed by a restart. The writes in progress are lost from some point on.
    package var crashes: UInt8
    /// Rounds of heartbeats that the network delivers. Further rounds are lost.
    package var heartbeats: UInt8
    /// Linearizable reads requested from a leader, or with `ModelOptions.readsAtFollowers` from a follower.
    package var reads: UInt8
    /// Crashes in which a disk loses its last entry. Properties that no rule can guarantee after that are not checked
    /// any more.
    package var amnesias: UInt8
    /// Unusual messages: from a newer release, from an earlier incarnation of their sender, or from a leader that
    /// sends requests in another way.
    package var unusualMessages: UInt8
    /// Membership changes requested from a leader. The root lists the possible ones.
    package var changes: UInt8
    /// Handovers requested from a leader.
    package var transfers: UInt8
    /// Snapshots requested from any node, which then compacts its log.
    package var snapshots: UInt8

    package init(
        terms: UInt8 = 2, entries: UInt8 = 0, losses: UInt8 = 0, duplicates: UInt8 = 0, crashes: UInt8 = 0,
        heartbeats: UInt8 = 0, reads: UInt8 = 0, amnesias: UInt8 = 0, unusualMessages: UInt8 = 0,
        changes: UInt8 = 0, transfers: UInt8 = 0, snapshots: UInt8 = 0
    ) {
        self.terms = terms
        self.entries = entries
        self.losses = losses
        self.duplicates = duplicates
        self.crashes = crashes
        self.heartbeats = heartbeats
        self.reads = reads
        self.amnesias = amnesias
        self.unusualMessages = unusualMessages
        self.changes = changes
        self.transfers = transfers
        self.snapshots = snapshots
    }

    /// The highest value of each limit.
    package static let limit: UInt8 = 31

    @inline(__always)
    package var all: [UInt8] {
        [
            terms, entries, losses, duplicates, crashes, heartbeats, reads, amnesias, unusualMessages, changes,
            transfers, snapshots,
        ]
    }

    var packed: UInt64 { all.reduce(0) { $0 << 5 | UInt64(min($1, Self.limit)) } }

    init(packed: UInt64) {
        func field(_ position: UInt64) -> UInt8 { UInt8(truncatingIfNeeded: packed >> (5 * position)) & Self.limit }
        self.init(
            terms: field(11), entries: field(10), losses: field(9), duplicates: field(8), crashes: field(7),
            heartbeats: field(6), reads: field(5), amnesias: field(4), unusualMessages: field(3), changes: field(2),
            transfers: field(1), snapshots: field(0))
    }
}

extension ModelBudget: CustomStringConvertible {
    package var description: String {
        "terms \(terms), entries \(entries), losses \(losses), duplicates \(duplicates), crashes \(crashes), "
            + "heartbeats \(heartbeats), reads \(reads), amnesias \(amnesias), unusual messages \(unusualMessages), "
            + "changes \(changes), transfers \(transfers), snapshots \(snapshots)"
    }
}
