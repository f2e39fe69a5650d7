/// The settings of a node. The defaults suit a local network and disks that sync within some milliseconds. Sizes are in
/// bytes.
public struct RaftOptions: Hashable, Sendable {
    /// The addresses where this node's clients reach it. Peers get them, so that every node can name the leader's.
    public var clientAddresses: [String] = []

    /// Whether the cluster keeps its versions after an upgrade, until `MembershipChange.raiseVersion` (rule C10).
    ///
    /// Until then all nodes can go back to the former release. The leader's value applies, so set it on all nodes.
    public var holdsVersion = false

    /// Whether a new program must replay the log to the state that the previous one had, or else halt (rule C20).
    ///
    /// For that, a state in memory is written to a checkpoint at each clean shutdown. Turn it off for one start to
    /// accept a difference. Members whose snapshots are at different entries then diverge.
    public var verifiesReplay = true

    /// The time after its start for which a node listens for survivors of its cluster before it helps to bootstrap one
    /// (rule M9).
    ///
    /// Nil for twice the transport's longest pause between connection attempts: 2 s over sockets. Use zero only in
    /// tests, because a founder with a replaced disk could then cause a split brain.
    public var bootstrapDelay: Duration?

    // MARK: Elections

    /// The time between two heartbeats of a leader (§5.2).
    public var heartbeatInterval: Duration = .milliseconds(50)
    /// The range from which each election timeout is drawn (§5.2, rule V11).
    ///
    /// Its lower bound is also how long a follower that heard from a leader refuses votes (rule V9).
    public var electionTimeout: ClosedRange<Duration> = .milliseconds(150) ... .milliseconds(300)
    /// The priority of this node in elections, from 0 to 10. The cluster prefers a leader with a high priority.
    ///
    /// A lower priority lengthens its election timeout, less with each timeout that passes without a leader (rule V16).
    /// It is never a reason to grant or refuse a vote. A leader hands over to a sound voter with a higher priority,
    /// unless it got its leadership from ``Raft/transferLeadership(to:)`` (rule T3).
    public var electionPriority = 10
    /// The time after which a write to disk counts as hanging (rule D5).
    ///
    /// A leader whose write hangs hands over or steps down, and answers its callers *unknown*. Where the other voters
    /// are no majority without it, it goes on, and its callers wait up to five times as long. A node does not campaign
    /// while its disk hangs. A disk counts as slow if writes take a fortieth of this time, and at least 50 ms (rule
    /// P10).
    public var diskStall: Duration = .seconds(2)
    /// The difference in pace between the clocks of two nodes that leases allow for, in per cent (rule R4).
    ///
    /// With 100 a leader has no lease, and each lease read asks a quorum. Clocks count the time of a suspend.
    public var leaseDrift = 10

    // MARK: Limits

    /// The largest command that may be proposed here. Entries of other leaders are taken whatever their size (rule N5).
    public var maximumCommandBytes = 4 << 20
    /// The most bytes of recent entries in memory.
    public var cacheBytes = 32 << 20
    /// The room that a ``StoredStateMachine`` keeps free on its disk, but at most an eighth of it; 0 for none.
    ///
    /// With less, the member is short of room. While too many are, only commands that free room are accepted (rule
    /// D15).
    public var diskReserve = 256 << 20

    // MARK: Snapshots

    /// The number of entries after which a snapshot is taken (§7); 0 for no such rule.
    ///
    /// It is taken at a multiple of this number, once enough was appended for the size of the last snapshot: half of
    /// it below 4 MiB, and otherwise one to four times as much, as far as ``snapshotBytes`` allows.
    public var snapshotEntries = 100_000
    /// The number of bytes of entries after which a snapshot is taken; 0 for no such rule.
    public var snapshotBytes = 256 << 20
    /// The time after which a snapshot is taken, at least a second; zero for no such rule.
    public var snapshotInterval: Duration = .zero
    /// The number of entries before a snapshot that stay in the log, for followers that are a little behind.
    public var snapshotRetained = 1000
    /// The most entries that a leader keeps in its log for followers that are behind (rule S5).
    ///
    /// For a follower that gets a snapshot, the limit is the free disk space instead, if the storage reports it (rule
    /// S13).
    public var snapshotPinned = 1_000_000
    /// The most bytes of entries before the newest snapshot that stay in the log for absent members (rule S5).
    ///
    /// It applies only to a ``StoredStateMachine``, and is lower on a small disk. With 0, nothing is kept for them.
    public var snapshotPinnedBytes = 2 << 30
    /// The bytes of a snapshot in one message.
    public var snapshotChunkBytes = 256 << 10
    /// The most bytes of a snapshot that go to one peer in a second; 0 for no limit.
    public var snapshotRate = 0

    /// The time between two scrubs, at least a second; zero for none (rule C19).
    ///
    /// In a scrub each member reads its whole state in the background, to find corruption and states that have
    /// diverged. The leader's value applies. It needs `RaftService` or a daemon, which compare the digests.
    public var scrubInterval: Duration = .seconds(86_400)

    // MARK: Client sessions (D§6.3). A leader's values hold for its cluster from the next session on that is opened.

    /// The time after which an unused client session expires, by the leader's clock.
    public var sessionTimeout: Duration = .seconds(3600)
    /// The most open client sessions.
    ///
    /// One more takes the place of the session that was unused for longest. It is refused as *overloaded* when even
    /// that one was used within the last sixtieth of `sessionTimeout`.
    public var maximumSessions = 4096
    /// The most results that one session keeps until its client has them. Commands beyond them are refused as
    /// *overloaded*.
    public var sessionResults = 1024
    /// The most bytes of results that one session keeps. All sessions together keep at most 64 times as many.
    public var sessionResultBytes = 1 << 20

