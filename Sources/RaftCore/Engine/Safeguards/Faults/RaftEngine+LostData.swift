import RaftMembership

// Nodes that have lost their data. They return with a new incarnation, which the leader substitutes for the old one
// (rules M10, M11).
extension RaftEngine {
    /// Returns whether this leader hears from exactly this member, and it has acknowledged entries of this term.
    func trusts(_ peer: Member) -> Bool {
        guard role == .leader, let slot = peerSlot(of: peer) else { return false }
        return isResponsive(slot) && peers[slot].matchIndex >= termStart
    }

    // MARK: Peers that were rolled back (rule M10)

    mutating func recordRollback(of peer: Member, to logEnd: LogIndex?, evidence: String) {
        if !knownPeers.isRolledBack(peer) {
            effects.append(.trace(.peerRolledBack(peer.id, evidence: evidence)))
        }
        // Entries that this node gets later were not lost in that rollback.
        knownPeers.recordRollback(of: peer, shortLog: logEnd.flatMap { $0 < log.end ? $0 : nil }, at: times.now)
        let short = others.filter { knownPeers.shortLog(of: $0) != nil }
        guard hasQuorumOfOthers(where: short.contains) else { return }
        for member in short {
            knownPeers.markUnverifiable(member)
        }
    }

    /// Returns whether the voters for which `isCounted` returns true are a quorum without this node.
    func hasQuorumOfOthers(where isCounted: (Member) -> Bool) -> Bool {
        quorum.isSatisfied { $0 != ownSlot && isCounted(membership.members[$0].member) }
    }

    /// Replaces the log of a peer that was rolled back together with a quorum, and returns whether that has begun.
    ///
    /// These voters may have run in the meantime, and used a term again. Their entries would then pass the consistency
    /// check, and the rest of this log would be applied on top of another history. Nothing shows whether they have, so
    /// they get a snapshot from beyond their logs.
    /// - Parameter end: The last entry of the peer's log that may match.
    mutating func replaceLogIfUnverifiable(of slot: Int, endingAt end: LogIndex) -> Bool {
        let peer = peers[slot].member
        guard knownPeers.isUnverifiable(peer), peers[slot].matchIndex == .zero, end < commitIndex else { return false }
        // The quorum needs the peer, so it gets entries if it cannot get a snapshot, or its state is disputed (H4).
        guard eligibility.hasIntactState, !snapshots.isImpossible, abortedTransfers(to: peer.id) == nil,
            membership.audit.finding(against: peer.id) == nil
        else { return false }
        if !canResumeSnapshotTransfer(to: slot, through: end.next), appliedIndex > end {
            beginSnapshotTransfer(to: slot, through: end.next)
        }
        // Otherwise the snapshot is not ready, and the next probe leads here again.
        if canResumeSnapshotTransfer(to: slot, through: end.next) {
            offerSnapshot(to: slot)
        }
        return true
    }

    /// Returns whether this node neither grants a vote to a peer nor counts its vote.
    ///
    /// A peer that was rolled back may have forgotten a vote, or entries that only it and the last leader had. But if
    /// the other voters are no quorum, nobody could be elected to give it these entries again. Only a voter outside a
    /// joint configuration can know that: for any other node, the cluster may have changed without it.
    package func withholdsVotes(from peer: Member) -> Bool {
        guard knownPeers.isRolledBack(peer) else { return false }
        return !isVoter || membership.isJoint
            || quorum.isSatisfied { !knownPeers.isRolledBack(membership.members[$0].member) }
    }

    // MARK: Suspects (rule L3)

    /// Marks a peer that acknowledged entries of this term as durable and does not have them. It was reset to an
    /// earlier state, or its log is corrupt (rules L3, M10).
    mutating func markSuspect(_ slot: Int) {
        effects.append(.trace(.peerSuspect(peers[slot].member.id, peers[slot].matchIndex)))
        peers[slot].isSuspect = true
        // Replies that the peer sent before its loss must not clear the suspicion.
        peers[slot].beginAttempt()
        notifyIfSuspect(slot)
    }

    /// Tells a peer that lacks entries which it had acknowledged to adopt a new incarnation.
    /// - Parameter number: The nonce of the peer's query; zero if the notice is unsolicited.
    mutating func notifyIfSuspect(_ slot: Int, answering number: UInt64 = 0) {
        // The last condition is the peer's `canOthersElect`. Without that peer, this leader soon loses its quorum, and
        // the peer catches up in the next term.
        guard peers[slot].isSuspect, peers[slot].departure == nil, quorum.isSatisfied(by: { $0 != slot }) else {
            return
        }
        let peer = peers[slot].member
        let message = OutdatedIncarnation(
            highest: peer.incarnation, answers: number, acknowledged: peers[slot].matchIndex)
        send(.outdatedIncarnation(message), to: peer)
    }

    /// Clears the suspicion of a peer that has everything it had acknowledged. The reply that made it suspect was then
    /// wrong, or came from another process (rule N6).
    mutating func clearSuspicion(of peer: Member, ifDisprovedBy reply: HeartbeatReply) {
        guard let slot = peerSlot(of: peer), peers[slot].isSuspect, reply.term == term, reply.hasMatch,
            reply.attempt == peers[slot].attempt, reply.matched >= peers[slot].matchIndex
        else { return }
        peers[slot].isSuspect = false
        restartReplication(to: slot, from: peers[slot].matchIndex.next)
    }

    // MARK: Members that return

