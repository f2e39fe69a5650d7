import DequeModule
package import RaftMembership

/// The volatile state of a leader. It is reset on loss of leadership, after all pending calls are completed.
///
/// Other nodes have an empty value, and not nil: testing an optional of this size would cost 3 % of a write.
package struct Leadership: Hashable, Sendable {
    /// The index of the no-op that this leader appended at the start of its term (rule C8).
    let termStart: LogIndex
    /// The progress of each peer, by its slot in the effective configuration. Removed members that must still learn of
    /// their removal follow after the members.
    package internal(set) var progress: [Progress] = []
    /// The highest attempt number of any member that has left `progress`. Its replies may still arrive (rule P3).
    var highestDepartedAttempt: UInt32 = 0
    /// The snapshot transfers, at most one for each peer.
    package internal(set) var transfers: [SnapshotTransfer] = []
    /// The peers whose last transfer was aborted, and that have not caught up since.
    var transferBackoffs: [TransferBackoff] = []
    package internal(set) var change: PendingChange?
    /// The entries that were appended and are not committed yet. Rule P8 limits their size.
    package internal(set) var uncommitted = Inflight()
    /// The last entry of this term that changes the library (rule C17).
    var lastLibraryChange = LogIndex.zero
    var reads = PendingReads()
    /// The commit index that idle peers learn at `Times.commitNotice`. Later ones get a notice of their own.
    var noticedCommit = LogIndex.zero
    var admission = AdmissionNotice()
    /// Whether this leader has told another node to take over. This revokes its lease for the rest of the term
    /// (rule R5).
    package internal(set) var isLeaseRevoked = false

    init(termStart: LogIndex = .zero) {
        self.termStart = termStart
    }
}

extension RaftEngine {
    /// The progress of the peers, by slot, modified in place. Use it only on a leader.
    var peers: [Progress] {
        _read { yield leadership.progress }
        _modify { yield &leadership.progress }
    }

    /// Returns the slot of a peer; nil if this node does not lead or does not know the peer.
    func peerSlot(of peer: Member) -> Int? { leadership.progress.firstIndex { $0.member == peer } }

    /// Returns whether a peer has replied within an election timeout.
    func isRecentlyActive(_ slot: Int) -> Bool {
        peers[slot].times.wasHeard(within: options.electionTimeout.upperBound, at: now)
    }

    /// Returns whether a peer is active, and counts in quorums.
    package func isResponsive(_ slot: Int) -> Bool { !peers[slot].isSuspect && isRecentlyActive(slot) }

    /// Returns whether a member, which may be this leader, is reachable and has proven that it persists entries
    /// (rule H1).
    func stores(_ slot: Int) -> Bool {
        (slot == ownSlot || isResponsive(slot) && peers[slot].mode != .snapshot) && eligibility(of: slot).stores
    }

    /// Whether a voter receives a snapshot or has a full disk, and no quorum can persist entries without it.
    ///
    /// A recent commit proves nothing then, because a full disk still accepts a new leader's no-op (rules D4, H2).
    var isQuorumBlocked: Bool {
        progress.indices.contains { slot in
            (peers[slot].mode == .snapshot || peers[slot].isDiskFull) && isResponsive(slot) && isAwaitedByQuorum(slot)
        }
    }

    /// The number of the last round of heartbeats that was started.
    package var readRound: UInt64 { leadership.reads.round }
    /// The last round of heartbeats that a quorum has confirmed.
    package var confirmedRound: UInt64 { leadership.reads.confirmedRound }

    // Read access for all nodes. A node that does not lead returns an empty value.

    package var progress: [Progress] { leadership.progress }
    package var transfers: [SnapshotTransfer] { leadership.transfers }
    package var change: PendingChange? { leadership.change }
    package var uncommitted: Inflight { leadership.uncommitted }
    package var isLeaseRevoked: Bool { leadership.isLeaseRevoked }
    var termStart: LogIndex { leadership.termStart }
    var reads: PendingReads { leadership.reads }
}

