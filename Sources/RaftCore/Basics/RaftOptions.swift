import RaftMembership

/// The settings of a node. The defaults suit a local network and disks that fsync within a few milliseconds. Sizes are
/// in bytes.
public struct RaftOptions: Hashable, Sendable {
    /// The addresses at which clients reach this node. They are advertised to peers, so that any node can refer clients
    /// to the leader.
    public var clientAddresses: [String] = []

    /// The failure domain of this node, such as an availability zone or a rack, in 1 to 63 bytes.
    ///
    /// The autopilot spreads the voters over the zones, and the assessment says whether the cluster can lose one.
    public var zone: String?

    /// Whether the cluster keeps its versions after an upgrade, until `MembershipChange.raiseVersion` (rule C10).
    ///
    /// Until then all nodes can be rolled back to the previous release. The leader's value applies, so set it on all
    /// nodes.
    public var holdsVersion = false

    /// Whether a new program must replay the log to the state that the previous one had, or else halt (rule C20).
    ///
    /// For this check, an in-memory state is checkpointed at each clean shutdown. Turn it off for one start to accept a
    /// different result. Members whose snapshots are at different entries then diverge.
    public var verifiesReplay = true

    /// The time after startup during which a node listens for survivors of its cluster before it helps to bootstrap one
    /// (rule M9).
    ///
    /// Nil for twice the transport's maximum reconnect backoff: 2 s over sockets. Use zero only in tests, because a
    /// founder with a replaced disk could then cause a split brain.
    public var bootstrapDelay: Duration?

    /// The autopilot's bounds of the number of voters; nil while it is off. See `Raft.enableAutopilot(voters:)`.
    package var autopilotVoters: ClosedRange<Int>?
    /// Whether an empty node joins no cluster before `Raft.setJoinableCluster(_:)` names one.
    package var usesDiscovery = false

    // MARK: Elections

    /// The time between two heartbeats of a leader (§5.2).
    public var heartbeatInterval: Duration = .milliseconds(50)
    /// The range from which each election timeout is drawn (§5.2, rule V11).
    ///
    /// Its lower bound is also how long a follower that heard from a leader rejects vote requests (rule V9). While
    /// elections fail, the time allowed for each doubles, up to 32 times (rule V18).
    public var electionTimeout: ClosedRange<Duration> = .milliseconds(150) ... .milliseconds(300)
    /// The priority of this node in elections, from 0 to 10. The cluster prefers a leader with a high priority.
    ///
    /// A lower priority lengthens its election timeout, less with each timeout that passes without a leader (rule V16).
    /// It is never a reason to grant or deny a vote. A leader transfers leadership to a healthy voter with a higher
    /// priority, unless it got its leadership from ``Raft/transferLeadership(to:)`` (rule T3).
    public var electionPriority = 10
    /// The time after which a disk write counts as stalled (rule D5).
    ///
    /// A leader steps down if its disk is this far behind a quorum of the other voters, and its pending calls fail as
    /// *unknown*. Otherwise its callers wait up to five times as long, and it then steps down if the others are a
    /// quorum. A node does not campaign while its disk is stalled. A disk counts as slow if writes take a fortieth of
    /// this time, and at least 50 ms (rule P10).
    public var diskStall: Duration = .seconds(2)
    /// The clock drift between two nodes that leases tolerate, in per cent (rule R4).
    ///
    /// At 100, leases are disabled, and each lease read is confirmed by a quorum. Clocks keep counting while a host is
    /// suspended.
    public var leaseDrift = 10

    /// The time within which the status shows that a member has stopped working (rules H1, H2).
    ///
    /// A third of it is the *deadline* within which a member must store and apply an entry, and the idle time after
    /// which the leader appends a pulse. The deadline is at least two maximum election timeouts. Use the same value on
    /// all nodes.
    public var healthLimit: Duration = .seconds(15)

    /// The time within which a member must store and apply an entry: see ``healthLimit``.
    package var healthDeadline: Duration { max(healthLimit / 3, electionTimeout.upperBound * 2) }

    // MARK: Limits

    /// The maximum size of a command proposed on this node. Entries from other leaders are accepted whatever their size
    /// (rule N5).
    public var maximumCommandBytes = 4 << 20
    /// The capacity of the in-memory cache of recent entries, in bytes.
    public var cacheBytes = 32 << 20
    /// The disk space that a ``StoredStateMachine`` keeps free, capped at an eighth of the disk; 0 for no reserve.
    ///
    /// Below it, the member is low on space. While too many members are, only commands that free space are accepted
    /// (rule D15).
    public var diskReserve = 256 << 20

