import RaftMembership

// Disks that are full (rule D4) or stall (rule D5).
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
            shortenLog(keepingAtMost: options.logRetained)
            if role == .leader {
                // Other nodes may commit these proposals, but it is unknown when this node can apply them.
                times.waiters = min(times.waiters, now + 4 * options.electionTimeout.upperBound)
            }
        }
        askLater()
        // Tell the leader how much is durable, and that no more will be for now.
        sendOwedReplies()
        transferIfUnableToServe()
    }

    /// Schedules an early check for free space, because the log was compacted.
    mutating func askSoon() {
        guard logSpace.isFull else { return }
        times.diskBackoff = 0
        askLater()
    }

    private mutating func askLater() {
        let shortest = options.electionTimeout.upperBound
        times.diskBackoff = max(shortest, min(2 * times.diskBackoff, Self.longestBackoff))
        times.disk = now + times.diskBackoff
    }

    mutating func diskDeadlineReached() {
        times.disk = .distantFuture
        guard logSpace.isFull else { return }
        // The last snapshot may have failed, or have begun before the last entries were applied (rule D14).
        shortenLog(keepingAtMost: options.logRetained)
        effects.append(.probeDisk(bytes: log.rejectedBytes))
    }

    mutating func diskProbed(_ hasSpace: Bool) {
        guard logSpace.isFull, logSpace.retried == nil else { return }
        guard hasSpace else { return askLater() }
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
            times.waiters = .distantFuture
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

    /// Whether no further entries will become durable for now, so that an answer need not wait for them.
    var isStuck: Bool { logSpace.isFull && !log.isWritingEntries }

    /// Returns the entries that this node can accept from a leader. If its disk is full, these are the entries that the
    /// log already has, and all entries up to the last no-op or configuration, for which some space is reserved.
    func admitted(_ entries: EntryBatch) -> EntryBatch {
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

    /// Records whether a peer's disk has space. A peer without space gets only probes, at growing intervals (rule P5).
    /// Its heartbeat replies show when it has space again.
    mutating func updateDiskState(of slot: Int, isDiskFull: Bool) {
        guard peers[slot].isDiskFull != isDiskFull else { return }
        peers[slot].isDiskFull = isDiskFull
        effects.append(.trace(.peerSpaceChanged(peers[slot].member.id, isDiskFull: isDiskFull)))
        guard peers[slot].mode != .snapshot else { return }
        // A new leader's `matchIndex` of zero means "unknown". Resuming there would send the whole log or a snapshot.
        let next = peers[slot].matchIndex > .zero ? peers[slot].matchIndex.next : peers[slot].nextIndex
        if isDiskFull {
            peers[slot].beginStream()
            peers[slot].nextIndex = next
            peers[slot].isProbing = true
            peers[slot].times.stalledSince = nil
            peers[slot].times.probeBackoff = options.electionTimeout.upperBound
            peers[slot].times.nextProbeAt = now + options.electionTimeout.upperBound
        } else if peers[slot].isProbing {
            peers[slot].times.probeBackoff = 0
            restart(slot, from: next)
        }
    }

    // MARK: A disk that hangs

    /// Whether the oldest pending write takes too long (rule D5).
    func isDiskStalled() -> Bool {
        guard let oldest = times.writes.first else { return false }
        return now - oldest.submitted > options.diskStall
    }

    /// Whether the other voters are a quorum without this node. If not, an election would need a write to this disk,
    /// and nobody could add a new incarnation of this node.
    var canOthersElect: Bool {
        let own = ownSlot
        return quorum.isSatisfied { $0 != own }
    }

    /// The highest index that is durable on a quorum without this leader.
    private var indexStoredByOthers: LogIndex {
        let own = ownSlot
        return quorum.greatestReached(lowest: LogIndex.zero) { slot in
            slot == own || peers[slot].isSuspect ? .zero : peers[slot].matchIndex
        }
    }

    /// Measures for how long this leader has lacked entries that the others have stored. Runs with each heartbeat.
    mutating func measureDiskLag() {
        let stored = indexStoredByOthers
        times.diskLag.update(reached: log.flushed, next: stored, at: times.now)
    }

    /// Writes the hard state if commits may have waited for a read during `diskStall`. Runs with each heartbeat.
    ///
    /// Only a pending write shows that a disk hangs. But a leader at its limit of uncommitted entries appends nothing,
    /// not even a pulse. If its quorum needs a peer for which it cannot read, it would lead for ever (rules D5, P8).
    mutating func probeDiskIfBlocked() {
        // A transfer that times out is offered again and forgets its read, so any unfinished one counts.
        let isReading = progress.contains(where: \.isReading) || transfers.contains { $0.phase != .catchingUp }
        let isBlocked = isReading && commitIndex < log.last.index && times.writes.isEmpty && !logSpace.isFull
        guard isBlocked else {
            times.diskProbe = .distantFuture
            return
        }
        times.diskProbe = min(times.diskProbe, now + options.diskStall)
        guard now >= times.diskProbe else { return }
        times.diskProbe = .distantFuture
        persist()
    }

    /// Whether a leader with a stalled disk gives way (rule D5).
    ///
    /// Disks often share their storage and stall together, and an election would then only prolong the outage. So the
    /// others must have stored what this leader could not. They need a lead of `diskStall`, because one of several
    /// equally slow disks is always the last. A very long stall needs no such evidence: it may itself keep entries
    /// from the others, or they may be able to reach a voter that this leader cannot.
    var mustStepDownForDisk: Bool {
        let isOutpaced = times.diskLag.waited(at: now) > options.diskStall
        return canOthersElect && (isOutpaced || stallTime > 5 * options.diskStall)
    }

    /// Keeps the leadership while the disk stalls and no quorum does better. Waiting calls fail with an unknown outcome
    /// after some time (rules D5, W1).
    mutating func waitForDisk() {
        guard times.waiters == .distantFuture, indexStoredByOthers <= log.flushed else { return }
        times.waiters = now + 4 * options.diskStall
        effects.append(.trace(.diskStalled(milliseconds: stallTime / 1_000_000, leadsOn: true)))
    }

    /// Lets callers wait without a time limit again, once no write is late.
    mutating func endWaitForDisk() {
        if !logSpace.isFull, !isDiskStalled() {
            times.waiters = .distantFuture
        }
    }

    /// The age of the oldest pending write in nanoseconds; zero if there is none.
    private var stallTime: UInt64 { now - (times.writes.first?.submitted ?? now) }

    /// Gives up the leadership because this disk stalls, without waiting for any write. Other nodes may commit what was
    /// proposed here, so its outcome is unknown (rule D5).
    mutating func stepDownForDiskStall() {
        effects.append(.trace(.diskStalled(milliseconds: stallTime / 1_000_000, leadsOn: false)))
        if let slot = successors.first(where: { peers[$0].matchIndex == log.last.index }) {
            endLease()
            send(.timeoutNow(TimeoutNow(term: term, last: log.last)), to: peers[slot].member)
        }
        becomeFollower(of: nil)
        effects.append(.abandon)
    }
}
