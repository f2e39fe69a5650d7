package import RaftMembership

// A transfer that makes progress pins the log until its peer has caught up (rule S13). The leader aborts it when it has
// stalled or costs too much disk space, and backs off before the next one.
extension RaftEngine {
    /// The reason why a transfer is aborted.
    enum AbortReason {
        case stalled
        /// The entries after the snapshot take too much disk space, or have been purged.
        case logTooLong
        /// The stream has failed. With the code `full`, its view retains too much disk space (rule S14).
        case streamFailed(StorageError)
        case peerLacksSpace(UInt64)
        /// The peer keeps discarding what it has received, as it does after an I/O error or a wrong checksum.
        case peerStartsOver
    }

    /// The number of election timeouts for which a peer may be silent, so that it can restart.
    static var restartTimeouts: UInt64 { 128 }
    /// The number of times that a peer may begin one snapshot at its first byte.
    static var maximumStarts: Int { 3 }

    /// Returns whether a transfer keeps the log after the position of this peer from being purged.
    func pinsLog(_ slot: Int) -> Bool {
        guard let at = transferIndex(slot), !logSpace.isFull else { return false }
        if condition.logCapacity != nil || log.last.index - position(of: slot) <= options.logPinned { return true }
        // Without a measurement of the disk, the log may still grow as large as the snapshot.
        return log.appendedBytes - transfers[at].meter.pinnedFrom <= max(transfers[at].snapshot.size, 64 << 10)
    }

    /// Completes or aborts snapshot transfers. A leader calls this with each heartbeat.
    mutating func reviewSnapshotTransfers() {
        guard !transfers.isEmpty || !leadership.transferBackoffs.isEmpty else { return }
        for slot in progress.indices {
            let getsEntries = peers[slot].mode == .replicate && !peers[slot].asksForSnapshot
            if let at = transferIndex(slot) {
                review(at, to: slot, getsEntries: getsEntries)
            } else if getsEntries, peers[slot].matchIndex >= newestSnapshot {
                completeSnapshotTransfer(to: slot)
            }
        }
    }

    private mutating func review(_ at: Int, to slot: Int, getsEntries: Bool) {
        let timeout = options.electionTimeout.upperBound
        let match = peers[slot].matchIndex
        // The peer may have got the state in another way, such as by a restart during the install.
        if getsEntries, match >= transfers[at].snapshot.last.index {
            leadership.transfers[at].phase = .catchingUp
        }
        if transfers[at].phase == .opening, isRecentlyActive(slot) {
            leadership.transfers[at].meter.lastProgress = now
            // A learner that waits for the leader is not stuck (D§4.2.1).
            peers[slot].times.lastProgress = now
        }
        var meter = transfers[at].meter
        if transfers[at].phase == .catchingUp, meter.hasCaughtUp(match, with: log, shortRound: timeout, at: now) {
            return completeSnapshotTransfer(to: slot)
        }
        leadership.transfers[at].meter = meter
        if now - meter.lastProgress > Self.restartTimeouts * timeout {
            abortSnapshotTransfer(to: slot, because: .stalled)
        } else if position(of: slot) < log.base.index {
            abortSnapshotTransfer(to: slot, because: .logTooLong)
        } else if position(of: slot) < newestSnapshot, isTooLarge(pinned: log.appendedBytes - meter.pinnedFrom) {
            abortSnapshotTransfer(to: slot, because: .logTooLong)
            takeSnapshot()
        }
    }

    /// Returns whether a pinned log of this size would soon leave the disk full (rule D4) or low on space (rule D15).
    ///
    /// A third of the log's capacity is always safe, even with half-empty pages and a snapshot file beside it. An
    /// on-disk state needs no such file, so its log may grow until twice the reserve is left.
    private func isTooLarge(pinned bytes: UInt64) -> Bool {
        guard let capacity = condition.logCapacity, bytes > max(capacity / 3, 64 << 10) else { return false }
        return !(snapshots.isStored && condition.hasSurplusSpace)
    }

    /// Unpins the log, and resets the backoff.
    mutating func completeSnapshotTransfer(to slot: Int) {
        let peer = peers[slot].member
        leadership.transfers.removeAll { $0.member == peer }
        leadership.transferBackoffs.removeAll { $0.member == peer }
    }

