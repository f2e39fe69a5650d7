import RaftMembership

// A follower's side of log replication (§5.3): accepting a leader's entries, answering, repairing damaged entries, and
// the log of a witness.
extension RaftEngine {
    mutating func receive(_ request: AppendEntries, from sender: Member) {
        guard acknowledgeLeader(sender, term: request.term) else {
            // The sender learns the higher term from the reply (rule V9). The reply uses stream 0, which no leader
            // uses, so the sender ignores the rest even if it leads this term by now (rule P3).
            if !isFenced {
                reply(to: sender, stream: 0, sequence: request.sequence, .conflict(hint: .zero))
            }
            return
        }
        times.leaderCommit = request.leaderCommit
        times.lastRequest = now
        if isUnreadable(request.previous) {
            reportDamage(to: sender, stream: request.stream)
            return
        }
        guard matches(request.previous) else {
            let hint = conflictHint(for: request.previous)
            effects.append(.trace(.conflict(sender.id, request.previous.index)))
            // A conflict acknowledges nothing, so the reply need not wait for the disk.
            reply(to: sender, stream: request.stream, sequence: request.sequence, .conflict(hint: hint))
            return
        }
        let entries = admitted(request.entries)
        guard take(entries) else { return }
        let proven = max(request.previous.index, entries.isEmpty ? .zero : entries.lastIndex)
        verified = max(verified, proven)
        commit(upTo: min(request.leaderCommit, proven))
        owedAppendReply = OwedReply(stream: request.stream, number: request.sequence)
        // Entries that are already on disk are acknowledged at once, the others when they are written (rule L10).
        if matchedIndex == verified || isStuck { sendOwedReplies() }
    }

    mutating func receive(_ heartbeat: Heartbeat, from sender: Member) {
        guard acknowledgeLeader(sender, term: heartbeat.term) else {
            if !isFenced {
                replyToHeartbeat(
                    from: sender, OwedReply(stream: 0, number: heartbeat.round, hasMatch: false))
            }
            return
        }
        times.forwarding.note(heartbeat, at: now, afterSilence: options.electionTimeout.upperBound)
        if isUnreadable(heartbeat.previous) {
            reportDamage(to: sender, stream: heartbeat.stream)
            return
        }
        // A leader sends entries or a snapshot to a node that is behind. Otherwise the index was wrong (rule N6).
        if now > times.lastRequest + options.electionTimeout.upperBound, snapshots.receiving == nil {
            times.leaderCommit = .zero
        }
        // Checked like any other request (rule L3).
        let hasMatch = matches(heartbeat.previous)
        if hasMatch {
            verified = max(verified, heartbeat.previous.index)
            commit(upTo: min(heartbeat.leaderCommit, heartbeat.previous.index))
        }
        owedHeartbeatReply = OwedReply(stream: heartbeat.stream, number: heartbeat.round, hasMatch: hasMatch)
        // The reply waits until a new term is durable, but never for entries (rule L10).
        if !log.isHardStatePending { sendOwedHeartbeatReply() }
    }

    /// Accepts the sender of a request as the leader of its term. Returns false if it is not.
    mutating func acknowledgeLeader(
        _ sender: Member, term senderTerm: Term
    ) -> Bool {
        if senderTerm < term { return false }
        if senderTerm > term {
            adopt(senderTerm, leader: sender)
        } else if role == .leader {
            // A wrong claim must not stop the real leader (rule N6).
            ignore("node \(sender.id) claims to lead term \(term), which this node leads")
            return false
        } else if role != .follower || leader != sender {
            if let leader, leader != sender {
                ignore("nodes \(leader.id) and \(sender.id) both claim to lead term \(term)")
                return false
            }
            becomeFollower(of: sender)
        }
        times.lastLeaderContact = now
        bind()
        times.electionTimeouts = 0
        resetElectionDeadline()
        return true
    }

    /// Whether the log has the entry that the leader's request builds on. Entries that a snapshot covers match any
    /// leader (rule L5).
    private func matches(_ previous: LogID) -> Bool {
        if previous.index <= log.base.index { return true }
        return log.terms.term(at: previous.index) == previous.term
    }