    // MARK: Snapshots

    /// The number of entries after which a snapshot is taken (§7); 0 disables this trigger.
    ///
    /// It is taken at a multiple of this number, once enough was appended for the size of the last snapshot: half of
    /// it below 4 MiB, and otherwise one to four times as much, as far as ``snapshotBytes`` allows.
    public var snapshotEntries = 100_000
    /// The number of bytes of entries after which a snapshot is taken; 0 disables this trigger.
    public var snapshotBytes = 256 << 20
    /// The time after which a snapshot is taken, at least a second; zero disables this trigger.
    ///
    /// No snapshot is taken if only pulses were applied since the last one (rule H5).
    public var snapshotInterval: Duration = .zero
    /// The number of log entries retained before a snapshot, for followers that lag slightly.
    public var logRetained = 1000
    /// The maximum number of log entries that a leader retains for lagging followers (rule S5).
    ///
    /// For a follower that is receiving a snapshot, the limit is the free disk space instead, if the storage reports it
    /// (rule S13).
    public var logPinned = 1_000_000
    /// The maximum bytes of log entries before the newest snapshot that are retained for offline members (rule S5).
    ///
    /// It applies only to a ``StoredStateMachine``, and is lower on a small disk. With 0, nothing is retained for them.
    public var logPinnedBytes = 2 << 30
    /// The size of the snapshot chunk in one message, in bytes.
    public var snapshotChunkBytes = 256 << 10
    /// The rate limit for sending a snapshot to one peer, in bytes per second; 0 for no limit.
    ///
    /// It is lifted while no write can commit without that peer.
    public var snapshotRate = 0

    /// The longest time between two scrubs, at least a second; zero disables scrubbing (rule C19).
    ///
    /// In a scrub each member reads its whole state in the background, to find corruption and states that have
    /// diverged. A state that changes is scrubbed after about a thousand times the duration of its last scrub, but at
    /// most every 10 s. The leader's value applies. It needs `RaftService` or a daemon, which compare the digests.
    public var scrubInterval: Duration = .seconds(86_400)

    // MARK: Client sessions (D§6.3). A leader's values hold for its cluster from the next session on that is opened.

    /// The time after which an unused client session expires, by the leader's clock.
    public var sessionTimeout: Duration = .seconds(3600)
    /// The maximum number of open client sessions.
    ///
    /// At the limit, a new session evicts the least recently used one. It is rejected as *overloaded* if even that one
    /// was used within the last sixtieth of `sessionTimeout`.
    public var maximumSessions = 4096
    /// The maximum number of unacknowledged results that one session retains. Further commands are rejected as
    /// *overloaded*.
    public var sessionResults = 1024
    /// The maximum bytes of results that one session retains. All sessions together retain at most 64 times as much.
    public var sessionResultBytes = 1 << 20

    // MARK: Idempotency keys (rule W12). The leader's values apply to the keys that it appends.

    /// The time for which an idempotency key is retained after its first attempt, by the log's time.
    public var idempotencyKeyTimeout: Duration = .seconds(3600)
    /// The memory limit for idempotency keys, beyond which new keys are rejected as *overloaded*.
    ///
    /// A key counts with its length and 256 bytes, so the default holds about 450,000. Their encoded outputs may take
    /// as much again. Beyond that, a retry learns only that its command was applied. All callers share this limit.
    public var idempotencyKeyBytes = 128 << 20

    // MARK: Internal sizes. Only tests and the simulator change them.

    /// The maximum uncommitted bytes on a leader, and the maximum bytes of pending commands on another node (rule W9).
    /// Beyond them proposals are *overloaded* (rule P8).
    package var maximumUncommittedBytes = 64 << 20
    /// The maximum number of bytes of entries in one AppendEntries request. A single larger entry is sent nevertheless.
    package var maximumRequestBytes = 1 << 20
    /// The maximum number of entries in flight to one peer.
    package var windowEntries = 16_384
    /// The maximum number of bytes of entries in flight to one peer.
    package var windowBytes = 8 << 20
    /// The maximum number of requests in flight to one peer.
    package var windowRequests = 256
    /// The maximum number of proposals, and of reads, that wait in the node's inbox. Beyond them they are *overloaded*.
    package var inboxCalls = 65_536
    /// The maximum number of messages of peers that wait in the node's inbox. Beyond them they are dropped.
    package var inboxMessages = 16_384
    /// The budget of proposal bytes for one iteration of the driver; further proposals are deferred (rule P6).
    package var proposalBytesPerIteration = 2 << 20
    /// The maximum number of entries that the state machine applies in one step.
    package var applyBatch = 4096
    /// The time for which the state machine, clients, or large proposals may keep the driver's thread (rule P6).
    package var timeSlice = Duration.milliseconds(10)
    /// The maximum number of chunks of a snapshot in flight to one peer.
    package var snapshotWindow = 32

