import RaftMembership

// A log with entries that cannot be read (rule D3). The node reports them to its leader, which resends them.
extension RaftEngine {
    /// Whether the leader's request builds on an entry that is corrupt on this node.
    func buildsOnCorruptEntry(_ previous: LogID) -> Bool {
        guard let corruption = log.corruption else { return false }
        return previous.index > log.last.index || corruption.lostSnapshot > .zero
    }

    /// Tells the leader from which index on this node needs the log again. Otherwise the leader would assume that the
    /// node lost acknowledged entries without knowing it.
    mutating func reportCorruption(to leader: Member, attempt: UInt32) {
        guard let corruption = log.corruption else { return }
        send(
            .logCorrupt(
                LogCorrupt(term: term, attempt: attempt, intact: log.last, lostSnapshot: corruption.lostSnapshot)),
            to: leader)
    }

    /// Replaces corrupt entries with entries from the leader. If they match the corrupt ones, all entries behind them
    /// stay, because this node may have acknowledged them. If they conflict, the leader's log wins (§5.3). Returns
    /// false if the entries were rejected.
    mutating func repair(with fresh: EntryBatch) -> Bool {
        guard let tail = log.corruption else { return false }
        let conflict = tail.conflict(with: fresh)
        if let conflict, conflict <= hard.commitHint {
            rejectMessage(because: "the leader of term \(term) would overwrite committed entry \(conflict)")
            return false
        }
        let before = log.last.index
        log.append(fresh)
        adoptConfigurations(in: fresh)
        if hasFailed { return false }
        if let conflict {
            let kept = min(conflict.previous, tail.lastIndex)
            effects.append(.trace(.truncated(after: kept, lost: tail.lastIndex - kept)))
            clearCorruption()
            // Entries that match replace the corrupt ones, because these may have been acknowledged. The same write
            // removes the conflicting entries behind them. The remaining new entries are a separate write, because a
            // full disk may reject it (rule D4).
            let repairs = kept > before ? fresh.prefix(through: kept) : .empty
            if !repairs.isEmpty || kept < tail.lastIndex {
                persist(truncateAfter: kept < tail.lastIndex ? kept : nil, repairs: repairs)
            }
            if kept < fresh.lastIndex {
                persist(entries: fresh.slice(from: kept.next))
            }
        } else {
            retain(tail, behind: fresh.id(at: fresh.count - 1))
            // These are separate writes: a full disk has reserved space for repairs, but may reject the entries behind
            // them (rule D4).
            persist(repairs: fresh.prefix(through: tail.lastIndex))
            let behind = fresh.slice(from: max(fresh.firstIndex, tail.lastIndex.next))
            if !behind.isEmpty {
                persist(entries: behind)
            }
        }
        log.evict(downTo: options.cacheBytes)
        return true
    }

    /// Retains the corrupt entries behind `last`. They do not count until a leader resends them. The hard state records
    /// this if they may have followed an entry other than `last`: after a restart, the two parts would otherwise form a
    /// log that no leader ever had. Entries that were uncertain before stay uncertain, because there may be another
    /// such place behind them.
    private mutating func retain(_ tail: CorruptTail, behind last: LogID) {
        let followedIt = tail.term(at: last.index) == last.term
        log.repair(through: last.index)
        guard let tail = log.corruption, !tail.isEmpty else { return clearCorruption() }
        let isInDoubt = !followedIt && tail.isInDoubt(behind: last)
        if hard.provenThrough > .zero || isInDoubt {
            hard.provenThrough = last.index
        }
    }

    mutating func clearCorruption() {
        guard log.corruption != nil else { return }
        log.dropCorruption()
        hard.provenThrough = .zero
        effects.append(.trace(.logRepaired(log.last.index)))
    }

    /// Decides whether a snapshot at `position` replaces the whole log. Returns false if corrupt entries behind it
    /// stay, because this node may have acknowledged them; a leader must resend them before they count. If an entry of
    /// the log contradicts the snapshot, everything behind it belongs to another history (§5.3) and is removed.
    mutating func replacesTail(by position: LogID) -> Bool {
        guard let tail = log.corruption, position.index < tail.lastIndex,
            log.terms.term(at: position.index) ?? position.term == position.term,
            tail.term(at: position.index) ?? position.term == position.term,
            tail.nextTerm(after: position.index) ?? position.term >= position.term,
            position.index <= log.last.index || position.term >= log.last.term
        else {
            clearCorruption()
            return true
        }
        retain(tail, behind: position)
        return false
    }

    // MARK: The leader

    /// Handles the report of a peer that its log is corrupt. The leader resends the lost entries, and does not count
    /// them for a quorum until the peer acknowledges them again.
    mutating func receive(_ message: LogCorrupt, from sender: Member) {
        guard let slot = slotOfReply(term: message.term, attempt: message.attempt, from: sender) else { return }
        if peers[slot].matchIndex > .zero {
            effects.append(.trace(.peerCorrupt(sender.id, message.intact.index)))
            peers[slot].matchIndex = .zero
        }
        if message.lostSnapshot > .zero {
            let peer = peers[slot].member
            // A snapshot covers only committed entries, and a leader has all committed entries (§5.4).
            commit(upTo: min(message.lostSnapshot, log.last.index))
            // An older snapshot that is being sent does not replace the lost one.
            leadership.transfers.removeAll { $0.member == peer && $0.snapshot.last.index < message.lostSnapshot }
            guard newestSnapshot >= message.lostSnapshot else {
                // The peer reports the corruption again after a backoff. By then the new snapshot exists.
                takeSnapshot()
                return
            }
            // The peer repeats its report at each heartbeat while the snapshot is being sent. The leader offers the
            // snapshot again only after a backoff.
            if peers[slot].mode == .snapshot, transferIndex(slot) != nil || snapshots.isStored { return }
            offerSnapshot(to: slot)
            return
        }
        restartReplication(to: slot, from: log.lastPossibleMatch(with: message.intact).next)
    }
}