    /// Returns the last entry of this log that may match the leader's log. It is always below `previous` (rule L6), and
    /// never below the commit index, because every leader has the committed entries.
    private func conflictHint(for previous: LogID) -> LogID {
        var index = min(log.last.index, previous.index.previous)
        if index > log.base.index { index = min(index, log.terms.lastIndex(withTermAtMost: previous.term)) }
        index = max(index, min(commitIndex, previous.index.previous))
        return LogID(term: log.terms.term(at: index) ?? log.base.term, index: index)
    }

    /// Appends the entries that the log does not have, after removing entries that conflict (rules L1, L2). Returns
    /// false if the entries were rejected.
    private mutating func take(_ entries: EntryBatch) -> Bool {
        guard !entries.isEmpty else { return true }
        var position = max(0, log.base.index - entries.firstIndex + 1)
        while position < entries.count {
            let index = entries.firstIndex + position
            guard index <= log.last.index, log.terms.term(at: index) == entries.term(at: position) else { break }
            position += 1
        }
        guard position < entries.count else { return true }
        let fresh = entries.slice(from: entries.firstIndex + position)
        guard fresh.term(at: fresh.count - 1) <= term else {
            // Ignoring the entry is safe, so the node reports it and continues.
            effects.append(.trace(.protocolViolation("the leader of term \(term) sent an entry of a later term")))
            return false
        }
        guard fresh.term(at: 0) >= (log.terms.term(at: fresh.firstIndex.previous) ?? log.base.term) else {
            reject("the leader of term \(term) sent entry \(fresh.firstIndex) with a term below the one before")
            return false
        }
        guard checkMeaning(of: fresh), admits(fresh) else { return false }
        if damage != nil, fresh.firstIndex == log.last.index.next { return repair(with: fresh) }
        let isConflict = fresh.firstIndex <= log.last.index
        if isConflict {
            guard fresh.firstIndex > max(commitIndex, hard.commitHint) else {
                reject("the leader of term \(term) would overwrite committed entry \(fresh.firstIndex)")
                return false
            }
            truncate(after: fresh.firstIndex.previous)
        }
        var cut = isConflict ? fresh.firstIndex.previous : nil
        if isConflict, damage != nil {
            // Everything after a conflict conflicts too. It is removed only after the hard state no longer marks it as
            // uncertain.
            endDamage()
            persist(truncateAfter: cut)
            cut = nil
        }
        log.append(fresh)
        adoptConfigurations(in: fresh)
        // Never write what this node cannot read: it could not start again (rule L13).
        if isFenced { return false }
        persist(truncateAfter: cut, entries: fresh)
        log.evict(downTo: options.cacheBytes)
        return true
    }

    private mutating func truncate(after index: LogIndex) {
        effects.append(.trace(.truncated(after: index, lost: log.last.index - index)))
        log.truncate(after: index)
        verified = min(verified, index)
        effects.append(.abandon(after: index))
        // A configuration ends when its entry is removed (rule M2).
        if effective.id.index > index {
            let lowest = max(index, committed.id.index)
            configurations.removeAll { $0.id.index > lowest }
            configurationChanged()
        }
    }

    /// Checks entries before anything of them is written. Rejects an entry of a kind or with extensions that this
    /// release does not know (rule L13), and a configuration that is invalid or belongs to another cluster.
    private mutating func checkMeaning(of batch: EntryBatch) -> Bool {
        if batch.isPlain { return true }
        for position in 0..<batch.count {
            let kind = batch.kind(at: position)
            guard kind.isKnown else {
                reject(
                    "entry \(batch.id(at: position)) is of kind \(kind.rawValue), which only a newer release "
                        + "knows; upgrade this node")
                return false
            }
            do {
                try batch.withUnsafeBytes(ofEntryAt: position) { try EntryBatch.checkMeaning(kind, of: $0) }
            } catch {
                reject("entry \(batch.id(at: position)) cannot be applied: \(error); upgrade this node")
                return false
            }
            guard kind == .configuration else { continue }
            do {
                let payload = try batch.withPayload(at: position) { try MembershipCodec.decode($0) }
                guard payload.cluster != hard.cluster else { continue }
                reject("entry \(batch.id(at: position)) belongs to cluster \(payload.cluster)")
            } catch {
                reject("the configuration in entry \(batch.id(at: position)) \(error)")
            }
            return false
        }
        return true
    }

