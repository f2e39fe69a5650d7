import RaftMembership

/// The pending reads of a node that does not lead (rule R7). ReadIndex requests to the leader are pipelined, and the
/// reply to one serves all reads that arrived before it was sent (rule R9).
struct FollowerReads: Hashable, Sendable {
    struct Read: Hashable, Sendable {
        var id: ReadID
        var kind: ReadKind
        /// The number of retries before the read fails (rule R3).
        var attemptsLeft = 8
        /// The number of the first request that was sent after the read arrived. Valid only in `asked`.
        var firstRequest: UInt64 = 0
    }

    struct Answered: Hashable, Sendable {
        var read: Read
        /// The index that must be applied before the read is answered.
        var index: LogIndex
        var proof: ReadProof
    }

    /// A read index that the leader has returned to this follower. Everything that was committed at the time `asked`,
    /// by this node's clock, is at or below `index`.
    struct Confirmation: Hashable, Sendable {
        var asked: Instant
        var index: LogIndex
    }

    /// The maximum number of outstanding requests. A read that finds no free slot waits for up to a round trip, so the
    /// window must cover the event-loop iterations of a round trip between zones.
    static let window: UInt64 = 64

    /// The last confirmation whose index was ordered to be applied, and a later one whose index was not yet (rule R7).
    var visible: Confirmation?
    var coming: Confirmation?
    /// The number of the last request. Each request has its own (rule R2).
    private(set) var number: UInt64 = 0
    /// The number of the last request that was answered or abandoned. Those after it, up to `number`, are outstanding.
    private(set) var settled: UInt64 = 0
    /// Reads for which a request was sent, in the order of `firstRequest`.
    private(set) var asked: [Read] = []
    /// Reads that arrived after the last request was sent.
    private(set) var waiting: [Read] = []
    /// Reads with a read index from the leader, which wait until their index is ordered to be applied.
    private(set) var answered: [Answered] = []

    var isEmpty: Bool { asked.isEmpty && waiting.isEmpty && answered.isEmpty }

    /// Whether a request is outstanding.
    var isAsking: Bool { settled < number }

    /// Whether reads wait for a request, and the window allows one.
    var isRequestDue: Bool { !waiting.isEmpty && number - settled < Self.window }

    func isOutstanding(_ request: UInt64) -> Bool { request > settled && request <= number }

    mutating func add(_ read: Read) { waiting.append(read) }

    /// Prepares one request for all unanswered reads. Returns false if there are none.
    mutating func ask() -> Bool {
        guard !asked.isEmpty || !waiting.isEmpty else { return false }
        number += 1
        for var read in waiting {
            read.firstRequest = number
            asked.append(read)
        }
        waiting = []
        return true
    }

    /// Stops waiting for the replies to all outstanding requests.
    mutating func abandonRequests() { settled = number }

    /// Records the reply to an outstanding request, which also settles the earlier ones. If it has no index, its sender
    /// does not lead, and the reads wait for a later request.
    mutating func record(_ reply: ReadIndexReply, options: EngineOptions) {
        settled = reply.number
        guard let index = reply.index else { return }
        let count = asked.prefix { $0.firstRequest <= reply.number }.count
        // A follower that serves may lag by the health deadline, so its reads must wait at least that long (H1). The
        // first attempt may be nearly over, and the division rounds down.
        let attempts = Int(clamping: options.healthDeadline / options.electionTimeout.lowerBound + 2)
        for var read in asked.prefix(count) {
            read.attemptsLeft = max(read.attemptsLeft, attempts)
            answered.append(Answered(read: read, index: index, proof: read.kind.proof(confirmedFor: reply.asked)))
        }
        asked.removeFirst(count)
    }

    /// Removes and returns the answered reads whose index is at most `index`.
    mutating func removeAnswered(through index: LogIndex = LogIndex(.max)) -> [Answered] {
        defer { answered.removeAll { $0.index <= index } }
        return answered.filter { $0.index <= index }
    }

    /// Removes and returns the reads that the leader has not answered.
    mutating func removeUnanswered() -> [Read] {
        defer {
            asked = []
            waiting = []
            abandonRequests()
        }
        return asked + waiting
    }

    /// Counts one more attempt for each waiting read. Returns the reads that have no attempts left.
    mutating func removeExpired() -> [Read] {
        var givenUp: [Read] = []
        func isGivenUp(_ read: inout Read) -> Bool {
            read.attemptsLeft -= 1
            if read.attemptsLeft <= 0 {
                givenUp.append(read)
            }
            return read.attemptsLeft <= 0
        }
        for at in asked.indices.reversed() where isGivenUp(&asked[at]) {
            asked.remove(at: at)
        }
        for at in waiting.indices.reversed() where isGivenUp(&waiting[at]) {
            waiting.remove(at: at)
        }
        for at in answered.indices.reversed() where isGivenUp(&answered[at].read) {
            answered.remove(at: at)
        }
        return givenUp
    }
}

// Reads on a node that does not lead (rule R7). It asks the leader for a read index, and waits until it has applied
// that entry.
extension RaftEngine {
    mutating func requestFollowerRead(
        _ id: ReadID, _ kind: ReadKind, otherwise why: Rejection
    ) {
        let read = FollowerReads.Read(id: id, kind: kind)
        confirmIfVisible()
        if case .stale(let atMost) = kind, let visible = followerReads.visible, now - visible.asked <= atMost {
            effects.append(.readReady(id, .age(since: visible.asked, atMost: atMost)))
            return
        }
        guard case .notLeader = why else { return fail(read, why) }
        // The driver turns other reads into this kind if they fail because another node leads, so this kind must not
        // fail for that reason.
        guard leader != nil || (kind == .follower && expectsLeader) else { return fail(read, .unconfirmed) }
        guard !isReceivingSnapshot else { return fail(read, .receivingSnapshot) }
        followerReads.add(read)
        times.followerReads = min(times.followerReads, now + options.electionTimeout.lowerBound)
        // Otherwise the read shares a request with the others of this event-loop iteration: see `Input.readRequestDue`.
        if !followerReads.isAsking {
            askLeader()
        }
    }

