public import RaftMembership

/// The metrics of a node since startup, and its status at the same moment (rule W5).
///
/// Counters are monotonic, and reset when the node restarts. `RaftService` publishes all of them. Histograms of
/// durations are in nanoseconds.
public struct RaftMetrics: Hashable, Sendable {
    /// The status of the node when the metrics were read.
    public var status: RaftStatus
    /// The time since the node's start, by its own clock.
    public var uptime: Duration
    public var proposals = Proposals()
    public var reads = Reads()
    public var elections = Elections()
    public var snapshots = Snapshots()
    /// Entries that became known to be committed and were passed to the state machine. Those of an installed snapshot
    /// do not count.
    public var entriesCommitted: UInt64 = 0
    /// Entries that the state machine has applied, or that carried no command.
    public var entriesApplied: UInt64 = 0
    /// The streams that are open on this node, of its own program and of clients.
    public var openStreams = 0
    /// The memory of the unexpired idempotency keys, as their limit counts it (rule W12).
    public var idempotencyKeyBytes = 0
    /// This node's ``RaftOptions/idempotencyKeyBytes``, which applies while it leads.
    public var idempotencyKeyLimit = 0
    /// Whether the last `raftctl verify` found that this node's state has diverged from the majority's, or found
    /// different states and no majority (rule C16). Also true if this node and another one have not refused the same
    /// commands.
    public var stateDiverged = false
    /// Messages of peers that were dropped because the node's inbox was full (rule N2).
    public var inboxDropped: UInt64 = 0
    /// For each proposal, the time from its append until it was known to be committed.
    public var proposeToCommit: RaftHistogram
    /// For each entry, the time from its commitment until the state machine had applied it.
    public var commitToApply: RaftHistogram
    /// For each read, the time from its call until it was confirmed.
    public var readConfirmation: RaftHistogram
    /// For each transaction of the storage, the time until it was durable. Empty where storage commits at once.
    public var storageCommit: RaftHistogram
    /// The number of entries in each written batch.
    public var batchEntries: RaftHistogram
    /// The size of each written batch in bytes, as encoded in the log.
    public var batchBytes: RaftHistogram
    /// The round trips of this leader's heartbeats, by peer. They are kept when it becomes a follower.
    public var roundTrips: [RoundTrips]
    /// The traffic of the transport; nil if the transport does not count it.
    public var transport: TransportStatistics?
    /// The state machine's own metrics, read just after the rest. Empty after the node has stopped, and while the
    /// state machine has halted, is being restored, or is busy for more than a second.
    public var stateMachine: [StateMachineMetric] = []

    /// The outcomes of proposals.
    public struct Proposals: Hashable, Sendable {
        /// Proposals that were appended to the log, or forwarded to the leader. Some of them may still have an unknown
        /// outcome.
        public var accepted: UInt64 = 0
        /// Proposals that were never appended.
        public var rejected: UInt64 = 0
        /// Proposals whose outcome is unknown (rule W1).
        public var unknown: UInt64 = 0
    }

    /// The number of reads by their `ReadGuarantee`, whatever their outcome.
    public struct Reads: Hashable, Sendable {
        public var linearizable: UInt64 = 0
        public var lease: UInt64 = 0
        public var follower: UInt64 = 0
        /// Reads with bounded staleness.
        public var bounded: UInt64 = 0
        public var stale: UInt64 = 0
        /// Reads of all kinds that were rejected or not confirmed.
        public var failed: UInt64 = 0
    }

    /// The election counters of a node.
    public struct Elections: Hashable, Sendable {
        /// Pre-votes, which change no term (D§9.6).
        public var preVotes: UInt64 = 0
        /// Terms in which this node was a candidate (§5.2).
        public var started: UInt64 = 0
        /// Terms in which this node was the leader.
        public var won: UInt64 = 0
        /// The number of times the node learned of a new leader, itself included.
        public var leaderChanges: UInt64 = 0
    }

    /// The number of snapshots, by outcome.
    public struct Snapshots: Hashable, Sendable {
        public var taken: UInt64 = 0
        /// Snapshots that could not be taken or received.
        public var failed: UInt64 = 0
        /// Snapshots of a leader that the state machine was restored from.
        public var installed: UInt64 = 0
        /// Snapshots of this leader that a peer has installed.
        public var delivered: UInt64 = 0
        /// Bytes sent, including retransmissions.
        public var sentBytes: UInt64 = 0
        public var receivedBytes: UInt64 = 0
    }

    /// The round-trip times of heartbeats to one peer.
    public struct RoundTrips: Hashable, Sendable {
        public var peer: NodeID
        public var nanoseconds: RaftHistogram
    }
}