    // MARK: Replies

    /// Whether answers must wait until the current term is on disk (rules L10, V14).
    var isTermPending: Bool { log.isHardStatePending }

    /// The last index up to which the log matches the leader's and is durable on this node (rule L10).
    private var matchedIndex: LogIndex { min(verified, log.flushed) }

    /// Sends the replies that waited for the disk.
    mutating func sendOwedReplies() {
        guard !isTermPending else { return }
        sendOwedHeartbeatReply()
        guard let owed = owedAppendReply, let leader, role == .follower else { return }
        let durable = matchedIndex
        if durable == verified || isStuck { owedAppendReply = nil }
        reply(to: leader, stream: owed.stream, sequence: owed.number, .matched(durable))
    }

    private mutating func sendOwedHeartbeatReply() {
        guard let owed = owedHeartbeatReply, let leader, role == .follower else { return }
        owedHeartbeatReply = nil
        replyToHeartbeat(from: leader, owed)
    }

    private mutating func replyToHeartbeat(from sender: Member, _ owed: OwedReply) {
        send(
            .heartbeatReply(
                HeartbeatReply(
                    term: term, stream: owed.stream, round: owed.number, hasMatch: owed.hasMatch, accepted: verified,
                    matched: min(verified, log.flushed), promise: owed.hasMatch ? promise : 0,
                    lacksRoom: room.isFull, isHalted: halt != nil, fitness: times.succession.own)),
            to: sender)
    }

    private mutating func reply(
        to sender: Member, stream: UInt32, sequence: UInt64, _ outcome: AppendReply.Outcome
    ) {
        var reply = AppendReply(
            term: term, stream: stream, sequence: sequence, outcome: outcome, lacksRoom: room.isFull)
        if case .matched = outcome { reply.promise = promise }
        send(.appendReply(reply), to: sender)
    }

    // MARK: Damaged entries (rule D3)

    /// Whether the leader's request builds on an entry that is damaged on this node.
    func isUnreadable(_ previous: LogID) -> Bool {
        guard let damage else { return false }
        return previous.index > log.last.index || damage.lostSnapshot > .zero
    }

    /// Tells the leader from which index on this node needs the log again. Otherwise the leader would assume that the
    /// node lost acknowledged entries without knowing it.
    mutating func reportDamage(to leader: Member, stream: UInt32) {
        guard let damage else { return }
        send(
            .logDamaged(
                LogDamaged(term: term, stream: stream, intact: log.last, lostSnapshot: damage.lostSnapshot)),
            to: leader)
    }

    /// Replaces damaged entries with entries from the leader. If they match the damaged ones, all entries behind them
    /// stay, because this node may have acknowledged them. If they conflict, the leader's log wins (§5.3). Returns
    /// false if the entries were rejected.
    mutating func repair(with fresh: EntryBatch) -> Bool {
        guard let tail = damage else { return false }
        let conflict = tail.conflict(with: fresh)
        if let conflict, conflict <= hard.commitHint {
            reject("the leader of term \(term) would overwrite committed entry \(conflict)")
            return false
        }
        let before = log.last.index
        log.append(fresh)
        adoptConfigurations(in: fresh)
        if isFenced { return false }
        if let conflict {
            let kept = min(conflict.previous, tail.lastIndex)
            effects.append(.trace(.truncated(after: kept, lost: tail.lastIndex - kept)))
            endDamage()
            // Entries that match replace the damaged ones, because these may have been acknowledged. The same write
            // removes the conflicting entries behind them. The remaining new entries are a separate write, because a
            // full disk may refuse it (rule D4).
            let repairs = kept > before ? fresh.prefix(through: kept) : .empty
            if !repairs.isEmpty || kept < tail.lastIndex {
                persist(truncateAfter: kept < tail.lastIndex ? kept : nil, repairs: repairs)
            }
            if kept < fresh.lastIndex { persist(entries: fresh.slice(from: kept.next)) }
        } else {
            keep(tail, behind: fresh.id(at: fresh.count - 1))
            // These are separate writes: a full disk has reserved room for repairs, but may refuse the entries behind
            // them (rule D4).
            persist(repairs: fresh.prefix(through: tail.lastIndex))
            let behind = fresh.slice(from: max(fresh.firstIndex, tail.lastIndex.next))
            if !behind.isEmpty { persist(entries: behind) }
        }
        log.evict(downTo: options.cacheBytes)
        return true
    }

