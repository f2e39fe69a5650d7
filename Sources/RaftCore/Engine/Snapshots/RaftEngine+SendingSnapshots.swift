package import RaftMembership

/// A snapshot that a leader is sending to a peer.
package struct SnapshotTransfer: Hashable, Sendable {
    package let member: Member
    package let snapshot: Snapshot
    /// The number of bytes that the peer has written.
    package private(set) var acknowledged: UInt64 = 0
    var sent: UInt64 = 0
    /// Whether the peer has reported how much of the body it has.
    var isAccepted = false
    /// Whether storage is reading a chunk for this transfer.
    var isReading = false
    /// The offset of the last gap that the peer reported. Data after it is sent again only once.
    private(set) var rewoundAt: UInt64?

    init(member: Member, snapshot: Snapshot) {
        self.member = member
        self.snapshot = snapshot
    }

    /// Continues at the offset that the peer asks for. Returns whether that is progress, or the report that the body is
    /// complete.
    mutating func resume(at offset: UInt64) -> Bool {
        if !isAccepted || offset < acknowledged {
            isAccepted = true
            acknowledged = offset
            sent = offset
            rewoundAt = nil
        } else if offset > acknowledged {
            acknowledged = offset
            sent = max(sent, offset)
            rewoundAt = nil
        } else if offset < sent, rewoundAt != offset {
            sent = offset
            rewoundAt = offset
        } else {
            return offset >= snapshot.size
        }
        return true
    }
}

// A leader's side of InstallSnapshot (§7). It sends chunks within a window while other peers get entries, continues
// where the peer has stopped, and extends its timeouts while the peer makes progress (rules S5, S6).
extension RaftEngine {
    /// Offers the peer a snapshot, because the log no longer has the entries that it needs. The peer answers how much
    /// of the snapshot it already has.
    mutating func offerSnapshot(to slot: Int) {
        let peer = peers[slot].member
        // A removed node gets a snapshot too: it contains the configuration without that node, and a node so far behind
        // cannot learn of its removal in another way.
        guard let newest = snapshots.newest else { return }
        peers[slot].beginStream()
        peers[slot].mode = .snapshot
        let transfer: Int
        if let known = transfers.firstIndex(where: { $0.member == peer }),
            transfers[known].snapshot.last.index >= log.base.index
        {
            // Continue the earlier transfer, as long as the log still has the entries that follow its snapshot.
            transfer = known
            leadership.transfers[transfer].isAccepted = false
            leadership.transfers[transfer].isReading = false
        } else {
            leadership.transfers.removeAll { $0.member == peer }
            let isWhole = getsBodies(slot)
            if isWhole, newest.isInState {
                if peers[slot].matchIndex == .zero { invite(peer) }
                return awaitCopy(for: slot)
            }
            let snapshot = isWhole ? newest : newest.withoutBody()
            leadership.transfers.append(SnapshotTransfer(member: peer, snapshot: snapshot))
            transfer = transfers.count - 1
            if isWhole { effects.append(.openSnapshot(newest)) }
            effects.append(.trace(.snapshotOffered(peer.id, newest.id)))
        }
        backOff(slot)
        if peers[slot].matchIndex == .zero { invite(peer) }
        sendChunk([], at: 0, of: transfers[transfer].snapshot, to: slot)
    }

    /// Sets the time at which the peer is offered a snapshot again, later with each attempt.
    mutating func backOff(_ slot: Int) {
        let probeDelay = max(peers[slot].times.probeBackoff, 4 * options.electionTimeout.upperBound)
        peers[slot].times.probeAgain = now + probeDelay
        peers[slot].times.probeBackoff = min(2 * probeDelay, 32 * options.electionTimeout.upperBound)
    }

    private mutating func sendChunk(
        _ bytes: [UInt8], at offset: UInt64, of snapshot: Snapshot, to slot: Int
    ) {
        send(
            .installSnapshot(
                InstallSnapshot(
                    term: term, stream: peers[slot].stream, snapshot: snapshot, offset: offset, bytes: bytes)),
            to: peers[slot].member)
    }

