package import RaftCore
import RaftMembership

/// A sample of a node's vitals, digests and refusals.
package struct NodeSample: Sendable {
    package let vitals: NodeVitals
    /// The entry that the state machine applies, or must apply next; nil while it restores a snapshot.
    let currentEntry: LogIndex?
    let digests: [IndexedDigest]
    let refusals: RefusedEntries
    let refusalDivergence: RefusalDivergence?
    let completedBackups: UInt64

    /// Creates a sample from the vitals. The rest is read afterwards, so it covers all entries that they show as
    /// applied.
    init(_ vitals: NodeVitals, of raft: Raft<some StateMachine>) {
        let applied = vitals.metrics.status.appliedIndex
        self.vitals = vitals
        currentEntry = raft.crashes.currentEntry(after: applied)
        digests = raft.digests
        refusals = raft.refusals.latest(through: applied)
        refusalDivergence = raft.refusals.difference
        completedBackups = raft.completedBackups
    }
}

extension MemberReport {
    /// - Parameter silenceLimit: The silence after which a connected member counts as lost.
    init(_ sample: NodeSample, state: MemberState, silenceLimit: Duration) {
        let vitals = sample.vitals
        let metrics = vitals.metrics
        self.init(metrics.status, state: state)
        currentEntry = state == .lagging ? sample.currentEntry : nil
        isDiskStalled = vitals.isDiskStalled
        isCorrupt = vitals.isCorrupt
        isStateCorrupt = vitals.isStateCorrupt
        refusalDivergence = sample.refusalDivergence
        digests = sample.digests
        for (id, time) in vitals.silences where !vitals.connected.contains(id) || time > silenceLimit {
            lost[id] = time
        }
        rejects = vitals.rejections.of.isEmpty ? nil : vitals.rejections.of
        rejectedBy = vitals.rejections.by.isEmpty ? nil : vitals.rejections.by
        lastEntry = vitals.lastEntry
        withholdsVotesFrom = vitals.withholdsVotesFrom.isEmpty ? nil : vitals.withholdsVotesFrom
        snapshot = state == .snapshot ? vitals.snapshot : nil
        // A read that is relayed to the leader counts as failed here.
        let counts = metrics.reads
        let asked = counts.linearizable &+ counts.lease &+ counts.follower &+ counts.bounded &+ counts.stale
        reads = asked - min(asked, counts.failed)
        installedSnapshots = metrics.snapshots.installed
        commitTimes = metrics.status.role == .leader ? metrics.proposeToCommit.counts : []
    }

    /// The report without its large parts. The others need only the leader's configuration and assessment.
    var forPeers: MemberReport {
        var report = self
        if status.role != .leader {
            report.status.membership = Membership()
            report.status.assessment = Assessment()
        }
        report.status.halt?.reason = status.halt?.reason.truncated ?? ""
        return report
    }
}

extension String {
    /// The first 1,000 bytes, so that a report stays small.
    var truncated: String { String(decoding: utf8.prefix(1000), as: UTF8.self) }
}