    /// Keeps the damaged entries behind `last`. They do not count until a leader sends them again. The hard state
    /// records this if they may have followed an entry other than `last`: after a restart, the two parts would
    /// otherwise form a log that no leader ever had. Entries that were uncertain before stay uncertain, because there
    /// may be another such place behind them.
    private mutating func keep(_ tail: DamagedTail, behind last: LogID) {
        let followedIt = tail.term(at: last.index) == last.term
        var tail = tail
        tail.removeFirst(through: last.index)
        guard !tail.isEmpty else { return endDamage() }
        damage = tail
        let isInDoubt = !followedIt && tail.isInDoubt(behind: last)
        if hard.provenThrough > .zero || isInDoubt {
            hard.provenThrough = last.index
        }
    }

    mutating func endDamage() {
        guard damage != nil else { return }
        damage = nil
        hard.provenThrough = .zero
        effects.append(.trace(.logRepaired(log.last.index)))
    }

    /// Decides whether a snapshot at `position` replaces the whole log. Returns false if damaged entries behind it
    /// stay, because this node may have acknowledged them; a leader must send them again before they count. If an entry
    /// of the log contradicts the snapshot, everything behind it belongs to another history (§5.3) and is removed.
    mutating func replacesTail(by position: LogID) -> Bool {
        guard let tail = damage, position.index < tail.lastIndex,
            log.terms.term(at: position.index) ?? position.term == position.term,
            tail.term(at: position.index) ?? position.term == position.term,
            tail.nextTerm(after: position.index) ?? position.term >= position.term,
            position.index <= log.last.index || position.term >= log.last.term
        else {
            endDamage()
            return true
        }
        keep(tail, behind: position)
        return false
    }

    // MARK: Whole logs and those of witnesses (rule X2)

    /// Whether this node is a witness, which stores only the positions of entries. The content of the log decides;
    /// while the log is empty, the configuration does.
    package var isWitness: Bool {
        copy == .positions || (copy == nil && ownSlot.map { membership.members[$0].isWitness } ?? false)
    }

    /// Returns whether the log may accept `batch`. From its first command on, a log has either all bodies or none (rule
    /// X2). If the leader sends the other kind, the configuration has the wrong kind of membership for this node. The
    /// node then stops before it writes anything, and the result is false.
    mutating func admits(_ batch: EntryBatch) -> Bool {
        // The usual case.
        if batch.isPlain, copy == .whole { return true }
        guard let theirs = batch.copy else { return true }
        let own = copy ?? theirs
        if let other = batch.firstEntry(notOf: own) {
            fence(
                "entry \(other) comes \(own == .whole ? "without its body" : "with its body"), and "
                    + Self.otherCopy(own))
            return false
        }
        copy = own
        return true
    }

    /// Returns whether a snapshot may replace the log. Both must have bodies, or neither (rule X2). If not, the node
    /// stops.
    mutating func admits(_ snapshot: Snapshot) -> Bool {
        guard let copy, copy != snapshot.copy else { return true }
        fence(
            "snapshot \(snapshot.last) comes \(copy == .whole ? "without its body" : "with its body"), and "
                + Self.otherCopy(copy))
        return false
    }

    /// Stops the node if the configuration has it as a witness but its data are a full member's, or the reverse (rule
    /// X2).
    mutating func checkOwnCopy() {
        guard let copy, let slot = ownSlot, membership.members[slot].isWitness != (copy == .positions) else { return }
        fence(
            "the configuration has this node as a \(copy == .whole ? "witness" : "full member"), and "
                + Self.otherCopy(copy))
    }

    private static func otherCopy(_ copy: LogCopy) -> String {
        "its data are a \(copy == .whole ? "full member" : "witness")'s: empty its data directory, and start it again"
    }
}