/// The leader's view of one peer's replication progress (figure 2: nextIndex, matchIndex). It belongs to one
/// incarnation, so a node that lost its disk starts with new progress.
package struct Progress: Hashable, Sendable {
    package enum Mode: String, Hashable, Sendable {
        /// Sends one request at a time, to find the index up to which the logs match.
        case probe
        /// Pipelines requests within the flow-control window.
        case replicate
        /// Sends a snapshot, because the log no longer has the entries that the peer needs.
        case snapshot
    }

    package let member: Member
    /// The highest index known to be durable on the peer. Only the peer's own replies raise it (rule P1).
    package var matchIndex = LogIndex.zero
    /// The index of the next entry to send. Always above `matchIndex` (rule P2).
    package var nextIndex: LogIndex
    package var mode = Mode.probe
    /// The number of the current replication attempt, from 1. Replies to an earlier attempt are ignored (rule P3).
    package private(set) var attempt: UInt32
    /// The number of the last request in the attempt.
    package private(set) var sequence: UInt64 = 0
    /// Whether a probe is waiting for its reply.
    var isProbing = false
    /// Whether the probe builds on this peer's own `matchIndex`. A conflict then means that the peer lost entries.
    var probesOwnMatch = false
    /// Whether storage is reading entries for this peer.
    var isReading = false
    /// Whether the peer lacks entries up to `matchIndex`, which it had acknowledged. It then gets no entries and counts
    /// in no quorum (rule L3).
    package var isSuspect = false
    /// Whether the peer has reported that its disk is full (rule D4).
    package internal(set) var isDiskFull = false
    /// The faults in the peer's last reply to a heartbeat; nil before the first.
    package internal(set) var reportedFaults: MemberFaults?
    /// The request in the peer's last reply to a heartbeat (rules C17, C18).
    var request: MemberRequest?
    /// The peer's last report on how well it could lead (rule T3).
    package internal(set) var fitness = Fitness()
    /// The disk space that the peer has reported (rule C21).
    package internal(set) var space = SpaceReport()
    package internal(set) var inflight = Inflight()
    /// The highest read round that the peer has confirmed (D§6.4).
    var confirmedRound: UInt64 = 0
    /// The last index up to which the peer has reported that its log matches, durable or not.
    var acceptedIndex = LogIndex.zero
    /// The last commit index that was sent to the peer.
    var sentCommit = LogIndex.zero
    /// The last entry for which a caller waits on the peer, because the peer has forwarded its command (rule W10).
    var awaitedIndex = LogIndex.zero
    /// The progress of a learner that is to become a voter.
    package internal(set) var catchUp = CatchUp()
    /// Set if the node was removed from the configuration and must learn of it (rule M6).
    package internal(set) var departure: Departure?
    package internal(set) var times = Times.Peer()

    package var isHalted: Bool { reportedFaults?.contains(.halted) ?? false }
    package var asksForSnapshot: Bool { if case .snapshot = request { true } else { false } }

    /// The time, by the leader's clock, until which this peer votes for no other node.
    var promiseExpiry: Instant { isSuspect ? .origin : times.promiseExpiry }

    init(member: Member, nextIndex: LogIndex, attempt: UInt32 = 0) {
        self.attempt = attempt
        self.member = member
        self.nextIndex = nextIndex
    }

    /// Returns whether the requests in flight are within these bounds, so that another may follow (rule P4).
    func isWindowOpen(requests: Int, bytes: Int, entries: Int) -> Bool {
        inflight.count < requests && inflight.bytes < bytes && nextIndex - matchIndex <= entries
    }

    /// Returns the maximum number of entries in the next request. A probe is the only request in flight, so it may use
    /// the whole window.
    // Inlined, because a call would copy the whole struct.
    @inline(__always)
    func freeWindow(within entries: Int) -> Int {
        mode == .probe ? entries : max(1, entries - (nextIndex - matchIndex) + 1)
    }

    /// Returns whether the peer has committed entries that it does not know to be committed.
    func lacks(commit: LogIndex) -> Bool { sentCommit < min(commit, matchIndex) }

    /// Records the next request of the attempt, which carries `entries`.
    mutating func add(request entries: EntryBatch, commit: LogIndex, at now: Instant) {
        sequence += 1
        times.request.send(sequence, at: now)
        if !entries.isEmpty {
            nextIndex = entries.lastIndex.next
            inflight.add(lastIndex: entries.lastIndex, bytes: entries.byteCount)
        }
        sentCommit = min(commit, nextIndex.previous)
        assert(matchIndex < nextIndex, "nothing is sent that the peer has acknowledged (P2)")
    }

    /// Starts a new attempt, so that replies to earlier requests are ignored (rule P3).
    mutating func beginAttempt() {
        attempt = attempt == .max ? 1 : attempt + 1
        sequence = 0
        times.request = Times.SendTimeTracker()
        mode = .probe
        isProbing = false
        isReading = false
        acceptedIndex = .zero
        inflight.removeAll()
    }

    /// Switches to pipelining, because the probe has matched.
    mutating func beginPipelining() {
        isProbing = false
        mode = .replicate
    }

    /// Raises `matchIndex` to `index`, which must be higher.
    mutating func acknowledge(through index: LogIndex) {
        assert(index > matchIndex, "an acknowledgement never lowers matchIndex (P1)")
        matchIndex = index
        nextIndex = max(nextIndex, index.next)
    }
}

/// The flow-control window for one peer: the requests that it has not acknowledged.
///
/// Both their number and their bytes are limited, and return to zero when everything is acknowledged (rule P4).
package struct Inflight: Hashable, Sendable {
    private struct Request: Hashable, Sendable {
        var lastIndex: LogIndex
        var bytes: Int
    }

    private var requests = Deque<Request>()
    package private(set) var bytes = 0

    package var count: Int { requests.count }

    mutating func add(lastIndex: LogIndex, bytes: Int) {
        requests.append(Request(lastIndex: lastIndex, bytes: bytes))
        self.bytes += bytes
    }

    /// Removes the requests whose entries are all at or below `index`.
    mutating func acknowledge(through index: LogIndex) {
        while let first = requests.first, first.lastIndex <= index {
            bytes -= first.bytes
            requests.removeFirst()
        }
        assert(requests.isEmpty == (bytes == 0), "the window is empty once everything is acknowledged (P4)")
    }

    mutating func removeAll() {
        requests.removeAll(keepingCapacity: true)
        bytes = 0
    }

    func recount(_ name: String, into recount: inout Recount) {
        recount.compare(name, bytes, with: requests.reduce(0) { $0 + $1.bytes })
    }

    /// Calls `body` with the last index of each pending request, oldest first.
    func forEach(_ body: (_ lastIndex: LogIndex) -> Void) {
        for request in requests {
            body(request.lastIndex)
        }
    }
}
