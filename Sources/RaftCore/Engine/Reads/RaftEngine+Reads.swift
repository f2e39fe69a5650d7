import RaftMembership

// Reads (§8, D§6.4). The leader confirms them by a round of heartbeats, or by its lease: a quorum has
// promised not to vote for others, so no other node can lead until the lease ends. Followers ask the leader (rule R7).
extension RaftEngine {
    /// Returns the reason why this node may not accept reads and writes as a leader; nil if it may. Every read and
    /// write passes this check (rule R5).
    func ensureLeading() -> Rejection? { role == .leader ? nil : rejection }

    /// Whether this leader has committed an entry of its term. Reads wait until then (rule C8).
    var isServing: Bool { commitIndex >= termStart }

    mutating func requestRead(_ id: ReadID, _ kind: ReadKind) {
        if isWitness {
            effects.append(.readFailed(id, .witness))
            return
        }
        guard let why = ensureLeading() else {
            serve(.call(id), kind)
            return
        }
        switch kind {
        case .linearizable, .lease: effects.append(.readFailed(id, why))
        case .follower, .stale: requestFollowerRead(id, kind, otherwise: why)
        case .anyAge: effects.append(.readReady(id, .round))
        }
    }

    mutating func admitHeldReads() {
        let held = reads.held
        leadership.reads.held = []
        for read in held { serve(read.asker, read.kind) }
    }

    /// Serves a read on a leader, for a local call or for a peer.
    mutating func serve(_ asker: ReadAsker, _ kind: ReadKind) {
        guard isServing else {
            leadership.reads.held.append(PendingReads.Held(asker: asker, kind: kind))
            return
        }
        if let proof = immediateProof(of: kind) {
            confirm(PendingReads.Read(asker: asker, index: commitIndex, round: readRound, proof: proof))
            releaseReads()
            return
        }
        // A round that starts after the read arrived confirms a state that is current now.
        let proof: ReadProof = if case .stale(let atMost) = kind { .age(since: now, atMost: atMost) } else { .round }
        // A round that is already running started before this read, so it proves nothing for it.
        let round = readRound
        let isIdle = leadership.reads.confirmedRound == round
        let read = PendingReads.Read(asker: asker, index: commitIndex, round: round + 1, proof: proof)
        leadership.reads.unconfirmed.append(read)
        if isIdle { startReadRound() }
    }

    /// Returns the proof for a read that needs no round of heartbeats; nil if it needs one.
    private func immediateProof(of kind: ReadKind) -> ReadProof? {
        switch kind {
        // No other node can lead before the lease ends (rule R4).
        case .lease: return now < endOfLease ? .lease : nil
        case .stale(let atMost):
            let since = confirmedSince()
            return now - since <= atMost ? .age(since: since, atMost: atMost) : nil
        case .anyAge: return .round
        case .linearizable, .follower: return nil
        }
    }

    /// Sends heartbeats with a new round number.
    mutating func startReadRound() {
        guard role == .leader else { return }
        leadership.reads.round += 1
        broadcastHeartbeat()
        confirmReads()
    }

    /// Releases the reads whose round, or a later one, a quorum has confirmed. The leader counts itself.
    mutating func confirmReads() {
        let own = ownSlot
        let round = readRound
        let reached = quorum.greatestReached(lowest: UInt64(0)) { slot in
            if slot == own { return round }
            return peers[slot].isSuspect ? 0 : peers[slot].confirmedRound
        }
        guard reached > leadership.reads.confirmedRound else { return }
        let confirmed = leadership.reads.confirm(through: reached)
        if !confirmed.isEmpty {
            for read in confirmed { confirm(read) }
            releaseReads()
        }
        if !leadership.reads.unconfirmed.isEmpty, reached == readRound { startReadRound() }
    }

    /// Completes a confirmed read. A local call then waits for this node's state machine; a peer gets the index and
    /// waits for its own.
    private mutating func confirm(_ read: PendingReads.Read) {
        switch read.asker {
        case .call: leadership.reads.confirmed.append(read)
        case .peer(let question): answer(question, read.index)
        }
    }

    /// Releases confirmed reads once all entries that they must see have been ordered to be applied. The state machine
    /// executes its orders in sequence, so the read then sees these entries.
    mutating func releaseReads() {
        releaseFollowerReads()
        guard !leadership.reads.confirmed.isEmpty else { return }
        let visible = applySubmitted
        leadership.reads.confirmed.removeAll { read in
            guard read.index <= visible, case .call(let id) = read.asker else { return false }
            effects.append(.readReady(id, read.proof))
            return true
        }
    }

