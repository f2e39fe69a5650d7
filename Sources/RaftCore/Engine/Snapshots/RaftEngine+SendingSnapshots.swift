import RaftMembership

// A leader's side of InstallSnapshot (§7). It sends chunks within a window while other peers get entries, continues
// where the peer has stopped, and extends its timeouts while the peer makes progress (rules S5, S6).
extension RaftEngine {
    /// Returns the position in `transfers` of the snapshot transfer to a peer; nil if there is none.
    func transferIndex(_ slot: Int) -> Int? { transfers.firstIndex { $0.member == peers[slot].member } }

    /// Offers the peer a snapshot, because the log no longer has the entries that it needs. The peer answers how much
    /// of the snapshot it already has.
    mutating func offerSnapshot(to slot: Int) {
        // A removed node gets a snapshot too: it contains the configuration without that node, and a node so far behind
        // cannot learn of its removal in another way.
        guard snapshots.newest != nil || transferIndex(slot) != nil else { return }
        peers[slot].beginAttempt()
        peers[slot].mode = .snapshot
        if !canResumeSnapshotTransfer(to: slot) {
            beginSnapshotTransfer(to: slot)
        }
        if peers[slot].matchIndex == .zero {
            invite(peers[slot].member)
        }
        guard let at = transferIndex(slot), transfers[at].phase != .opening else {
            peers[slot].times.nextProbeAt = now + options.electionTimeout.upperBound
            return
        }
        leadership.transfers[at].phase = .offered
        leadership.transfers[at].isReading = false
        backOff(slot)
        sendChunk([], at: 0, of: transfers[at].snapshot, to: slot)
    }

    /// Retries an offer after a timeout, or probes a voter that has the whole body and that the quorum needs.
    ///
    /// That voter can store entries while its state machine is being restored, which may never complete (rules S6, H2).
    mutating func retrySnapshotTransfer(to slot: Int) {
        guard let at = transferIndex(slot), transfers[at].isBodyDelivered, isAwaitedByQuorum(slot) else {
            return offerSnapshot(to: slot)
        }
        restartReplication(to: slot, from: transfers[at].snapshot.last.index.next)
    }

    /// Returns whether the peer's snapshot transfer can resume: it covers `index`, and the log has the entries that
    /// follow it.
    func canResumeSnapshotTransfer(to slot: Int, through index: LogIndex = .zero) -> Bool {
        guard let at = transferIndex(slot), transfers[at].phase != .catchingUp else { return false }
        return transfers[at].snapshot.last.index >= max(index, log.base.index)
    }

    /// Replaces the peer's snapshot transfer with one that covers `index`, unless none can begin now.
    mutating func beginSnapshotTransfer(to slot: Int, through index: LogIndex = .zero) {
        let peer = peers[slot].member
        leadership.transfers.removeAll { $0.member == peer }
        guard !isBackingOff(from: peer) else { return }
        // A wrong state must not spread, and the snapshot files of this node may have it too (H4).
        guard !isQuarantined, !preservesState(of: slot) else { return }
        // The established release is about to lead, and only its state is known to be right (T4).
        let isYielding = condition.fitness.runsOtherRelease && leadership.admission.obstacle == .transferring
        guard !isYielding else { return }
        let hasFile = hasSnapshotFile && !snapshots.isCorrupt && newestSnapshot >= index
        if snapshots.isStored, !hasFile {
            // A view is expensive, so none is opened for a peer that is silent.
            guard isRecentlyActive(slot), let position = appliedPosition else { return }
            snapshots.lastOrder += 1
            addTransfer(of: position, to: peer, streamOrder: snapshots.lastOrder, pinnedFrom: log.appendedBytes)
            effects.append(.openSnapshotStream(snapshots.lastOrder, position, for: peer.id))
        } else if let newest = snapshots.newest, newest.last.index >= index {
            addTransfer(of: newest, to: peer, streamOrder: nil, pinnedFrom: snapshots.bytesAtLast)
            effects.append(.openSnapshot(newest))
            effects.append(.trace(.snapshotOffered(peer.id, newest.id)))
        } else {
            takeSnapshot()
        }
    }

    private mutating func addTransfer(of snapshot: Snapshot, to peer: Member, streamOrder: UInt64?, pinnedFrom: UInt64)
    {
        let meter = TransferMeter(pinnedFrom: pinnedFrom, appendedBytes: log.appendedBytes, at: now)
        leadership.transfers.append(
            SnapshotTransfer(member: peer, snapshot: snapshot, streamOrder: streamOrder, meter: meter))
    }

    /// Offers the snapshot of a stream, now that its size and checksum are known.
    mutating func streamOpened(_ order: UInt64, as snapshot: Snapshot) {
        guard let at = transfers.firstIndex(where: { $0.streamOrder == order && $0.phase == .opening }),
            let slot = peerSlot(of: transfers[at].member)
        else { return }
        leadership.transfers[at].open(as: snapshot)
        effects.append(.trace(.snapshotOffered(peers[slot].member.id, snapshot.id)))
        // After a new connection the peer is probed first. It gets the offer if it still needs it.
        guard !peers[slot].isSuspect else { return }
        if peers[slot].mode == .snapshot {
            offerSnapshot(to: slot)
        } else if peers[slot].asksForSnapshot {
            offerRequestedSnapshot(to: slot)
        }
    }

    /// Schedules the next offer of a snapshot to the peer, with a backoff that grows with each attempt.
    mutating func backOff(_ slot: Int) {
        let probeDelay = max(peers[slot].times.probeBackoff, 4 * options.electionTimeout.upperBound)
        peers[slot].times.nextProbeAt = now + probeDelay
        peers[slot].times.probeBackoff = min(2 * probeDelay, 32 * options.electionTimeout.upperBound)
    }