    /// Whether reads on this follower wait for `Input.readRequestDue`.
    package var isReadRequestDue: Bool { followerReads.isRequestDue && leader != nil }

    mutating func sendDueReadRequest() {
        if isReadRequestDue {
            askLeader()
        }
    }

    /// Sets the timeout of the next request to twice the latency of the one that was sent at `asked`, up to a limit.
    private mutating func adaptTimeout(toRequestAt asked: Instant) {
        times.readRequest.timeout = 2 * min(now - min(asked, now), 3 * options.electionTimeout.lowerBound)
    }

    /// Asks the leader for one read index for all waiting reads.
    private mutating func askLeader() {
        guard let leader, followerReads.ask() else { return }
        times.readRequest.asked = now
        times.followerReads = min(times.followerReads, now + options.electionTimeout.lowerBound)
        send(.readIndex(ReadIndex(term: term, start: startID, number: followerReads.number, asked: now)), to: leader)
    }

    mutating func receive(_ reply: ReadIndexReply, from sender: Member) {
        if reply.term > term {
            return adoptTerm(reply.term, from: sender)
        }
        guard followerReads.isOutstanding(reply.number), reply.start == startID, sender == leader, role != .leader
        else { return }
        adaptTimeout(toRequestAt: reply.asked)
        followerReads.record(reply, options: options)
        // Without an index, retry after a delay, or when the leader changes.
        guard let index = reply.index else { return }
        confirmIfVisible()
        // Under steady writes, each reply would otherwise replace the one before, and none would ever be reached.
        if followerReads.coming == nil || index <= max(applySubmitted, followerReads.coming?.index ?? .zero) {
            followerReads.coming = FollowerReads.Confirmation(asked: reply.asked, index: index)
        }
        // The index is the leader's commit index, and no heartbeat may have brought it yet (rules C2, R9).
        if reply.term == term {
            commit(upTo: min(index, following.verified))
        }
        releaseReads()
        sendDueReadRequest()
    }

    /// Makes the last confirmation count if its entries were ordered to be applied.
    private mutating func confirmIfVisible() {
        guard let coming = followerReads.coming, coming.index <= applySubmitted else { return }
        followerReads.visible = coming
        followerReads.coming = nil
    }

    mutating func releaseFollowerReads() {
        confirmIfVisible()
        guard !followerReads.answered.isEmpty else { return }
        for answered in followerReads.removeAnswered(through: applySubmitted) {
            effects.append(.readReady(answered.read.id, answered.proof))
        }
        disarmFollowerReads()
    }

    /// Retries the ReadIndex request, because the request or its reply was lost or the state machine is behind. Reads
    /// fail after several attempts, or when no leader is elected (rule R3).
    mutating func followerReadsDeadlineReached() {
        times.followerReads = .distantFuture
        // An election costs no attempt.
        if leader != nil || !expectsLeader {
            for read in followerReads.removeExpired() {
                fail(read, .unconfirmed)
            }
        }
        // A retry abandons the earlier requests. On a long link, no reply would count if retries came too often.
        if followerReads.isAsking, now - times.readRequest.asked >= times.readRequest.timeout {
            followerReads.abandonRequests()
            adaptTimeout(toRequestAt: times.readRequest.asked)
        }
        if let leader, !followerReads.isAsking, !(followerReads.asked.isEmpty && followerReads.waiting.isEmpty) {
            let count = followerReads.asked.count + followerReads.waiting.count
            effects.append(.trace(.readsUnanswered(leader, count: count)))
            askLeader()
        }
        if !followerReads.isEmpty {
            times.followerReads = min(times.followerReads, now + options.electionTimeout.lowerBound)
        }
    }

    /// Asks the new leader for the reads that the former one has not answered, or serves them if this node leads.
    /// Replies that already arrived stay valid.
    mutating func retryUnansweredReads() {
        guard !followerReads.isEmpty else { return }
        for read in followerReads.removeUnanswered() {
            if role == .leader {
                serve(.call(read.id), read.kind)
            } else if leader == nil, read.kind != .follower {
                fail(read, .notLeader(nil))
            } else {
                followerReads.add(read)
            }
        }
        askLeader()
        disarmFollowerReads()
    }

    mutating func failFollowerReads() {
        for read in followerReads.removeUnanswered() {
            fail(read, .fenced)
        }
        for answered in followerReads.removeAnswered() {
            fail(answered.read, .fenced)
        }
        disarmFollowerReads()
    }

    private mutating func disarmFollowerReads() {
        if followerReads.isEmpty {
            times.followerReads = .distantFuture
        }
    }

    /// Fails a read. If only the leader's confirmation is missing, a read that accepts old state learns how old the
    /// state is.
    private mutating func fail(_ read: FollowerReads.Read, _ why: Rejection) {
        switch (read.kind, why) {
        case (.stale, .notLeader), (.stale, .unconfirmed), (.stale, .receivingSnapshot):
            effects.append(.readFailed(read.id, .tooStale(age: followerReads.visible.map { now - $0.asked })))
        default: effects.append(.readFailed(read.id, why))
        }
    }
}