    #if TestBuild
    /// The one rule that this node breaks on purpose.
    package var mutation: Mutation?
    #endif

    public init() {}

    /// An option whose value is not possible.
    package struct InvalidOption: Error {
        /// The option's name in the section `raft` of a daemon's settings.
        package let name: String
        /// The name and the rule that the value breaks, in one line.
        package let message: String
    }

    /// Checks that the values are possible, alone and together.
    package func validate() throws(InvalidOption) {
        func require(_ name: String, _ rule: String, holds: Bool) throws(InvalidOption) {
            if !holds { throw InvalidOption(name: name, message: "\(name) \(rule)") }
        }
        let hour = Duration.seconds(3600)
        try require(
            "heartbeat", "must be between 1ms and 1h",
            holds: (Duration.milliseconds(1)...hour).contains(heartbeatInterval))
        try require(
            "election",
            "must begin at twice the heartbeat or more, so that one lost heartbeat does not start an election",
            holds: electionTimeout.lowerBound >= heartbeatInterval * 2)
        try require("election", "must not end above 1h", holds: electionTimeout.upperBound <= hour)
        try require(
            "election", "must span at least a quarter of its lower bound, to avoid repeated split votes",
            holds: electionTimeout.upperBound >= electionTimeout.lowerBound + electionTimeout.lowerBound / 4)
        try require("electionPriority", "must be between 0 and 10", holds: (0...10).contains(electionPriority))
        try require(
            "diskStall", "must be between twice the heartbeat and 1h",
            holds: (heartbeatInterval * 2...hour).contains(diskStall))
        try require(
            "bootstrapDelay", "must be between 0s and 1h", holds: (.zero...hour).contains(bootstrapDelay ?? .zero))
        try require(
            "healthLimit", "must be between 1s and 24h", holds: (.seconds(1)...hour * 24).contains(healthLimit))
        try require(
            "zone", "must have 1 to \(Standing.maximumZoneBytes) bytes",
            holds: (1...Standing.maximumZoneBytes).contains(zone?.utf8.count ?? 1))
        try require("leaseDrift", "must be between 0 and 100", holds: (0...100).contains(leaseDrift))
        try require(
            "maximumCommandBytes", "must be between 1 and 2^28", holds: (1...(1 << 28)).contains(maximumCommandBytes))
        try require("cacheBytes", "must be at least 65536", holds: cacheBytes >= 1 << 16)
        let amounts: KeyValuePairs<String, Int> = [
            "diskReserve": diskReserve, "snapshotEntries": snapshotEntries, "snapshotBytes": snapshotBytes,
            "logRetained": logRetained, "logPinned": logPinned, "logPinnedBytes": logPinnedBytes,
            "snapshotRate": snapshotRate,
        ]
        for (name, amount) in amounts {
            try require(name, "must not be negative", holds: amount >= 0)
        }
        try require(
            "snapshotChunkBytes", "must be between 1 and \(maximumRequestBytes)",
            holds: (1...maximumRequestBytes).contains(snapshotChunkBytes))
        try require(
            "snapshotInterval", "must be 0 or at least 1s",
            holds: snapshotInterval == .zero || snapshotInterval >= .seconds(1))
        try require(
            "scrubInterval", "must be 0 or at least 1s", holds: scrubInterval == .zero || scrubInterval >= .seconds(1))
        try require(
            "sessionTimeout", "must be between 1ms and 73 years",
            holds: SessionLimits.timeouts.contains(sessionTimeout.nanoseconds))
        try require(
            "maximumSessions", "must be between 1 and 2^20", holds: SessionLimits.counts.contains(maximumSessions))
        try require(
            "sessionResults", "must be between 1 and 2^20", holds: SessionLimits.counts.contains(sessionResults))
        try require(
            "sessionResultBytes", "must be between 1 and 2^30", holds: SessionLimits.sizes.contains(sessionResultBytes))
        try require(
            "idempotencyKeyTimeout", "must be between 1ms and 73 years",
            holds: SessionLimits.timeouts.contains(idempotencyKeyTimeout.nanoseconds))
        try require(
            "idempotencyKeyBytes", "must be between 1 and 2^30",
            holds: SessionLimits.sizes.contains(idempotencyKeyBytes))
    }
}