    private mutating func sendChunk(
        _ bytes: [UInt8], at offset: UInt64, of snapshot: Snapshot, to slot: Int
    ) {
        send(
            .installSnapshot(
                InstallSnapshot(
                    term: term, attempt: peers[slot].attempt, snapshot: snapshot, offset: offset, bytes: bytes)),
            to: peers[slot].member)
    }

    /// Asks storage for the next chunk, if the window and the rate limit allow it.
    mutating func continueSnapshotTransfer(to slot: Int) {
        guard let at = transferIndex(slot) else { return }
        let transfer = transfers[at]
        let chunk = UInt64(options.snapshotChunkBytes)
        guard transfer.phase == .sending, !transfer.isReading, transfer.sent < transfer.snapshot.size,
            transfer.sent - transfer.acknowledged < chunk * UInt64(options.snapshotWindow)
        else { return }
        guard now >= peers[slot].times.nextChunk || isAwaitedByQuorum(slot) else {
            times.transfers = min(times.transfers, peers[slot].times.nextChunk)
            return
        }
        leadership.transfers[at].isReading = true
        effects.append(
            .readSnapshot(
                transfer.snapshot, offset: transfer.sent,
                count: Int(min(chunk, transfer.snapshot.size - transfer.sent)), for: peers[slot].member.id,
                attempt: peers[slot].attempt))
    }

    /// Returns whether no write can commit until a voter has its snapshot. The rate limit is meant to protect writes,
    /// so it is lifted then (rule S6).
    func isAwaitedByQuorum(_ slot: Int) -> Bool { quorum.contains(slot) && !quorum.isSatisfied(by: stores) }

    mutating func snapshotChunkDeadlineReached() {
        times.transfers = .distantFuture
        guard role == .leader else { return }
        for slot in progress.indices where peers[slot].mode == .snapshot {
            continueSnapshotTransfer(to: slot)
        }
    }

    /// Sends a chunk that storage has read. `bytes` is nil if the body no longer exists.
    mutating func snapshotRead(
        _ bytes: [UInt8]?, at offset: UInt64, for peer: NodeID, attempt: UInt32
    ) {
        guard role == .leader,
            let slot = progress.firstIndex(where: { $0.member.id == peer && $0.attempt == attempt }),
            peers[slot].mode == .snapshot,
            let at = transferIndex(slot), transfers[at].isReading
        else { return }
        leadership.transfers[at].isReading = false
        // A newer snapshot may have replaced this one, and is offered after the backoff. Or the peer's state must now
        // be preserved, because a split has been found or another voter has returned since the transfer began (H4).
        guard let bytes, !bytes.isEmpty, !preservesState(of: slot) else {
            leadership.transfers.remove(at: at)
            return
        }
        // If the offset differs, a chunk was lost meanwhile and another one must be sent first.
        if transfers[at].sent == offset {
            leadership.transfers[at].sent = offset + UInt64(bytes.count)
            if options.snapshotRate > 0, !isAwaitedByQuorum(slot) {
                let pause = UInt64(bytes.count) * 1_000_000_000 / UInt64(options.snapshotRate)
                peers[slot].times.nextChunk = max(now, peers[slot].times.nextChunk) + pause
            }
            sendChunk(bytes, at: offset, of: transfers[at].snapshot, to: slot)
        }
        continueSnapshotTransfer(to: slot)
    }

    mutating func receive(_ reply: InstallSnapshotReply, from sender: Member) {
        guard let slot = slotOfReply(term: reply.term, attempt: reply.attempt, from: sender),
            peers[slot].mode == .snapshot, let at = transferIndex(slot), transfers[at].phase != .opening,
            transfers[at].snapshot.id == reply.snapshot
        else { return }
        switch reply.outcome {
        case .wants(let offset):
            guard offset <= transfers[at].snapshot.size else { return }
            if offset == 0, transfers[at].phase == .offered {
                leadership.transfers[at].meter.starts += 1
                guard transfers[at].meter.starts <= Self.maximumStarts else {
                    return abortSnapshotTransfer(to: slot, because: .peerStartsOver)
                }
            }
            if leadership.transfers[at].resume(at: offset) {
                // Progress extends the timeout (rule S6). A learner that receives a large state is not stuck (D§4.2.1).
                peers[slot].times.lastProgress = now
                let size = transfers[at].snapshot.size
                leadership.transfers[at].meter.record(offset: offset, of: size, at: now)
                peers[slot].times.probeBackoff = 0
                peers[slot].times.nextProbeAt = now + 4 * options.electionTimeout.upperBound
            }
            continueSnapshotTransfer(to: slot)
        case .installed(let index):
            leadership.transfers[at].phase = .catchingUp
            leadership.transfers[at].meter.lastProgress = now
            if index >= log.last.index {
                completeSnapshotTransfer(to: slot)
            }
            peers[slot].times.probeBackoff = 0
            // A peer that has halted for a repair asks for a newer snapshot next (rule C18).
            peers[slot].times.nextProbeAt = min(peers[slot].times.nextProbeAt, now + options.electionTimeout.upperBound)
            peers[slot].mode = .replicate
            peers[slot].nextIndex = max(peers[slot].matchIndex.next, min(index, log.last.index).next)
            effects.append(.trace(.snapshotDelivered(sender.id, reply.snapshot)))
            acknowledge(slot, through: index)
        case .lacksSpace(let bytes): abortSnapshotTransfer(to: slot, because: .peerLacksSpace(bytes))
        }
    }
}
