// The present state of a node.
extension Metric {
    static let info = Metric(
        "raft_info", .gauge, labels: ["cluster", "cluster_id", "node", "incarnation"],
        meaning: "Always 1; the labels identify the node")
    static let uptime = Metric(
        "raft_uptime_seconds", .gauge, in: "seconds", meaning: "Time since the start of the node, by its own clock")
    static let role = Metric(
        "raft_role", .gauge, labels: ["role"], meaning: "1 for the current role of the node, 0 for all others")
    static let serves = Metric(
        "raft_serves", .gauge,
        meaning: "1 if the node has recently proven that it can answer reads, and has a link for its commands")
    static let writable = Metric(
        "raft_writable", .gauge, meaning: "1 if the node has recent proof that the cluster accepts writes")
    static let canLose = Metric(
        "raft_can_lose", .gauge, in: "members",
        meaning: "Members that may fail at once while writes continue; 0 unless the cluster is writable")
    static let term = Metric("raft_term", .gauge, meaning: "The latest term that the node has seen")
    static let leader = Metric("raft_leader_id", .gauge, meaning: "The id of the leader, 0 if none is known")
    static let commitIndex = Metric("raft_commit_index", .gauge, meaning: "The highest log index known to be committed")
    static let appliedIndex = Metric(
        "raft_applied_index", .gauge, meaning: "The highest log index that the state machine has applied")
    static let flushedIndex = Metric(
        "raft_flushed_index", .gauge, meaning: "The highest log index that is durable on this node")
    static let lastIndex = Metric("raft_last_index", .gauge, meaning: "The last log index")
    static let snapshotIndex = Metric(
        "raft_snapshot_index", .gauge, meaning: "The last log index in the newest snapshot, 0 without a snapshot")
    static let purgedIndex = Metric(
        "raft_purged_index", .gauge, meaning: "The last log index that was removed from the log")
    static let members = Metric(
        "raft_members", .gauge, in: "members", labels: ["kind"],
        meaning: "Members in the current configuration: voters and learners")
    static let membershipCommitted = Metric(
        "raft_membership_committed", .gauge, meaning: "1 if the current configuration is known to be committed")
    static let lease = Metric(
        "raft_lease_seconds", .gauge, in: "seconds",
        meaning: "Remaining time of the leader's lease; 0 without a lease, +Inf for a lease that never expires")
    static let diskFull = Metric("raft_disk_full", .gauge, meaning: "1 if the disk of the node is full")
    static let diskLow = Metric(
        "raft_disk_low", .gauge, meaning: "1 if the node's state on disk has less free disk space than its reserve")
    static let namesakes = Metric(
        "raft_namesakes", .gauge,
        meaning: "Nodes that have the name of this cluster and another identity: a split brain, or a second restore")
    static let haltedBefore = Metric(
        "raft_halted_before_index", .gauge,
        meaning: "The index of the entry that halted the state machine; 0 while it runs")
    static let stateDiverged = Metric(
        "raft_state_diverged", .gauge,
        meaning: "1 if the node is quarantined, if states diverge without a majority, or if refusals diverge")
    static let failed = Metric("raft_failed", .gauge, meaning: "1 if the node stopped after an error")

    // Queues

    static let pendingProposals = Metric(
        "raft_pending_proposals", .gauge, in: "proposals", meaning: "Proposals without an outcome yet")
    static let uncommitted = Metric(
        "raft_uncommitted_bytes", .gauge, in: "bytes",
        meaning: "Size of the entries that a leader has appended, but not yet committed")
    static let queueDepth = Metric(
        "raft_queue_depth", .gauge, labels: ["queue"],
        meaning: "Length of a queue: incoming messages and calls (inbox), unconfirmed reads, disk writes, jobs of "
            + "the state machine, and waiters for the write lock")
    static let writeLockHeld = Metric(
        "raft_write_lock_held_seconds", .gauge, in: "seconds",
        meaning: "Time for which the holder of this leader's write lock has blocked commands; 0 while it is free")
    static let openSessions = Metric("raft_client_sessions", .gauge, in: "sessions", meaning: "Open client sessions")
    static let idempotencyKeys = Metric(
        "raft_idempotency_keys_bytes", .gauge, in: "bytes",
        meaning: "Memory of the unexpired idempotency keys, as their limit counts it")
    static let idempotencyKeyLimit = Metric(
        "raft_idempotency_keys_limit_bytes", .gauge, in: "bytes",
        meaning: "Memory of idempotency keys at which writes with a new key fail; the value of the leader applies")
    static let openStreams = Metric(
        "raft_streams", .gauge, in: "streams", meaning: "Streams that are open on this node, such as watches")

    // Peers, only on a leader

    static let peerMatchIndex = Metric(
        "raft_peer_match_index", .gauge, labels: ["peer"],
        meaning: "The highest log index known to be durable on the peer")
    static let peerLag = Metric(
        "raft_peer_lag_entries", .gauge, in: "entries", labels: ["peer"], meaning: "Log entries that the peer lacks")
    static let peerInflight = Metric(
        "raft_peer_inflight_entries", .gauge, in: "entries", labels: ["peer"],
        meaning: "Entries that were sent, but not yet acknowledged")
    static let peerState = Metric(
        "raft_peer_state", .gauge, labels: ["peer", "state"],
        meaning: "1 for the current replication state of the peer, 0 for all others")
    static let peerLastContact = Metric(
        "raft_peer_last_contact_seconds", .gauge, in: "seconds", labels: ["peer"],
        meaning: "Time since the last message from the peer; missing if there was none")
    static let peerSnapshot = Metric(
        "raft_peer_snapshot_bytes", .gauge, in: "bytes", labels: ["peer"],
        meaning: "Size of the snapshot that is being sent to the peer")
    static let peerSnapshotAcknowledged = Metric(
        "raft_peer_snapshot_acknowledged_bytes", .gauge, in: "bytes", labels: ["peer"],
        meaning: "Size of the snapshot parts that the peer has acknowledged")
}
