import RaftMembership

// Reads on a leader (§8, D§6.4), for its own callers and for followers. It confirms them by a round of heartbeats, by
// its lease, or by the request of a follower with which it forms a quorum.
extension RaftEngine {
    /// Returns the reason why this node may not serve reads as a leader; nil if it may (rule R5).
    func ensureLeading() -> Rejection? { role == .leader ? nil : rejection }

    /// Whether this leader has committed an entry of its term. Reads wait until then (rule C8).
    var isServing: Bool { commitIndex >= termStart }

    mutating func requestRead(_ id: ReadID, _ kind: ReadKind) {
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
        for read in held {
            serve(read.requester, read.kind)
        }
    }

    /// Serves a read on a leader, for a local call or for a peer.
    mutating func serve(_ requester: ReadRequester, _ kind: ReadKind) {
        guard isServing else {
            leadership.reads.held.append(PendingReads.Held(requester: requester, kind: kind))
            return
        }
        if let request = requester.peerRequest, formsQuorum(with: request.member) {
            return answer(request, commitIndex)
        }
        if let proof = immediateProof(of: kind) {
            confirm(PendingReads.Read(requester: requester, index: commitIndex, round: readRound, proof: proof))
            releaseReads()
            return
        }
        // A round that starts after the read arrived confirms a state that is current now.
        let proof = kind.proof(confirmedFor: now)
        // A round that is already running started before this read, so it proves nothing for it.
        let round = readRound
        let isIdle = leadership.reads.confirmedRound == round
        let read = PendingReads.Read(requester: requester, index: commitIndex, round: round + 1, proof: proof)
        leadership.reads.unconfirmed.append(read)
        if isIdle {
            startReadRound()
        }
    }

    /// Returns the proof for a read that needs no round of heartbeats; nil if it needs one.
    private func immediateProof(of kind: ReadKind) -> ReadProof? {
        switch kind {
        // No other node can lead before the lease expires (rule R4).
        case .lease: return now < endOfLease ? .lease : nil
        case .stale(let atMost):
            let since = confirmedSince()
            return now - since <= atMost ? .age(since: since, atMost: atMost) : nil
        case .anyAge: return .round
        case .linearizable, .follower: return nil
        }
    }

    /// Returns whether this leader and `peer` are a quorum. The peer's request then shows that no later leader had been
    /// elected when it was sent. It shows nothing about a later moment, so it confirms no other read (rule R9).
    private func formsQuorum(with peer: Member) -> Bool {
        guard let slot = peerSlot(of: peer), !peers[slot].isSuspect else { return false }
        let own = ownSlot
        return quorum.isSatisfied { $0 == own || $0 == slot }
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
            for read in confirmed {
                confirm(read)
            }
            releaseReads()
        }
        if !leadership.reads.unconfirmed.isEmpty, reached == readRound {
            startReadRound()
        }
    }

    /// Completes a confirmed read. A local call then waits for this node's state machine; a peer gets the index and
    /// waits for its own.
    private mutating func confirm(_ read: PendingReads.Read) {
        switch read.requester {
        case .call: leadership.reads.confirmed.append(read)
        case .peer(let request): answer(request, read.index)
        }
    }

    /// Releases confirmed reads once all entries that they must see have been ordered to be applied. The state machine
    /// executes its orders in sequence, so the read then sees these entries.
    mutating func releaseReads() {
        releaseFollowerReads()
        guard !leadership.reads.confirmed.isEmpty else { return }
        let visible = applySubmitted
        leadership.reads.confirmed.removeAll { read in
            guard read.index <= visible, case .call(let id) = read.requester else { return false }
            effects.append(.readReady(id, read.proof))
            return true
        }
    }

    /// Fails all reads that wait on this leader (rule R3).
    mutating func failReads(_ why: Rejection) {
        for requester in leadership.reads.removeAll() {
            switch requester {
            case .call(let id): effects.append(.readFailed(id, why))
            // The peer then asks the next leader.
            case .peer(let request): answer(request, nil)
            }
        }
        if hasFailed {
            failFollowerReads()
        }
    }

    // MARK: Replies to followers

    /// Handles a peer's request for a read index. Each peer has at most one request for each round of heartbeats.
    mutating func receive(_ request: ReadIndex, from sender: Member) {
        guard isMember(sender) else { return }
        let requester = PeerReadRequest(
            member: sender, start: request.start, number: request.number, asked: request.asked)
        guard role == .leader, request.term == term else {
            answer(requester, nil)
            return
        }
        leadership.reads.removeRequest(of: sender)
        serve(.peer(requester), .follower)
    }

    mutating func answer(_ request: PeerReadRequest, _ index: LogIndex?) {
        send(
            .readIndexReply(
                ReadIndexReply(
                    term: term, start: request.start, number: request.number, asked: request.asked, index: index)),
            to: request.member)
    }
}
