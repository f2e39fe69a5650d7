import RaftMembership

/// The state of a follower in one term.
struct Following: Hashable, Sendable {
    /// A reply to the leader that is deferred until a write is durable.
    struct Reply: Hashable, Sendable {
        var attempt: UInt32
        /// The sequence number of the last AppendEntries request, or the round of the last heartbeat.
        var number: UInt64
        var hasMatch = true
    }

    /// The last index up to which the log is known to match the log of this term's leader (rule C2).
    private(set) var verified: LogIndex
    private(set) var appendReply: Reply?
    private(set) var heartbeatReply: Reply?

    init(verified: LogIndex = .zero) { self.verified = verified }

    mutating func verify(through index: LogIndex) { verified = max(verified, index) }

    mutating func truncate(after index: LogIndex) { verified = min(verified, index) }

    /// Records that a snapshot has replaced the log, and with it the entries that were to be acknowledged.
    mutating func reset(to index: LogIndex) {
        verified = index
        appendReply = nil
    }

    mutating func deferReply(to request: AppendEntries) {
        appendReply = Reply(attempt: request.attempt, number: request.sequence)
    }

    mutating func deferReply(to heartbeat: Heartbeat, hasMatch: Bool) {
        heartbeatReply = Reply(attempt: heartbeat.attempt, number: heartbeat.round, hasMatch: hasMatch)
    }

    mutating func clearAppendReply() { appendReply = nil }

    mutating func clearHeartbeatReply() { heartbeatReply = nil }
}

// A follower checks the entries of its leader, appends them, and replies when they are on disk (§5.3).
extension RaftEngine {
    mutating func receive(_ request: AppendEntries, from sender: Member) {
        guard acknowledgeLeader(sender, term: request.term) else {
            // The sender learns the higher term from the reply (rule V9). The reply uses attempt 0, which no leader
            // uses, so the sender ignores the rest even if it leads this term by now (rule P3).
            if !hasFailed {
                reply(to: sender, attempt: 0, sequence: request.sequence, .conflict(hint: .zero))
            }
            return
        }
        leaderCommit = request.leaderCommit
        times.lastRequest = now
        if buildsOnCorruptEntry(request.previous) {
            reportCorruption(to: sender, attempt: request.attempt)
            return
        }
        guard matches(request.previous) else {
            let hint = conflictHint(for: request.previous)
            effects.append(.trace(.conflict(sender.id, request.previous.index)))
            // A conflict acknowledges nothing, so the reply need not wait for the disk.
            reply(to: sender, attempt: request.attempt, sequence: request.sequence, .conflict(hint: hint))
            return
        }
        let entries = acceptablePrefix(of: request.entries)
        guard appendMissing(entries) else { return }
        let proven = max(request.previous.index, entries.isEmpty ? .zero : entries.lastIndex)
        following.verify(through: proven)
        // Entries after `proven` may be left from another leader, so the commit index must not pass it (rule C2).
        commit(upTo: min(request.leaderCommit, proven))
        following.deferReply(to: request)
        // Entries that are already on disk are acknowledged at once, the others when they are written (rule L10).
        if matchedIndex == following.verified || isBlockedByFullDisk {
            sendDeferredReplies()
        }
    }

    mutating func receive(_ heartbeat: Heartbeat, from sender: Member) {
        guard acknowledgeLeader(sender, term: heartbeat.term) else {
            if !hasFailed {
                replyToHeartbeat(
                    from: sender, Following.Reply(attempt: 0, number: heartbeat.round, hasMatch: false))
            }
            return
        }
        if let time = heartbeat.time, log.last.term == term {
            logClock.hear(time, in: term, at: now)
        }
        if buildsOnCorruptEntry(heartbeat.previous) {
            // These reports count for the leader's check-quorum, so this node must also confirm that leader's reads. It
            // can, once its term is durable, and the leader has the report and builds on no entry (rule D3).
            guard !isTermPending else { return }
            reportCorruption(to: sender, attempt: heartbeat.attempt)
            guard heartbeat.previous.index == .zero else { return }
        }
        expireLeaderCommit()
        // A heartbeat builds on what this node has acknowledged. It is checked like any other request, because a node
        // that has lost those entries must not commit others in their place (rule L3).
        let hasMatch = matches(heartbeat.previous)
        if hasMatch {
            following.verify(through: heartbeat.previous.index)
            commit(upTo: min(heartbeat.leaderCommit, heartbeat.previous.index))
        }
        following.deferReply(to: heartbeat, hasMatch: hasMatch)
        // The reply waits until a new term is durable, because it confirms that term. It never waits for entries, or a
        // slow disk would look like a lost quorum (rule L10).
        if !log.isHardStatePending {
            sendDeferredHeartbeatReply()
        }
    }

