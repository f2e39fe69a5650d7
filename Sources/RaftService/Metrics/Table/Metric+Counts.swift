// Counters since the start of the node.
extension Metric {
    static let proposalsAccepted = Metric(
        "raft_proposals_accepted_total", .counter, in: "proposals",
        meaning: "Proposals that were appended to the log, or forwarded to the leader")
    static let proposalsRejected = Metric(
        "raft_proposals_rejected_total", .counter, in: "proposals",
        meaning: "Proposals that were rejected before they were appended")
    static let proposalsUnknown = Metric(
        "raft_proposals_unknown_total", .counter, in: "proposals",
        meaning: "Proposals with an unknown outcome, which may or may not be applied")
    static let reads = Metric(
        "raft_reads_total", .counter, in: "reads", labels: ["guarantee"], meaning: "Reads, by guarantee")
    static let readsFailed = Metric(
        "raft_reads_failed_total", .counter, in: "reads", meaning: "Reads that were rejected or could not be confirmed")
    static let entriesCommitted = Metric(
        "raft_entries_committed_total", .counter, in: "entries",
        meaning: "Committed entries, without those in installed snapshots")
    static let entriesApplied = Metric(
        "raft_entries_applied_total", .counter, in: "entries",
        meaning: "Entries that the state machine has applied or skipped")
    static let preVotes = Metric(
        "raft_pre_votes_total", .counter, in: "campaigns", meaning: "Pre-vote rounds, which do not raise the term")
    static let electionsStarted = Metric(
        "raft_elections_started_total", .counter, in: "elections",
        meaning: "Elections in which the node was a candidate")
    static let electionsWon = Metric(
        "raft_elections_won_total", .counter, in: "elections", meaning: "Elections that the node has won")
    static let leaderChanges = Metric(
        "raft_leader_changes_total", .counter, in: "changes", meaning: "Leader changes that the node has seen")
    static let snapshotsTaken = Metric(
        "raft_snapshots_taken_total", .counter, in: "snapshots",
        meaning: "Snapshots that the node has taken of its state machine")
    static let snapshotsFailed = Metric(
        "raft_snapshots_failed_total", .counter, in: "snapshots",
        meaning: "Snapshots that could not be taken or received")
    static let snapshotsInstalled = Metric(
        "raft_snapshots_installed_total", .counter, in: "snapshots",
        meaning: "Snapshots that the node has installed from a leader")
    static let snapshotsDelivered = Metric(
        "raft_snapshots_delivered_total", .counter, in: "snapshots",
        meaning: "Snapshots that peers have installed from this leader")
    static let snapshotSent = Metric(
        "raft_snapshot_sent_bytes_total", .counter, in: "bytes",
        meaning: "Snapshot bytes sent, including retransmissions")
    static let snapshotReceived = Metric(
        "raft_snapshot_received_bytes_total", .counter, in: "bytes",
        meaning: "Snapshot bytes received, including retransmissions")
    static let inboxDropped = Metric(
        "raft_inbox_dropped_messages_total", .counter, in: "messages",
        meaning: "Messages from peers that were dropped because the inbox was full")

    // Transport

    static let transportSent = Metric(
        "raft_transport_sent_messages_total", .counter, in: "messages", from: .transport,
        meaning: "Messages written to sockets")
    static let transportReceived = Metric(
        "raft_transport_received_messages_total", .counter, in: "messages", from: .transport,
        meaning: "Messages received from peers")
    static let transportDropped = Metric(
        "raft_transport_dropped_messages_total", .counter, in: "messages", from: .transport,
        meaning: "Messages that could not be sent, because there was no connection or the queue was full")
    static let transportWrites = Metric(
        "raft_transport_writes_total", .counter, in: "writes", from: .transport, meaning: "Writes to sockets")
    static let transportSentBytes = Metric(
        "raft_transport_sent_bytes_total", .counter, in: "bytes", from: .transport, meaning: "Bytes written to sockets")
    static let transportReceivedBytes = Metric(
        "raft_transport_received_bytes_total", .counter, in: "bytes", from: .transport,
        meaning: "Bytes read from sockets")
    static let transportConnections = Metric(
        "raft_transport_connections", .gauge, in: "connections", from: .transport,
        meaning: "Open connections with peers")
}
