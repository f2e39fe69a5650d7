package import RaftMembership

/// A consistent sample of a node's health, from which its readiness and its report to other members are derived.
package struct NodeVitals: Sendable {
    /// The metrics, without those of the state machine.
    package let metrics: RaftMetrics
    /// Whether the oldest pending write takes too long (rule D5).
    package let isDiskStalled: Bool
    /// Whether the log or the state is known to be corrupt, and has not been repaired yet (rules D3, C18).
    package let isCorrupt: Bool
    /// Whether that concerns the state.
    package let isStateCorrupt: Bool
    /// The leader's snapshot that this node receives or installs.
    package let snapshot: RaftStatus.Transfer?
    /// The last finding for which a leader's snapshot had to wait until the state was set aside (rule H10).
    package let snapshotDeferredFor: LogIndex?
    /// The reason why this node's last snapshot has failed; nil if it has not.
    package let snapshotFailure: String?
    /// The last entry of the log, by which voters compare candidates (§5.4.1).
    package let lastEntry: LogID
    /// The nodes to which there is a connection.
    package let connected: Set<NodeID>
    /// The time since the last message from each other member.
    package let silences: [(id: NodeID, time: Duration)]
    /// The members that run, but that this node rejects as rolled back, and those that reject this node (rule M10).
    package let rejections: (of: [NodeID], by: [NodeID])
    /// The voters with which this node exchanges no votes, because it remembers later runs of them (rule M10).
    package let withholdsVotesFrom: [NodeID]

    init(_ metrics: RaftMetrics, _ engine: RaftEngine, on host: NodeHost, at now: Instant) {
        self.metrics = metrics
        isDiskStalled = engine.isDiskStalled()
        isStateCorrupt = engine.isStateCorrupt || engine.halt?.cause == .corruption
        isCorrupt = engine.log.corruption != nil || isStateCorrupt
        let installing = engine.snapshots.installing?.snapshot
        snapshot = (installing ?? engine.snapshots.receiving?.snapshot).map {
            let written = installing?.size ?? engine.snapshots.receiving?.written ?? 0
            return RaftStatus.Transfer(index: $0.last.index, bytes: $0.size, acknowledgedBytes: written)
        }
        snapshotDeferredFor = engine.snapshots.deferredFor
        snapshotFailure = engine.snapshots.failure
        lastEntry = engine.log.last
        connected = host.addresses.connected
        rejections = host.recentRejections(engine, at: now)
        withholdsVotesFrom = engine.membership.members.map(\.member)
            .filter { engine.membership.isVoter($0) && engine.withholdsVotes(from: $0) }.map(\.id)
        silences = engine.membership.members.map(\.member.id).filter { $0 != host.node }.map {
            ($0, .nanoseconds(host.directory.silence(of: $0, at: now)))
        }
    }
}