    /// Accepts the sender of a request as the leader of its term. Returns false if it is not.
    mutating func acknowledgeLeader(
        _ sender: Member, term senderTerm: Term
    ) -> Bool {
        if senderTerm < term { return false }
        if senderTerm > term {
            adopt(senderTerm, leader: sender)
        } else if role == .leader {
            // A false claim must not stop the real leader (rule N6).
            ignoreMessage(because: "node \(sender.id) claims to lead term \(term), which this node leads")
            return false
        } else if role != .follower || leader != sender {
            if let leader, leader != sender {
                ignoreMessage(because: "nodes \(leader.id) and \(sender.id) both claim to lead term \(term)")
                return false
            }
            becomeFollower(of: sender)
        }
        times.lastLeaderContact = now
        extendPromise()
        election.timeouts = 0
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
        if index > log.base.index {
            index = min(index, log.terms.lastIndex(withTermAtMost: previous.term))
        }
        index = max(index, min(commitIndex, previous.index.previous))
        return LogID(term: log.terms.term(at: index) ?? log.base.term, index: index)
    }

    /// Appends the entries that the log does not have, after removing entries that conflict (rules L1, L2). Returns
    /// false if the entries were rejected.
    private mutating func appendMissing(_ entries: EntryBatch) -> Bool {
        guard !entries.isEmpty else { return true }
        var position = max(0, log.base.index - entries.firstIndex + 1)
        while position < entries.count {
            let index = entries.firstIndex + position
            guard index <= log.last.index, log.terms.term(at: index) == entries.term(at: position) else { break }
            position += 1
        }
        guard position < entries.count else { return true }
        let fresh = entries.slice(from: entries.firstIndex + position)
        guard validateTerms(of: fresh), validateContent(of: fresh) else { return false }
        if log.corruption != nil, fresh.firstIndex == log.last.index.next {
            return repair(with: fresh)
        }
        let isConflict = fresh.firstIndex <= log.last.index
        if isConflict {
            guard fresh.firstIndex > max(commitIndex, hard.commitHint) else {
                rejectMessage(because: "the leader of term \(term) would overwrite committed entry \(fresh.firstIndex)")
                return false
            }
            truncate(after: fresh.firstIndex.previous)
        }
        var cut = isConflict ? fresh.firstIndex.previous : nil
        if isConflict, log.corruption != nil {
            // Everything after a conflict conflicts too. It is removed only after the hard state no longer marks it as
            // uncertain.
            clearCorruption()
            persist(truncateAfter: cut)
            cut = nil
        }
        log.append(fresh)
        adoptConfigurations(in: fresh)
        // Never write what this node cannot read: it could not start again (rule L13).
        if hasFailed { return false }
        persist(truncateAfter: cut, entries: fresh)
        log.evict(downTo: options.cacheBytes)
        return true
    }

    private mutating func truncate(after index: LogIndex) {
        assert(role == .follower, "a leader never removes entries from its log (§5.3)")
        effects.append(.trace(.truncated(after: index, lost: log.last.index - index)))
        log.truncate(after: index)
        following.truncate(after: index)
        // A configuration is reverted when its entry is removed (rule M2).
        if effective.id.index > index {
            configurations.truncate(after: index, for: member)
            configurationChanged()
        }
    }

    // MARK: Replies

    /// Whether replies must wait until the current term is on disk (rules L10, V14).
    var isTermPending: Bool { log.isHardStatePending }

    /// The last index up to which the log matches the leader's and is durable on this node (rule L10).
    var matchedIndex: LogIndex { min(following.verified, log.flushed) }

    /// Sends the replies that were deferred until a write was durable.
    mutating func sendDeferredReplies() {
        guard !isTermPending else { return }
        sendDeferredHeartbeatReply()
        guard let deferred = following.appendReply, let leader, role == .follower else { return }
        let durable = matchedIndex
        if durable == following.verified || isBlockedByFullDisk {
            following.clearAppendReply()
        }
        reply(to: leader, attempt: deferred.attempt, sequence: deferred.number, .matched(durable))
    }

    private mutating func sendDeferredHeartbeatReply() {
        guard let deferred = following.heartbeatReply, let leader, role == .follower else { return }
        following.clearHeartbeatReply()
        replyToHeartbeat(from: leader, deferred)
    }

    private mutating func replyToHeartbeat(from sender: Member, _ deferred: Following.Reply) {
        var reply = HeartbeatReply(
            term: term, attempt: deferred.attempt, round: deferred.number, hasMatch: deferred.hasMatch,
            accepted: following.verified,
            matched: min(following.verified, log.flushed), promise: deferred.hasMatch ? promise : 0,
            faults: faults, fitness: condition.fitness, request: requestToLeader)
        reply.space = condition.space
        send(.heartbeatReply(reply), to: sender)
    }

    private mutating func reply(
        to sender: Member, attempt: UInt32, sequence: UInt64, _ outcome: AppendReply.Outcome
    ) {
        var reply = AppendReply(
            term: term, attempt: attempt, sequence: sequence, outcome: outcome, isDiskFull: logSpace.isFull)
        if case .matched = outcome {
            reply.promise = promise
        }
        send(.appendReply(reply), to: sender)
    }
}