    /// Asks storage for the next chunk, if the window and the rate limit allow it.
    mutating func continueTransfer(to slot: Int) {
        guard let at = transfers.firstIndex(where: { $0.member == peers[slot].member }) else { return }
        let transfer = transfers[at]
        let chunk = UInt64(options.snapshotChunkBytes)
        guard transfer.isAccepted, !transfer.isReading, transfer.sent < transfer.snapshot.size,
            transfer.sent - transfer.acknowledged < chunk * UInt64(options.snapshotWindow)
        else { return }
        guard now >= peers[slot].times.nextChunk else {
            times.transfers = min(times.transfers, peers[slot].times.nextChunk)
            return
        }
        leadership.transfers[at].isReading = true
        effects.append(
            .readSnapshot(
                transfer.snapshot, offset: transfer.sent,
                count: Int(min(chunk, transfer.snapshot.size - transfer.sent)), for: peers[slot].member.id,
                stream: peers[slot].stream))
    }

    mutating func transfersDeadlineReached() {
        times.transfers = .distantFuture
        guard role == .leader else { return }
        for slot in progress.indices where peers[slot].mode == .snapshot { continueTransfer(to: slot) }
    }

    /// Sends a chunk that storage has read. `bytes` is nil if the body no longer exists.
    mutating func snapshotRead(
        _ bytes: [UInt8]?, at offset: UInt64, for peer: NodeID, stream: UInt32
    ) {
        guard role == .leader,
            let slot = progress.firstIndex(where: { $0.member.id == peer && $0.stream == stream }),
            peers[slot].mode == .snapshot,
            let at = transfers.firstIndex(where: { $0.member == peers[slot].member }), transfers[at].isReading
        else { return }
        leadership.transfers[at].isReading = false
        guard let bytes, !bytes.isEmpty else {
            // A newer snapshot has replaced this one. It is offered after the back-off.
            leadership.transfers.remove(at: at)
            return
        }
        // If the offset differs, a chunk was lost meanwhile and another one must be sent first.
        if transfers[at].sent == offset {
            leadership.transfers[at].sent = offset + UInt64(bytes.count)
            if options.snapshotRate > 0 {
                let pause = UInt64(bytes.count) * 1_000_000_000 / UInt64(options.snapshotRate)
                peers[slot].times.nextChunk = max(now, peers[slot].times.nextChunk) + pause
            }
            sendChunk(bytes, at: offset, of: transfers[at].snapshot, to: slot)
        }
        continueTransfer(to: slot)
    }

    mutating func receive(_ reply: InstallSnapshotReply, from sender: Member) {
        guard let slot = slotOfReply(term: reply.term, stream: reply.stream, from: sender),
            peers[slot].mode == .snapshot, let at = transfers.firstIndex(where: { $0.member == sender }),
            transfers[at].snapshot.id == reply.snapshot
        else { return }
        switch reply.outcome {
        case .wants(let offset):
            guard offset <= transfers[at].snapshot.size else { return }
            if leadership.transfers[at].resume(at: offset) {
                // Progress extends the timeout (rule S6). A learner that receives a large state is not stuck (D§4.2.1).
                peers[slot].times.advanced = now
                peers[slot].times.probeBackoff = 0
                peers[slot].times.probeAgain = now + 4 * options.electionTimeout.upperBound
            }
            continueTransfer(to: slot)
        case .installed(let index):
            leadership.transfers.remove(at: at)
            peers[slot].times.probeBackoff = 0
            peers[slot].mode = .replicate
            peers[slot].nextIndex = max(peers[slot].matchIndex.next, min(index, log.last.index).next)
            effects.append(.trace(.snapshotDelivered(sender.id, reply.snapshot)))
            acknowledge(slot, through: index)
        }
    }
}