    /// Fails all reads that wait on this leader (rule R3).
    mutating func failReads(_ why: Rejection) {
        func fail(_ asker: ReadAsker) {
            switch asker {
            case .call(let id): effects.append(.readFailed(id, why))
            // The peer then asks the next leader.
            case .peer(let question): answer(question, nil)
            }
        }
        for read in reads.held { fail(read.asker) }
        for read in reads.unconfirmed + reads.confirmed { fail(read.asker) }
        leadership.reads.held = []
        leadership.reads.unconfirmed = []
        leadership.reads.confirmed = []
        if isFenced { failFollowerReads() }
    }

    // MARK: Leases

    // A voter's promise starts when it receives a request. The leader counts from the time when it sent the request,
    // which is earlier (rule R4).

    /// The time when this leader's lease ends, by its own clock; the origin if it has no lease. It is computed after
    /// each step from the promises of a quorum in the effective configuration.
    var endOfLease: Instant {
        guard role == .leader, isServing, options.leaseDrift < 100, !hasHandedOver else { return .origin }
        // Copied once, because the search reads each peer several times.
        let (peers, own) = (progress, ownSlot)
        let promised = quorum.greatestReached(lowest: Instant.origin) { slot in
            slot == own ? .distantFuture : peers[slot].promiseEnd
        }
        return min(promised, endByDisk)
    }

    /// The time when the oldest pending write is late. After that, the other nodes may elect a leader while this one
    /// waits for its disk, so the lease must end (rule D5). `distantFuture` if they cannot elect one without this node.
    private var endByDisk: Instant {
        guard let oldest = times.writes.first, canOthersElect else { return .distantFuture }
        return oldest.submitted + options.diskStall + 1
    }

    /// Returns the latest time at which this node is known to have been the leader: a quorum has acknowledged messages
    /// sent at that time or later.
    func confirmedSince() -> Instant {
        let own = ownSlot
        return quorum.greatestReached(lowest: Instant.origin) { slot in
            if slot == own { return now }
            return peers[slot].isSuspect ? .origin : peers[slot].times.acknowledged ?? .origin
        }
    }

    /// Ends this leader's lease for the rest of the term, because another node was told to take over (rule R5).
    mutating func endLease() {
        guard role == .leader, !hasHandedOver else { return }
        leadership.hasHandedOver = true
        effects.append(.trace(.leaseEnded(term)))
    }

    // MARK: Promises of peers

    mutating func noteAcknowledged(beat round: UInt64, promise: UInt64, by slot: Int) {
        guard let sent = peers[slot].times.beat.answer(round) else { return }
        peers[slot].times.roundTrip = now - sent
        effects.append(.roundTrip(peers[slot].member.id, nanoseconds: now - sent))
        renewPromise(of: slot, promise, sentAt: sent)
    }

    mutating func noteAcknowledged(request sequence: UInt64, promise: UInt64, by slot: Int) {
        guard let sent = peers[slot].times.request.answer(sequence) else { return }
        renewPromise(of: slot, promise, sentAt: sent)
    }

    private mutating func renewPromise(of slot: Int, _ promise: UInt64, sentAt sent: Instant) {
        let counted = promise / 100 * UInt64(100 - options.leaseDrift)
        peers[slot].times.renewPromise(of: counted, sentAt: sent)
    }

    // MARK: Reads on followers

    mutating func requestFollowerRead(
        _ id: ReadID, _ kind: ReadKind, otherwise why: Rejection
    ) {
        let read = FollowerReads.Read(id: id, kind: kind)
        noteVisible()
        if case .stale(let atMost) = kind, let visible = times.visible, now - visible.asked <= atMost {
            effects.append(.readReady(id, .age(since: visible.asked, atMost: atMost)))
            return
        }
        guard case .notLeader = why else { return fail(read, why) }
        // The driver turns other reads into this kind if they fail because another node leads, so this kind must not
        // fail for that reason.
        guard leader != nil || (kind == .follower && expectsLeader) else { return fail(read, .unconfirmed) }
        followerReads.waiting.append(read)
        times.followerReads = min(times.followerReads, now + options.electionTimeout.lowerBound)
        if !followerReads.isAsking { askLeader() }
    }

    /// The longest time for which a follower waits for the answer to one question.
    private var longestPatience: UInt64 { 6 * options.electionTimeout.lowerBound }

    /// Asks the leader for one read index for all waiting reads.
    private mutating func askLeader() {
        followerReads.asked += followerReads.waiting
        followerReads.waiting = []
        guard let leader, !followerReads.asked.isEmpty else { return }
        followerReads.number += 1
        followerReads.isAsking = true
        times.question.asked = now
        times.followerReads = min(times.followerReads, now + options.electionTimeout.lowerBound)
        send(
            .readIndex(
                ReadIndex(term: term, start: hard.startCounter, number: followerReads.number, asked: now)),
            to: leader)
    }

