import RaftMembership

/// The engine's instants, durations and random numbers. Comparison ignores them, so a model checker treats states that
/// differ only in time as equal, and lets any deadline fire.
package struct Times: Sendable {
    /// The times that a leader records for one peer.
    package struct Peer: Sendable {
        var lastHeard: Instant?
        /// The time when an unanswered probe may be retried.
        var nextProbeAt = Instant.origin
        /// The timeout of a probe. It doubles with each unanswered probe (rule P5).
        var probeBackoff: UInt64 = 0
        /// The timeout after which the leader checks for lost entries. It doubles until the peer makes progress.
        var lossTimeout: UInt64 = 0
        /// The time since which the peer has reported the same accepted index although more entries were sent.
        var stalledSince: Instant?
        /// The time when the current catch-up round began (D§4.2.1), and the time when the learner last made progress.
        var roundStart = Instant.origin
        var lastProgress = Instant.origin
        /// The time when the leader stops telling a removed node of its removal, even if that node has not confirmed it
        /// (rule M6).
        var departBy = Instant.distantFuture
        /// The time when the rate limit allows the next chunk of a snapshot.
        var nextChunk = Instant.origin
        /// A heartbeat and an AppendEntries request that wait for their replies. The replies renew the lease (rule R4).
        var heartbeat = SendTimeTracker()
        var request = SendTimeTracker()
        /// A lower bound for the time when the last message that the peer acknowledged was sent.
        package internal(set) var acknowledged: Instant?
        /// The time, by this leader's clock, until which the peer has promised to vote for no other node.
        var promiseExpiry = Instant.origin
        /// The round-trip time of the last acknowledged heartbeat, in nanoseconds.
        var roundTrip: UInt64?
        /// The replication lag: the time by which the peer's `matchIndex` trails the commit index.
        var lag = Lag()

        func wasHeard(within span: UInt64, at now: Instant) -> Bool { lastHeard.map { now - $0 <= span } ?? false }

        /// Records that a message from the peer arrived.
        ///
        /// A peer that was silent for longer than `span`, for example during a network partition, is probed with the
        /// next heartbeat. It does not wait for a backoff that grew while it could not answer (rule P4).
        mutating func hear(at now: Instant, afterSilence span: UInt64) {
            if let lastHeard, now - lastHeard > span {
                probeBackoff = 0
                nextProbeAt = now
            }
            lastHeard = now
        }

        /// Records the peer's promise to vote for no other node, which came with the reply to a message sent at `sent`.
        mutating func renewPromise(of nanoseconds: UInt64, sentAt sent: Instant) {
            guard sent >= acknowledged ?? .origin else { return }
            acknowledged = sent
            promiseExpiry = sent + nanoseconds
        }
    }

    /// Tracks the send time of one outstanding message at a time. A reply to this message or to a later one shows that
    /// the peer received something sent at that time or later.
    struct SendTimeTracker: Sendable {
        private var number: UInt64 = 0
        /// The time when the message was sent; nil if no message is recorded.
        private var sent: Instant?

        /// Records a message, unless another one is outstanding. No earlier message may have had this number.
        mutating func send(_ number: UInt64, at now: Instant) {
            if sent != nil { return }
            self.number = number
            sent = now
        }

        /// Returns the time when the recorded message was sent, if the reply is to it or to a later one, and stops
        /// tracking the message.
        mutating func answer(_ number: UInt64) -> Instant? {
            guard let answered = sent, number >= self.number else { return nil }
            sent = nil
            return answered
        }
    }

    /// A write that storage has not confirmed.
    struct Write: Sendable {
        var id: WriteID
        var submitted: Instant
    }

    /// The earliest of all deadlines, and the expiry of this leader's lease, both computed at the end of the last step.
    var deadline = Instant.distantFuture
    var leaseEnd = Instant.origin
    var random: RandomNumbers
    /// The time when the current step began.
    var now = Instant.origin
    /// The pending writes, oldest first.
    var writes: [Write] = []
    /// The time when a follower or candidate starts a campaign.
    var election = Instant.distantFuture
    /// The time when this node last became the leader.
    var elected = Instant.origin
    /// The time when a leader sends its next heartbeats.
    var heartbeat = Instant.distantFuture
    /// The time when a leader sends a new commit index to idle peers.
    var commitNotice = Instant.distantFuture
    /// The time when formation queries are retried.
    var formation = Instant.distantFuture
    /// The time after its start in which a node learns of its namesakes, and the instant when it is over (rule M9).
    var bootstrapDelay: UInt64
    var listensUntil = Instant.origin
    /// The time when proposals that still wait after the leadership was lost fail with an unknown outcome (rule W2).
    var proposalExpiry = Instant.distantFuture
    /// The time when a pending membership change is checked again.
    var change = Instant.distantFuture
    /// The time from which a leader may tell nodes again that their incarnation is outdated (rule M11).
    var outdatedNotice = Instant.origin
    /// The time until which new members may report their identity.
    var newMembers = Instant.distantFuture
    /// The time when a leadership transfer fails because it took too long (rule T1).
    var leaderTransfer = Instant.distantFuture
    /// The time when the next periodic snapshot is due.
    var snapshot = Instant.distantFuture
    /// The time when a snapshot transfer that waits for the rate limit continues.
    var transfers = Instant.distantFuture
    /// The time when this follower last heard from the leader of its term (rule V9).
    var lastLeaderContact: Instant?
    /// The time until which this voter has promised a leader to vote for no other node (rule R4).
    var ownPromiseExpiry = Instant.origin
    /// The time until which a promise from before this start may still bind this voter (rule R6).
    var abstainsUntil = Instant.origin
    /// The time when the ReadIndex request is retried for the reads that wait on this follower.
    var followerReads = Instant.distantFuture
    /// The time of this follower's last ReadIndex request, and the timeout after which it retries.
    var readRequest = (asked: Instant.origin, timeout: UInt64(0))
    /// The time of the request that has set `RaftEngine.leaderCommit`.
    var lastRequest = Instant.origin
    /// The time when a full disk is next probed for free space (rule D4).
    var disk = Instant.distantFuture
    /// The backoff between two probes of a full disk. It doubles each time the disk is still full.
    var diskBackoff: UInt64 = 0
    /// The time by which a leader's own log trails the entries that a quorum without it has stored (rule D5).
    var diskLag = Lag()
    /// The time at which a leader that waits for a read tests its disk with a write (rule D5).
    var diskProbe = Instant.distantFuture
    /// The times when the requests of the last campaigns were sent, oldest first (rule P10).
    var campaigns: [Instant] = []

    init(seed: UInt64, bootstrapDelay: UInt64) {
        random = RandomNumbers(seed: seed)
        self.bootstrapDelay = bootstrapDelay
    }

    var next: Instant {
        min(
            min(min(election, heartbeat), min(commitNotice, formation)),
            min(
                min(proposalExpiry, min(followerReads, disk)),
                min(min(change, leaderTransfer), min(snapshot, transfers))))
    }
}

extension Times.Peer: Hashable {
    package static func == (lhs: Self, rhs: Self) -> Bool { true }
    package func hash(into hasher: inout Hasher) {}
}

extension Times: Hashable {
    package static func == (lhs: Times, rhs: Times) -> Bool { true }
    package func hash(into hasher: inout Hasher) {}
}
