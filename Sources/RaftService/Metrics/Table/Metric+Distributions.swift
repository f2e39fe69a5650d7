// Histograms of durations and sizes.
extension Metric {
    static let proposeToCommit = Metric(
        "raft_propose_to_commit_seconds", .histogram, in: "seconds",
        meaning: "Latency from append to commit on the leader, including forwarded proposals")
    static let commitToApply = Metric(
        "raft_commit_to_apply_seconds", .histogram, in: "seconds",
        meaning: "Latency from commit until the state machine has applied the entry")
    static let readConfirmation = Metric(
        "raft_read_confirmation_seconds", .histogram, in: "seconds",
        meaning: "Time until each read was confirmed; stale reads need no confirmation")
    static let storageCommit = Metric(
        "raft_storage_commit_seconds", .histogram, in: "seconds",
        meaning: "Time until each storage transaction was durable; missing for storage that commits immediately")
    static let batchEntries = Metric(
        "raft_batch_entries", .histogram, in: "entries", meaning: "Number of entries in each written batch")
    static let batchBytes = Metric(
        "raft_batch_bytes", .histogram, in: "bytes", meaning: "Size of each written batch in the log")
    static let peerRoundTrip = Metric(
        "raft_peer_round_trip_seconds", .histogram, in: "seconds", labels: ["peer"],
        meaning: "Round-trip time of the leader's heartbeats to the peer")
}
