import RaftMembership

/// The reads that wait on a node that does not lead (rule R7). One question to the leader serves all reads that arrived
/// before it was sent.
struct FollowerReads: Hashable, Sendable {
    struct Read: Hashable, Sendable {
        var id: ReadID
        var kind: ReadKind
        /// The number of further attempts before the read fails (rule R3).
        var attemptsLeft = 8
    }

    struct Answered: Hashable, Sendable {
        var read: Read
        /// The index that must be applied before the read is answered.
        var index: LogIndex
        var proof: ReadProof
    }

    /// The number of the last question. Each question has its own (rule R2).
    var number: UInt64 = 0
    /// Whether a question to the leader is waiting for its answer. It covers the reads in `asked`.
    var isAsking = false
    var asked: [Read] = []
    /// Reads that arrived after the question was sent.
    var waiting: [Read] = []
    /// Reads with an answer from the leader, which wait until their index is ordered to be applied.
    var answered: [Answered] = []

    var isEmpty: Bool { asked.isEmpty && waiting.isEmpty && answered.isEmpty }

    /// Removes and returns the reads that the leader has not answered.
    mutating func takeUnanswered() -> [Read] {
        defer { (asked, waiting, isAsking) = ([], [], false) }
        return asked + waiting
    }

    /// Counts one more attempt for each waiting read. Returns the reads that have no attempts left.
    mutating func removeExpired() -> [Read] {
        var givenUp: [Read] = []
        func isGivenUp(_ read: inout Read) -> Bool {
            read.attemptsLeft -= 1
            if read.attemptsLeft <= 0 { givenUp.append(read) }
            return read.attemptsLeft <= 0
        }
        for at in asked.indices.reversed() where isGivenUp(&asked[at]) { asked.remove(at: at) }
        for at in waiting.indices.reversed() where isGivenUp(&waiting[at]) { waiting.remove(at: at) }
        for at in answered.indices.reversed() where isGivenUp(&answered[at].read) { answered.remove(at: at) }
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
}
