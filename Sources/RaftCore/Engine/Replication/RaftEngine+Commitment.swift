import RaftMembership

// A leader's handling of the answers to AppendEntries and heartbeats, and the commitment that follows from them (§5.3,
// §5.4.2). Also what a commitment causes on any node: application, and changes of the effective configuration (§6).
extension RaftEngine {
    // MARK: Answers

    mutating func receive(_ reply: AppendReply, from sender: Member) {
        guard let slot = slotOfReply(term: reply.term, stream: reply.stream, from: sender),
            reply.sequence <= peers[slot].sequence
        else { return }
        switch reply.outcome {
        case .matched(let index):
            noteAcknowledged(request: reply.sequence, promise: reply.promise, by: slot)
            if !reply.lacksRoom {
                if peers[slot].isProbing {
                    peers[slot].isProbing = false
                    peers[slot].mode = .replicate
                }
                peers[slot].times.probeBackoff = 0
            }
            noteRoom(of: slot, lacksRoom: reply.lacksRoom)
            acknowledge(slot, through: index)
        case .conflict(let hint):
            if peers[slot].probesOwnMatch, peers[slot].isProbing {
                suspect(slot)
                return
            }
            var index = min(hint.index, log.last.index)
            if let own = log.terms.term(at: index), own > hint.term {
                index = min(index, log.terms.lastIndex(withTermAtMost: hint.term))
            }
            restart(slot, from: index.next)
        }
    }

    mutating func receive(_ reply: HeartbeatReply, from sender: Member) {
        guard let slot = slotOfReply(term: reply.term, stream: reply.stream, from: sender) else { return }
        guard reply.hasMatch else {
            // A heartbeat builds on what the peer acknowledged in this very term, so the peer lost entries (rule L3).
            suspect(slot)
            return
        }
        noteAcknowledged(beat: reply.round, promise: reply.promise, by: slot)
        if reply.round > peers[slot].confirmedRound, reply.round <= readRound {
            peers[slot].confirmedRound = reply.round
            confirmReads()
            if peers[slot].departure != nil {
                endDepartures()
                guard slot < progress.count, peers[slot].member == sender else { return }
            }
        }
        noteRoom(of: slot, lacksRoom: reply.lacksRoom)
        peers[slot].isHalted = reply.isHalted
        peers[slot].fitness = reply.fitness
        if peers[slot].isProbing, !reply.lacksRoom, reply.accepted >= peers[slot].nextIndex.previous {
            // The probe arrived and matched, but the peer's disk is slow. More probes would exceed the window.
            peers[slot].isProbing = false
            peers[slot].mode = .replicate
        }
        if peers[slot].mode == .replicate {
            acknowledge(slot, through: reply.matched)
            guard let slot = peerSlot(of: sender) else { return }
            noticeLoss(slot, accepted: reply.accepted)
        }
    }

    /// Returns the slot of the sender if the reply is valid for the current stream. Steps down first if the reply shows
    /// a higher term, whatever else it says (rule V9).
    mutating func slotOfReply(
        term replyTerm: Term, stream: UInt32, from sender: Member
    ) -> Int? {
        if replyTerm > term {
            adoptTerm(replyTerm, from: sender)
            return nil
        }
        guard replyTerm == term, sender != member, let slot = peerSlot(of: sender), !peers[slot].isSuspect else {
            return nil
        }
        // A peer counts as silent only after the shortest back-off, so this costs at most two probes in that time (rule
        // P5).
        peers[slot].times.hear(at: now, afterSilence: options.electionTimeout.lowerBound)
        return stream == peers[slot].stream ? slot : nil
    }

    mutating func acknowledge(_ slot: Int, through index: LogIndex) {
        let peer = peers[slot].member
        guard index <= log.last.index else {
            fence("node \(peers[slot].member.id) acknowledges entry \(index), which this leader never had")
            return
        }
        if index > peers[slot].matchIndex {
            peers[slot].times.lossTimeout = options.electionTimeout.lowerBound
            peers[slot].acknowledge(through: index)
            peers[slot].inflight.acknowledge(through: index)
            if peers[slot].mode != .snapshot, !leadership.transfers.isEmpty {
                // The peer has the entries of the snapshot already, so the snapshot is not needed any more.
                leadership.transfers.removeAll { $0.member == peer && $0.snapshot.last.index <= index }
            }
            let hasCaughtUp = peers[slot].catchUp.roundEnd != nil && countCatchUp(slot)
            advanceCommit()
            if hasCaughtUp { advanceMembership() }
        }
        // This node may have stopped leading meanwhile, or a new configuration may have changed the slots.
        guard let slot = peerSlot(of: peer) else { return }
        replicate(to: slot)
        if !isVoter { replicateToWitnesses() }
        if transfer != nil { advanceTransfer() }
    }

