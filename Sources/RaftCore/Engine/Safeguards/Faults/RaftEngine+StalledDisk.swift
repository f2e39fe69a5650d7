import RaftMembership

// A disk that stalls (rule D5). Heartbeats need no disk, so Raft alone would never replace such a leader, although it
// can apply nothing.
extension RaftEngine {
    /// Checks this leader's disk, and steps down if it stalls while others could do better. Runs with each heartbeat.
    mutating func stepDownIfDiskStalled() {
        measureDiskLag()
        probeDiskIfBlocked()
        guard isDiskStalled() else { return }
        if mustStepDownForDisk {
            stepDownForDiskStall()
        } else {
            scheduleStallTimeout()
        }
    }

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
    private mutating func measureDiskLag() {
        let stored = indexStoredByOthers
        times.diskLag.update(reached: log.flushed, next: stored, at: times.now)
    }

    /// Writes the hard state if commits may have waited for a read during `diskStall`. Runs with each heartbeat.
    ///
    /// Only a pending write shows that a disk has stalled. But a leader at its limit of uncommitted entries appends
    /// nothing, not even a pulse. If its quorum needs a peer for which it cannot read, it would lead forever (rules D5,
    /// P8).
    private mutating func probeDiskIfBlocked() {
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

    /// Whether a leader with a stalled disk must step down (rule D5).
    ///
    /// Disks often share their storage and stall together, and an election would then only prolong the outage. So the
    /// others must have stored what this leader could not. They need a lead of `diskStall`, because one of several
    /// equally slow disks is always the last. A very long stall needs no such evidence: it may itself keep entries
    /// from the others, or they may be able to reach a voter that this leader cannot.
    private var mustStepDownForDisk: Bool {
        // The quorum that was ahead may be none any more, after a membership change or a loss of data.
        let isOutpaced = times.diskLag.waited(at: now) > options.diskStall && indexStoredByOthers > log.flushed
        return canOthersElect && (isOutpaced || stallTime > 5 * options.diskStall)
    }

    /// Schedules the timeout of pending proposals, which then fail with an unknown outcome. The node remains the leader
    /// while its disk stalls and no quorum does better (rules D5, W1).
    private mutating func scheduleStallTimeout() {
        guard times.proposalExpiry == .distantFuture, indexStoredByOthers <= log.flushed else { return }
        times.proposalExpiry = now + 4 * options.diskStall
        effects.append(.trace(.diskStalled(milliseconds: stallTime / 1_000_000, leadsOn: true)))
    }

    /// Cancels the timeout of pending proposals once no write is late.
    mutating func cancelStallTimeout() {
        if !logSpace.isFull, !isDiskStalled() {
            times.proposalExpiry = .distantFuture
        }
    }

    /// The age of the oldest pending write in nanoseconds; zero if there is none.
    private var stallTime: UInt64 { now - (times.writes.first?.submitted ?? now) }

    /// Steps down because this disk stalls, without waiting for any write. Other nodes may commit what was proposed
    /// here, so its outcome is unknown (rule D5).
    private mutating func stepDownForDiskStall() {
        effects.append(.trace(.diskStalled(milliseconds: stallTime / 1_000_000, leadsOn: false)))
        if let slot = successors.first(where: { peers[$0].matchIndex == log.last.index }) {
            revokeLease()
            send(.timeoutNow(TimeoutNow(term: term, last: log.last)), to: peers[slot].member)
        }
        becomeFollower(of: nil)
        effects.append(.abandon)
    }
}