    /// Records a node that the transport found at its address, and begins to replace an earlier incarnation of it.
    mutating func reached(_ peer: Member, knowing versions: Versions, isEmpty: Bool) {
        knownPeers.recordVersions(versions, of: peer.id)
        guard peer.id != member.id else { return }
        // A member that was rolled back to before it joined gets no heartbeats, so its loss would never show.
        if isEmpty, let slot = peerSlot(of: peer), peers[slot].matchIndex > .zero {
            invite(peer)
        }
        knownPeers.recordIncarnation(of: peer, in: membership)
        if isReturned(peer) {
            advanceMembership()
        }
    }

    /// Whether the configuration names an earlier incarnation of this node.
    private func isReturned(_ peer: Member) -> Bool {
        guard let slot = membership.slot(of: peer.id) else { return false }
        let recorded = membership.members[slot].member.incarnation
        return recorded < peer.incarnation && peer.incarnation.canFollow(recorded)
    }

    /// Replaces members that returned with a new incarnation. The old incarnation first loses its vote, then its place
    /// in the configuration; the new one then gets that vote like any other learner that awaits promotion. Each step
    /// can be continued from the configuration alone, so any leader can finish it.
    /// Returns true if a step was appended.
    mutating func readmitReturned() -> Bool {
        guard leaderTransfer == nil else { return false }
        for peer in knownPeers.incarnations where isReturned(peer) {
            guard let slot = progress.firstIndex(where: { $0.member.id == peer.id && $0.departure == nil }),
                let heard = peers[slot].times.lastHeard,
                // If the old incarnation still responds, a second process uses a copy of its data.
                now - heard > options.electionTimeout.upperBound
            else { continue }
            guard let next = membership.demoting(lost: peer.id) ?? membership.replacing(peer) else { continue }
            effects.append(.trace(.memberReturned(peer)))
            append(next)
            return true
        }
        return false
    }

    // MARK: Incarnations that were used before (rule M11)

    /// Tells connected nodes that their id had a higher incarnation than theirs. A node that lost both its data and its
    /// mark cannot know that. The notice may be lost, so it is resent several times on each connection. Suspects are
    /// told with each heartbeat.
    mutating func notifyOutdated() {
        for slot in progress.indices {
            notifyIfSuspect(slot)
        }
        let isRepeatDue = now >= times.outdatedNotice
        for peer in knownPeers.incarnations {
            let sent = knownPeers.outdatedNotices[peer.id] ?? 0
            guard sent == 0 || isRepeatDue, notifyIfOutdated(peer) else { continue }
            if sent == 0, let highest = highestIncarnation(above: peer) {
                effects.append(.trace(.outdatedIncarnationMet(peer, highest: highest)))
            }
            knownPeers.countOutdatedNotice(to: peer)
            times.outdatedNotice = now + options.electionTimeout.upperBound
        }
    }

    /// - Returns: whether the incarnation of `peer` is outdated and the peer was told so.
    @discardableResult
    mutating func notifyIfOutdated(_ peer: Member, answering number: UInt64 = 0) -> Bool {
        // If the recorded member still responds, `peer` is a different node that was started with the same id.
        guard role == .leader, let highest = highestIncarnation(above: peer),
            !progress.indices.contains(where: { peers[$0].member.id == peer.id && isRecentlyActive($0) })
        else { return false }
        send(.outdatedIncarnation(OutdatedIncarnation(highest: highest, answers: number)), to: peer)
        return true
    }

    /// Returns the highest incarnation known for the id of `peer`; nil if `peer` is not older than that.
    private func highestIncarnation(above peer: Member) -> Incarnation? {
        membership.highestIncarnations.first { $0.id == peer.id && $0 > peer }?.incarnation
    }

    /// Adopts the next incarnation, because the id of this node had a higher one before, or because this node lacks
    /// entries that it had acknowledged.
    mutating func receive(_ message: OutdatedIncarnation, from sender: Member, to addressee: Member) {
        // A corrupt number must not exhaust the incarnations of this id.
        guard message.highest.canFollow(.unknown) else { return }
        guard addressee == member, message.highest >= member.incarnation, formation?.forming == nil else { return }
        let wasMember = isRemoved || configurations.last(naming: member) != nil
        let evidence = evidenceOfRollback(in: message, from: sender)
        // The votes and acknowledgements of a member count, so it keeps its incarnation without evidence.
        guard evidence != nil || !wasMember && message.acknowledged == .zero else { return }
        let isAnswer = message.answers == queryNonce || message.answers > 0 && message.answers == formation?.nonce
        guard isAnswer else { return queryMembership(from: [sender.id]) }
        // Calls and reads of this process belong to the member, so a member needs a restart.
        if let evidence, wasMember || leader != nil {
            effects.append(.giveUpIncarnation(evidence, above: message.highest))
            return
        }

        let former = member
        let next = Member(id: former.id, incarnation: message.highest.next(random: times.random.next()))
        hard.member = next
        // The node uses the new identity towards peers only when it is durable.
        joining.replace(former, with: next)
        effects.append(.trace(.incarnationRaised(from: former.incarnation, toldBy: sender)))
        persist(hardStateChanged: true)
    }

    /// Returns how a notice shows that the data of this node was rolled back; nil if what this node knows contradicts
    /// it (rule N6).
    private func evidenceOfRollback(in message: OutdatedIncarnation, from sender: Member) -> String? {
        if message.acknowledged > .zero {
            guard sender == leader, matchedIndex < message.acknowledged else { return nil }
            return "the data is older than it was: it lacks entry \(message.acknowledged), which this node had "
                + "acknowledged to node \(sender.id)"
        }
        // No leader talks to an earlier incarnation, so a node that has a leader is not one.
        guard leader == nil, message.highest > member.incarnation else { return nil }
        return "the data is of incarnation \(member.incarnation), but node \(sender.id) knows the later incarnation "
            + "\(message.highest) of this node"
    }
}