    // MARK: Aborting

    mutating func streamFailed(_ order: UInt64, _ error: StorageError) {
        guard let transfer = transfers.first(where: { $0.streamOrder == order }), transfer.phase != .catchingUp,
            let slot = peerSlot(of: transfer.member)
        else { return }
        abortSnapshotTransfer(to: slot, because: .streamFailed(error))
    }

    /// Releases the view and the log of a transfer, and doubles the backoff before the next one.
    mutating func abortSnapshotTransfer(to slot: Int, because reason: AbortReason) {
        guard let at = transferIndex(slot) else { return }
        let transfer = leadership.transfers.remove(at: at)
        let peer = transfer.member
        var aborted = describe(transfer, abortedBecause: reason)
        aborted.count += abortedTransfers(to: peer.id)?.count ?? 0
        let delay = options.electionTimeout.upperBound * (4 << min(aborted.count - 1, 7))
        leadership.transferBackoffs.removeAll { $0.member == peer }
        leadership.transferBackoffs.append(TransferBackoff(member: peer, aborted: aborted, retryAt: now + delay))
        effects.append(
            .trace(.snapshotFailed("the snapshot transfer to node \(peer.id) was aborted: \(aborted.reason)")))
        guard peers[slot].mode == .snapshot else { return }
        peers[slot].times.nextProbeAt = now + delay
        // A peer that needs only the state gets entries meanwhile (rules C17, C18).
        if peers[slot].matchIndex > .zero, peers[slot].matchIndex >= log.base.index {
            restartReplication(to: slot, from: peers[slot].matchIndex.next)
        }
    }

    private func describe(_ transfer: SnapshotTransfer, abortedBecause reason: AbortReason)
        -> RaftStatus.AbortedTransfers
    {
        var aborted = RaftStatus.AbortedTransfers(reason: "it made no progress")
        let status = transfer.status(at: now)
        aborted.transferRate = transfer.meter.transferRate(at: now)
        aborted.writeRate = transfer.meter.writeRate(appendedBytes: log.appendedBytes, at: now)
        // The log that would have been written until the end of the body.
        var logBytes: UInt64?
        if let seconds = status?.secondsLeft, let rate = aborted.writeRate {
            logBytes = UInt64(min(Double(seconds + 1) * Double(rate), 1e18))
        }
        switch reason {
        case .stalled: break
        case .peerStartsOver: aborted.reason = "it keeps discarding the snapshot, and its log has the reason"
        case .logTooLong:
            aborted.reason = "the leader could not retain the log that was written meanwhile"
            aborted.nodeLackingSpace = member.id
            aborted.missingBytes = logBytes
        case .streamFailed(let error):
            aborted.reason = String(decoding: error.message.utf8.prefix(500), as: UTF8.self)
            guard error.code == .full else { break }
            aborted.nodeLackingSpace = member.id
            // The spool would have needed the unsent part.
            aborted.missingBytes = logBytes.map { $0 + transfer.snapshot.size - transfer.acknowledged }
        case .peerLacksSpace(let bytes):
            aborted.reason = "its disk is too small for the snapshot"
            aborted.nodeLackingSpace = transfer.member.id
            aborted.missingBytes = bytes
        }
        return aborted
    }

    /// Returns the transfers to a peer that were aborted since it last caught up; nil if there was none.
    package func abortedTransfers(to peer: NodeID) -> RaftStatus.AbortedTransfers? {
        leadership.transferBackoffs.first { $0.member.id == peer }?.aborted
    }

    /// Returns whether the backoff before the next snapshot transfer to a peer is still running.
    func isBackingOff(from peer: Member) -> Bool {
        leadership.transferBackoffs.contains { $0.member == peer && now < $0.retryAt }
    }

    /// Allows the next transfer at once, because the peer may have been restarted with a larger disk.
    mutating func resetTransferBackoff(of peer: Member) {
        guard let at = leadership.transferBackoffs.firstIndex(where: { $0.member == peer }) else { return }
        leadership.transferBackoffs[at].retryAt = now
    }
}