    mutating func receive(_ reply: ReadIndexReply, from sender: Member) {
        if reply.term > term { return adoptTerm(reply.term, from: sender) }
        guard followerReads.isAsking, reply.number == followerReads.number, reply.start == hard.startCounter,
            sender == leader, role != .leader
        else { return }
        followerReads.isAsking = false
        times.question.patience = min(2 * (now - times.question.asked), longestPatience)
        guard let index = reply.index else {
            // The answering node does not lead. Ask again after a while, or when the leader changes.
            followerReads.waiting = followerReads.asked + followerReads.waiting
            followerReads.asked = []
            return
        }
        times.coming = Times.Confirmation(asked: reply.asked, index: index)
        for read in followerReads.asked {
            let proof: ReadProof =
                if case .stale(let atMost) = read.kind { .age(since: reply.asked, atMost: atMost) } else { .round }
            followerReads.answered.append(FollowerReads.Answered(read: read, index: index, proof: proof))
        }
        followerReads.asked = []
        releaseReads()
        if !followerReads.waiting.isEmpty { askLeader() }
    }

    /// Makes the last confirmation count if its entries were ordered to be applied.
    private mutating func noteVisible() {
        guard let coming = times.coming, coming.index <= applySubmitted else { return }
        times.visible = coming
        times.coming = nil
    }

    mutating func releaseFollowerReads() {
        noteVisible()
        guard !followerReads.answered.isEmpty else { return }
        // This node may have learned meanwhile that it is a witness, which has no state to read (rule X3).
        if isWitness {
            for answered in followerReads.answered { fail(answered.read, .witness) }
            followerReads.answered = []
        }
        let reached = applySubmitted
        followerReads.answered.removeAll { answered in
            guard answered.index <= reached else { return false }
            effects.append(.readReady(answered.read.id, answered.proof))
            return true
        }
        disarmFollowerReads()
    }

    /// Asks the leader again, because the question or its answer was lost or the state machine is behind. Reads fail
    /// after several attempts, or when no leader is elected (rule R3).
    mutating func followerReadsDeadlineReached() {
        times.followerReads = .distantFuture
        // An election costs no attempt.
        if leader != nil || !expectsLeader {
            for read in followerReads.removeExpired() { fail(read, .unconfirmed) }
        }
        // Only the answer to the last question counts. On a long link, none would arrive if questions came too often.
        if followerReads.isAsking, now - times.question.asked >= times.question.patience {
            followerReads.isAsking = false
            times.question.patience = min(2 * (now - times.question.asked), longestPatience)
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
    /// Answers that already arrived stay valid.
    mutating func repeatUnansweredReads() {
        guard !followerReads.isEmpty else { return }
        for read in followerReads.takeUnanswered() {
            if role == .leader {
                serve(.call(read.id), read.kind)
            } else if leader == nil, read.kind != .follower {
                fail(read, .notLeader(nil))
            } else {
                followerReads.waiting.append(read)
            }
        }
        askLeader()
        disarmFollowerReads()
    }

    mutating func failFollowerReads() {
        for read in followerReads.takeUnanswered() { fail(read, .fenced) }
        for answered in followerReads.answered { effects.append(.readFailed(answered.read.id, .fenced)) }
        followerReads.answered = []
        disarmFollowerReads()
    }

    private mutating func disarmFollowerReads() {
        if followerReads.isEmpty { times.followerReads = .distantFuture }
    }

    /// Fails a read. If only the leader's confirmation is missing, a read that accepts old state learns how old the
    /// state is.
    private mutating func fail(_ read: FollowerReads.Read, _ why: Rejection) {
        switch (read.kind, why) {
        case (.stale, .notLeader), (.stale, .unconfirmed):
            effects.append(.readFailed(read.id, .tooStale(age: times.visible.map { now - $0.asked })))
        default: effects.append(.readFailed(read.id, why))
        }
    }

    // MARK: Answers to followers

    /// Handles a peer's request for a read index. A new request replaces the peer's earlier one, so each peer has at
    /// most one.
    mutating func receive(_ question: ReadIndex, from sender: Member) {
        guard isMember(sender) else { return }
        let asker = ReadQuestion(member: sender, start: question.start, number: question.number, asked: question.asked)
        guard role == .leader, question.term == term else {
            answer(asker, nil)
            return
        }
        func isSuperseded(_ asker: ReadAsker) -> Bool {
            if case .peer(let question) = asker { question.member == sender } else { false }
        }
        leadership.reads.held.removeAll { isSuperseded($0.asker) }
        leadership.reads.unconfirmed.removeAll { isSuperseded($0.asker) }
        serve(.peer(asker), .follower)
    }

    mutating func answer(_ question: ReadQuestion, _ index: LogIndex?) {
        send(
            .readIndexReply(
                ReadIndexReply(
                    term: term, start: question.start, number: question.number, asked: question.asked, index: index)),
            to: question.member)
    }
}