    /// Finds out whether requests were lost. A slow disk does not look like a loss, because the accepted index rises as
    /// soon as a request arrives.
    private mutating func noticeLoss(_ slot: Int, accepted: LogIndex) {
        let isWaiting = accepted < peers[slot].nextIndex.previous
        if accepted > peers[slot].acceptedIndex || !isWaiting {
            peers[slot].acceptedIndex = max(accepted, peers[slot].acceptedIndex)
            peers[slot].times.stalledSince = nil
        }
        guard isWaiting else { return }
        guard let since = peers[slot].times.stalledSince else {
            peers[slot].times.stalledSince = now
            return
        }
        let timeout = max(peers[slot].times.lossTimeout, options.electionTimeout.lowerBound)
        guard now - since >= timeout + roundTrip(to: slot) else { return }
        peers[slot].times.lossTimeout = min(2 * timeout, 16 * options.electionTimeout.upperBound)
        peers[slot].times.stalledSince = nil
        // The entries may only be slow, and copies would make a narrow link slower still. An empty request follows them
        // instead. If they were lost, the peer answers it with a conflict (rule P9).
        if peers[slot].nextIndex.previous < log.base.index { return restart(slot, from: accepted.next) }
        sendRequest(.empty, to: slot)
    }

    /// Marks a peer that acknowledged entries of this term as durable and does not have them. It was reset to an
    /// earlier state, or its log is damaged (rules L3, M10).
    private mutating func suspect(_ slot: Int) {
        effects.append(.trace(.peerSuspect(peers[slot].member.id, peers[slot].matchIndex)))
        peers[slot].isSuspect = true
        peers[slot].inflight.removeAll()
    }

    /// Handles the report of a peer that its log is damaged. The leader sends it the lost entries again, and does not
    /// count them for a quorum until the peer acknowledges them again.
    mutating func receive(_ message: LogDamaged, from sender: Member) {
        guard let slot = slotOfReply(term: message.term, stream: message.stream, from: sender) else { return }
        if peers[slot].matchIndex > .zero {
            effects.append(.trace(.peerDamaged(sender.id, message.intact.index)))
            peers[slot].matchIndex = .zero
        }
        if message.lostSnapshot > .zero {
            let peer = peers[slot].member
            // A snapshot covers only committed entries, and a leader has all committed entries (§5.4).
            commit(upTo: min(message.lostSnapshot, log.last.index))
            // An older snapshot that is being sent does not replace the lost one.
            leadership.transfers.removeAll { $0.member == peer && $0.snapshot.last.index < message.lostSnapshot }
            guard newestSnapshot >= message.lostSnapshot else {
                // The peer reports the damage again after a back-off. By then the new snapshot exists.
                takeSnapshot()
                return
            }
            // The peer repeats its report at each heartbeat while the snapshot is being sent. The leader offers the
            // snapshot again only after a back-off.
            if peers[slot].mode == .snapshot, transfers.contains(where: { $0.member == peer }) { return }
            offerSnapshot(to: slot)
            return
        }
        var index = min(message.intact.index, log.last.index)
        if let own = log.terms.term(at: index), own > message.intact.term {
            index = min(index, log.terms.lastIndex(withTermAtMost: message.intact.term))
        }
        restart(slot, from: index.next)
    }

    // MARK: Commitment