    // MARK: Idempotency keys (rule W12). The leader's values apply to the keys that it appends.

    /// The time for which an idempotency key is known after its first attempt, by the log's time.
    public var idempotencyKeyTimeout: Duration = .seconds(3600)
    /// The memory for idempotency keys, beyond which new keys are rejected as *overloaded*.
    ///
    /// A key counts with its length and 256 bytes, so the default holds about 110,000. Their encoded outputs may take
    /// as much again. Beyond that, a retry learns only that its command was applied.
    public var idempotencyKeyBytes = 32 << 20

    // MARK: Internal sizes. Only tests and the simulator change them.

    /// The most bytes that a leader appends without their being committed, and the most bytes of commands that wait on
    /// another node (rule W9). Beyond them proposals are *overloaded* (rule P8).
    package var maximumUncommittedBytes = 64 << 20
    /// The most bytes of entries in one AppendEntries request. A single larger entry is sent nevertheless.
    package var maximumRequestBytes = 1 << 20
    /// The most entries in flight to one peer.
    package var windowEntries = 16_384
    /// The most bytes of entries in flight to one peer.
    package var windowBytes = 8 << 20
    /// The most requests in flight to one peer.
    package var windowRequests = 256
    /// The most proposals, and the most reads, that wait in the node's inbox. Beyond them they are *overloaded*.
    package var inboxCalls = 65_536
    /// The most messages of peers that wait in the node's inbox. Beyond them they are dropped.
    package var inboxMessages = 16_384
    /// The most entries that the state machine applies in one step.
    package var applyBatch = 4096
    /// The time for which the state machine, clients, or large proposals may keep the driver's thread (rule P6).
    package var longestTurn = Duration.milliseconds(10)
    /// The most chunks of a snapshot in flight to one peer.
    package var snapshotWindow = 32

    #if TestBuild
    /// The one rule that this node breaks on purpose.
    package var mutation: Mutation?
    #endif

    public init() {}

    /// Checks that the values are possible, alone and together.
    /// - Throws: `RaftError` of code `configuration`. Its message begins with the option's name in a daemon's
    ///   configuration.
    package func validate() throws(RaftError) {
        func require(_ holds: Bool, _ message: String) throws(RaftError) {
            if !holds { throw RaftError(.configuration, message) }
        }
        let hour = Duration.seconds(3600)
        try require(
            (Duration.milliseconds(1)...hour).contains(heartbeatInterval), "heartbeat must be between 1ms and 1h")
        try require(
            electionTimeout.lowerBound >= heartbeatInterval * 2,
            "election must begin at twice the heartbeat or more, so that one lost heartbeat does not start an election")
        try require(electionTimeout.upperBound <= hour, "election must not end above 1h")
        try require(
            electionTimeout.upperBound >= electionTimeout.lowerBound + electionTimeout.lowerBound / 4,
            "election must span at least a quarter of its lower bound, to avoid repeated split votes")
        try require((0...10).contains(electionPriority), "electionPriority must be between 0 and 10")
        try require(
            (heartbeatInterval * 2...hour).contains(diskStall), "diskStall must be between twice the heartbeat and 1h")
        try require((.zero...hour).contains(bootstrapDelay ?? .zero), "bootstrapDelay must be between 0s and 1h")
        try require((0...100).contains(leaseDrift), "leaseDrift must be between 0 and 100")
        try require((1...(1 << 28)).contains(maximumCommandBytes), "maximumCommandBytes must be between 1 and 2^28")
        try require(cacheBytes >= 1 << 16, "cacheBytes must be at least 65536")
        try require(diskReserve >= 0, "diskReserve must not be negative")
        try require(
            [snapshotEntries, snapshotBytes, snapshotRetained, snapshotPinned, snapshotPinnedBytes, snapshotRate]
                .allSatisfy { $0 >= 0 },
            "snapshotEntries, snapshotBytes, snapshotRetained, snapshotPinned, snapshotPinnedBytes and snapshotRate "
                + "must not be negative")
        try require(
            (1...maximumRequestBytes).contains(snapshotChunkBytes),
            "snapshotChunkBytes must be between 1 and \(maximumRequestBytes)")
        try require(
            snapshotInterval == .zero || snapshotInterval >= .seconds(1), "snapshotInterval must be 0 or at least 1s")
        try require(scrubInterval == .zero || scrubInterval >= .seconds(1), "scrubInterval must be 0 or at least 1s")
        try require(
            SessionLimits.timeouts.contains(sessionTimeout.nanoseconds),
            "sessionTimeout must be between 1ms and 73 years")
        try require(
            SessionLimits.counts.contains(maximumSessions) && SessionLimits.counts.contains(sessionResults),
            "maximumSessions and sessionResults must be between 1 and 2^20")
        try require(
            SessionLimits.sizes.contains(sessionResultBytes), "sessionResultBytes must be between 1 and 2^30")
        try require(
            SessionLimits.timeouts.contains(idempotencyKeyTimeout.nanoseconds),
            "idempotencyKeyTimeout must be between 1ms and 73 years")
        try require(
            SessionLimits.sizes.contains(idempotencyKeyBytes), "idempotencyKeyBytes must be between 1 and 2^30")
    }
}
