import RaftMembership
import RaftTracing

// Keeps a node out of the history that a quorum begins after it was rolled back (rule M10).
//
// Voters whose volumes were restored together may elect a leader before an intact node can veto that (rule V19). That
// leader can even use a term again, and write other entries at positions that the intact node has. The consistency
// check compares only index and term, so it would pass, and a snapshot would later replace the only copy of
// acknowledged writes.
//
// A peer is *short* if it was rolled back to before the end of this node's log. That end counts, and not the commit
// index, because a follower learns late that an entry is committed. This node ignores a short leader as long as short
// voters could have elected it, and stops once it knows that they are a quorum.
//
// If this node is elected before it has seen their leader, `replaceLogIfUnverifiable` keeps the histories apart.
//
// Every conclusion rests on a report that was made after the last short peer was found. A process that was paused
// first reads what its peers have sent before their rollback.
extension Driver {
    /// The size of one read when the end of the log is searched for changes.
    private static let scanBytes = 64 << 10

    /// Returns whether a message has the authority of a leader that this node must not follow.
    @inline(never)
    func isFromOtherHistory(_ envelope: Envelope) -> Bool {
        switch envelope.message {
        case .appendEntries, .heartbeat, .installSnapshot, .readIndexReply, .timeoutNow:
            if engine.isRemoved {
                followedWhileRemoved = (envelope.from, engine.knownPeers.lastShortLog)
            }
            return mayLeadOtherHistory(envelope.from)
        default: return false
        }
    }

    /// Acts on the report of a peer that was rolled back: stops this node, or ends the doubt.
    func reviewRollback(of peer: Member) {
        guard phase == .running else { return }
        if engine.knownPeers.shortLog(of: peer) != nil {
            if freshReport(of: peer)?.leading != nil, let end = endOfShortQuorum() {
                return stop(outvotedBy: peer, at: end)
            }
            // What it stores must be this node's history.
            guard engine.trusts(peer) || followsCurrentLeader else { return }
        }
        guard let time = health.proofOfStoring(by: peer, at: now) else { return }
        step(.peerStores(peer, reportedAfter: time))
        if !engine.knownPeers.isRolledBack(peer) {
            host.endDoubt(of: peer, detectedBefore: time, engine)
        }
    }

    private func freshReport(of peer: Member) -> StandingReport? {
        health.report(of: peer, madeAfter: engine.knownPeers.lastShortLog, at: now)
    }

    private var followsCurrentLeader: Bool {
        guard let leader = engine.leader, !mayLeadOtherHistory(leader) else { return false }
        return freshReport(of: leader)?.leading?.term == engine.term
    }

    /// Returns whether `leader` is short, and so are enough voters to elect it, or they have not shown otherwise.
    private func mayLeadOtherHistory(_ leader: Member) -> Bool {
        // A removed node exchanges no reports, so it could never be added again.
        guard engine.knownPeers.shortLog(of: leader) != nil, !engine.isRemoved else { return false }
        // Once it is added, it has that leader's log already. But its configuration may be old, and name voters that no
        // longer report to it.
        if let followed = followedWhileRemoved, followed == (leader, engine.knownPeers.lastShortLog) { return false }
        return engine.hasQuorumOfOthers { engine.knownPeers.shortLog(of: $0) != nil || freshReport(of: $0) == nil }
    }

    /// Returns the lowest entry after which a quorum has lost everything; nil if the short voters are no quorum.
    ///
    /// A node that only connects to this one may be wrong about its identity, so its loss does not count (rule N6).
    private func endOfShortQuorum() -> LogIndex? {
        func end(of voter: Member) -> LogIndex? { host.doubts(voter) ? engine.knownPeers.shortLog(of: voter) : nil }
        let ends = engine.membership.members.compactMap { end(of: $0.member) }.sorted()
        return ends.first { limit in engine.hasQuorumOfOthers { end(of: $0).map { $0 <= limit } ?? false } }
    }

    /// Stops this node. If the quorum has lost nothing of value, the node drops these entries too, and can rejoin.
    private func stop(outvotedBy leader: Member, at end: LogIndex) {
        isOutvoted = true
        let finding =
            "node \(leader.id) leads with voters whose data was rolled back to entry \(end), and this node has the "
            + "entries up to \(engine.log.end)"
        if hasOnlyEmptyEntries(after: end), host.dropEntries(after: end, engine) {
            let reason = "\(finding); none of them changes anything, so it drops them, and rejoins after a restart"
            return fail(NodeFailure(reason, as: .nodeOutdated, code: .amnesiac, cause: .amnesiac))
        }
        host.record(.keptEntries, engine)
        host.storage.flushPeers()
        fail(NodeFailure("\(finding), \(NodeFailure.adviceOnOutvoted(data: host.dataLocation))", as: .nodeFenced))
    }

    /// Returns whether the durable entries after `end` are known to change nothing. It may block, which is acceptable
    /// only because the node stops next.
    private func hasOnlyEmptyEntries(after end: LogIndex) -> Bool {
        guard engine.log.corruption == nil, end >= max(engine.newestSnapshot, engine.log.base.index) else {
            return false
        }
        var later: [Membership] = []
        let isEmpty = scanLog(after: end, through: engine.log.flushed) { batch, position in
            guard let membership = batch.membership(at: position) else { return batch.changesNothing(at: position) }
            later.append(membership)
            return true
        }
        guard isEmpty, !later.isEmpty else { return isEmpty }
        var earlier = engine.snapshots.newest?.configuration.membership
        let isRead = scanLog(after: engine.log.base.index, through: end) { batch, position in
            earlier = batch.membership(at: position) ?? earlier
            return true
        }
        return isRead && later.allSatisfy { earlier?.differsOnlyInEstablishedRelease(from: $0) == true }
    }

    /// Returns whether these entries can be read, and `accepts` returns true for each.
    private func scanLog(after start: LogIndex, through end: LogIndex, accepts: (EntryBatch, Int) -> Bool) -> Bool {
        var next = start.next
        while next <= end {
            guard let batch = try? host.storedEntries(in: next..<end.next, maxBytes: Self.scanBytes),
                (0..<batch.count).allSatisfy({ accepts(batch, $0) })
            else { return false }
            next = batch.lastIndex.next
        }
        return true
    }
}

extension NodeFailure {
    /// Returns the end of a sentence about the entries of an outvoted node, with the operator's choices.
    static func adviceOnOutvoted(data path: String) -> String {
        "which may be the only copy of acknowledged writes: to keep them, stop all nodes, and run the command recover "
            + "on this one; to give them up, stop this node, and move \(path) away"
    }
}

extension EntryBatch {
    /// Returns whether an entry is a no-op, a pulse or a comparison of states, as an idle cluster appends them.
    fileprivate func changesNothing(at position: Int) -> Bool {
        let kind = kind(at: position)
        return kind == .noOp || kind == .pulse || kind == .session && controlCommand(at: position)?.comparison != nil
    }

    fileprivate func membership(at position: Int) -> Membership? {
        guard kind(at: position) == .configuration else { return nil }
        return withPayload(at: position) { try? MembershipCodec.decode($0).membership }
    }
}

extension Membership {
    /// Returns whether `other` only records the result of a comparison without findings, which the next one repeats.
    fileprivate func differsOnlyInEstablishedRelease(from other: Membership) -> Bool {
        var same = self
        same.audit.establishedRelease = other.audit.establishedRelease
        same.audit.unanimousAt = other.audit.unanimousAt
        same.audit.decidedAt = other.audit.decidedAt
        return same == other
    }
}