    /// Commits the entries that are durable on a quorum, if the last of them is of this leader's own term (rule C1).
    /// The leader counts its own entries only when they are on its disk (rule L10).
    mutating func advanceCommit() {
        guard role == .leader else { return }
        let reached = indexOnQuorum
        guard reached > commitIndex, log.terms.term(at: reached) == term else { return }
        let wasServing = commitIndex >= termStart
        let before = committed.id
        commit(upTo: reached)
        releaseUncommitted()
        for slot in progress.indices where peers[slot].mode == .replicate { noteCommit(for: slot) }
        // Serve the reads that arrived before the first commit of the term (rule C8).
        if !wasServing { admitHeldReads() }
        if !wasServing || committed.id != before { advanceMembership() }
    }

    /// The highest index that is durable on a quorum.
    private var indexOnQuorum: LogIndex {
        let written = log.flushed
        // Copied once, because the search reads each peer several times.
        let (peers, own) = (progress, ownSlot)
        return quorum.greatestReached(lowest: LogIndex.zero) { slot in
            if slot == own { return written }
            return peers[slot].isSuspect ? .zero : peers[slot].matchIndex
        }
    }

    /// Stops counting entries as uncommitted once they are committed and durable on this node. A leader with a slow
    /// disk therefore accepts fewer commands (rule P8).
    mutating func releaseUncommitted() {
        leadership.uncommitted.acknowledge(through: min(commitIndex, log.flushed))
    }

    /// Raises the commit index, never lowers it (rule C2).
    mutating func commit(upTo index: LogIndex) {
        guard index > commitIndex else { return }
        precondition(index <= log.last.index, "only what is in the log is committed")
        commitIndex = index
        if configurations.count > 1 { commitConfigurations() }
        orderApply()
    }

    /// Orders the state machine to apply committed entries that are durable on this node (rule C6).
    mutating func orderApply() {
        let target = min(commitIndex, log.flushed)
        guard target > applySubmitted, snapshots.allowsApplying else { return }
        if let due = snapshotDue(through: target) {
            applySubmitted = due
            effects.append(.apply(through: due))
            takeSnapshot()
        }
        if target > applySubmitted {
            applySubmitted = target
            effects.append(.apply(through: target))
        }
        considerBytes()
        releaseReads()
    }

    mutating func applied(through index: LogIndex) {
        precondition(index <= applySubmitted, "nothing is applied that was not ordered")
        appliedIndex = max(appliedIndex, index)
        if let halt, index >= halt.index {
            // An installed snapshot contains the entry.
            self.halt = nil
            effects.append(.trace(.machineResumed(index)))
        }
        machineReached(index)
    }

    // MARK: Configurations

    /// Puts the configurations in `batch` into effect. A configuration is in effect as soon as its entry is appended
    /// (rule M2).
    mutating func adoptConfigurations(in batch: EntryBatch) {
        if batch.isPlain { return }
        for position in 0..<batch.count where batch.kind(at: position) == .configuration {
            let id = batch.id(at: position)
            do {
                let payload = try batch.withPayload(at: position) { try MembershipCodec.decode($0) }
                guard payload.cluster == hard.cluster else {
                    fence("entry \(id) belongs to cluster \(payload.cluster)")
                    return
                }
                configurations.append(LoggedMembership(id: id, membership: payload.membership))
                if let removedBy, id.index > removedBy.index, membership.slot(of: member) != nil {
                    self.removedBy = nil
                }
                effects.append(.trace(.configurationAdopted(id, payload.membership)))
            } catch {
                fence("the configuration in entry \(id) \(error)")
                return
            }
            configurationChanged()
        }
    }

    mutating func configurationChanged() {
        noteMembership()
        alignProgress()
        effects.append(.membershipChanged)
        if let cluster = hard.cluster, formation != nil, !membership.isEmpty { endFormation(cluster) }
        checkOwnCopy()
    }

    private mutating func commitConfigurations() {
        let before = committed.id
        let wasRemoved = isRemoved
        forgetSupersededConfigurations()
        guard committed.id != before else { return }
        effects.append(.trace(.configurationCommitted(committed.id, committed.membership)))
        if isRemoved, !wasRemoved { becameRemoved(by: committed.id) }
    }

    /// Removes all configurations before the last committed one.
    mutating func forgetSupersededConfigurations() {
        while configurations.count > 1, configurations[1].id.index <= commitIndex {
            configurations.removeFirst()
            if committed.membership.slot(of: member) != nil { lastNamed = committed.id }
        }
    }
}
