import RaftMembership

// A disk that is full (rule D4).
//
// Entries that a full disk rejected stay in memory. The leader's window or its limit of uncommitted bytes bounds their
// size. They are not durable, so they are not acknowledged, counted or applied. Writes of the hard state, purges and
// snapshots continue. A no-op or a configuration is written together with the entries rejected before it, because the
// log on disk must have no gaps.
extension RaftEngine {
    private static let longestBackoff: UInt64 = 10_000_000_000

    mutating func writesRejected(_ ids: [WriteID], _ reason: String) {
        for id in ids {
            log.rejected(id)
            times.writes.removeAll { $0.id == id }
        }
        if health.logSpace.recordRejection(of: ids) {
            effects.append(.trace(.diskFilled(reason)))
            compactLog(keepingAtMost: options.logRetained)
            if role == .leader {
                // Other nodes may commit these proposals, but it is unknown when this node can apply them.
                times.proposalExpiry = min(times.proposalExpiry, now + 4 * options.electionTimeout.upperBound)
            }
        }
        scheduleSpaceProbe()
        // Report to the leader how much is durable, and that no more will be for now.
        sendDeferredReplies()
        transferLeadershipIfUnfit()
    }

    /// Schedules an early check for free space, because the log was compacted.
    mutating func scheduleEarlySpaceProbe() {
        guard logSpace.isFull else { return }
        times.diskBackoff = 0
        scheduleSpaceProbe()
    }

    private mutating func scheduleSpaceProbe() {
        let shortest = options.electionTimeout.upperBound
        times.diskBackoff = max(shortest, min(2 * times.diskBackoff, Self.longestBackoff))
        times.disk = now + times.diskBackoff
    }

    mutating func diskDeadlineReached() {
        times.disk = .distantFuture
        guard logSpace.isFull else { return }
        // The last snapshot may have failed, or have begun before the last entries were applied (rule D14).
        compactLog(keepingAtMost: options.logRetained)
        effects.append(.probeDisk(bytes: log.rejectedBytes))
    }

    mutating func diskProbed(_ hasSpace: Bool) {
        guard logSpace.isFull, logSpace.retried == nil else { return }
        guard hasSpace else { return scheduleSpaceProbe() }
        guard let first = log.firstRejected else {
            // No rejected entry is left, because a new leader's log replaced them.
            handleSpaceFreed()
            return
        }
        let write = persist(truncateAfter: max(first.previous, log.base.index))
        health.logSpace.retry(with: write)
    }

    /// Clears `isFull` after a successful retry.
    mutating func retrySucceeded() {
        times.diskBackoff = 0
        handleSpaceFreed()
    }

    private mutating func handleSpaceFreed() {
        health.logSpace.recover()
        times.disk = .distantFuture
        if role == .leader {
            times.proposalExpiry = .distantFuture
        }
        effects.append(.trace(.diskFreed))
    }

    /// Adds all rejected entries to a write that changes the log, so that it continues the log on disk without a gap.
    mutating func addRejectedEntries(
        truncateAfter: inout LogIndex?, entries: inout EntryBatch, hardStateChanged: inout Bool
    ) {
        guard let first = log.firstRejected else { return }
        let unwritten = log.gatherUnwritten(from: first)
        truncateAfter = max(first.previous, log.base.index)
        entries = unwritten.entries
        hardStateChanged = hardStateChanged || unwritten.changesHardState
    }

    // MARK: Followers

    /// Whether no further entries will become durable for now, so that a reply need not wait for them.
    var isBlockedByFullDisk: Bool { logSpace.isFull && !log.isWritingEntries }

    /// Returns the entries that this node can accept from a leader. If its disk is full, these are the entries that the
    /// log already has, and all entries up to the last no-op or configuration, for which some space is reserved.
    func acceptablePrefix(of entries: EntryBatch) -> EntryBatch {
        guard logSpace.isFull, !entries.isEmpty else { return entries }
        for position in (0..<entries.count).reversed() {
            let id = entries.id(at: position)
            let isKnown = id.index <= log.base.index || log.terms.term(at: id.index) == id.term
            guard isKnown || entries.kind(at: position).mayUseReserve else { continue }
            return entries.slice(from: entries.firstIndex, maxCount: position + 1)
        }
        return .empty
    }

    // MARK: Leaders

    /// Records whether a peer's disk has space. A peer without space gets only probes, with exponential backoff
    /// (rule P5). Its heartbeat replies show when it has space again.
    mutating func updateDiskState(of slot: Int, isDiskFull: Bool) {
        guard peers[slot].isDiskFull != isDiskFull else { return }
        peers[slot].isDiskFull = isDiskFull
        effects.append(.trace(.peerSpaceChanged(peers[slot].member.id, isDiskFull: isDiskFull)))
        guard peers[slot].mode != .snapshot else { return }
        // A new leader's `matchIndex` of zero means "unknown". Resuming there would send the whole log or a snapshot.
        let next = peers[slot].matchIndex > .zero ? peers[slot].matchIndex.next : peers[slot].nextIndex
        if isDiskFull {
            peers[slot].beginAttempt()
            peers[slot].nextIndex = next
            peers[slot].isProbing = true
            peers[slot].times.stalledSince = nil
            peers[slot].times.probeBackoff = options.electionTimeout.upperBound
            peers[slot].times.nextProbeAt = now + options.electionTimeout.upperBound
        } else if peers[slot].isProbing {
            peers[slot].times.probeBackoff = 0
            restartReplication(to: slot, from: next)
        }
    }
}
