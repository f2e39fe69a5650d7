import RaftMembership

// A leader's heartbeats and their replies. They carry the commit index and the current read round, and show whether
// requests were lost. The leader does its periodic checks with each of them (rule K2).
extension RaftEngine {
    mutating func heartbeatDeadlineReached() {
        guard role == .leader else {
            times.heartbeat = .distantFuture
            return
        }
        stepDownIfDiskStalled()
        guard role == .leader else { return }
        guard hasLiveQuorum(within: options.electionTimeout.upperBound) else {
            stepDownWithoutQuorum()
            return
        }
        // The start is random and the interval is fixed, so heartbeats do not drift (rule K2). Heartbeats missed during
        // a pause are skipped.
        let missed = (now - times.heartbeat) / options.heartbeatInterval
        times.heartbeat = times.heartbeat + (missed + 1) * options.heartbeatInterval
        reviewLogTime()
        expireDepartures()
        startReadRound()
        advanceMembership()
        notifyOutdated()
        resendTimeoutNow()
        transferLeadershipIfUnfit()
        measureLag()
        reviewSnapshotTransfers()
        for slot in progress.indices where peers[slot].mode == .snapshot && isAwaitedByQuorum(slot) {
            continueSnapshotTransfer(to: slot)
        }
        for slot in progress.indices where now >= peers[slot].times.nextProbeAt {
            if peers[slot].isProbing {
                peers[slot].isProbing = false
                // The entries of the last probe may still be in flight (rule P9). New ones test a full disk.
                if !peers[slot].isSuspect, !peers[slot].isReading {
                    probe(slot, withEntries: peers[slot].isDiskFull)
                }
            } else if peers[slot].mode == .snapshot, !peers[slot].isSuspect {
                retrySnapshotTransfer(to: slot)
            }
        }
    }

    /// Sends the first heartbeats of the current read round to all peers.
    mutating func broadcastHeartbeat() {
        for slot in progress.indices {
            // A commit notice repeats the round, and a reply does not say which of them it answers (rule R4).
            peers[slot].times.heartbeat.send(readRound, at: now)
            sendHeartbeat(to: slot)
        }
    }

    mutating func sendHeartbeat(to slot: Int) {
        let peer = peers[slot].member
        if peer == member { return }
        // `previous` is the peer's `matchIndex`, so a heartbeat that overtakes an AppendEntries request causes no false
        // conflict (rule L3).
        let match = peers[slot].matchIndex
        let previous = log.terms.term(at: match).map { LogID(term: $0, index: match) } ?? .zero
        let commit = min(commitIndex, previous.index)
        peers[slot].sentCommit = max(peers[slot].sentCommit, commit)
        recordDeparture(slot, told: commit)
        send(
            .heartbeat(
                Heartbeat(
                    term: term, attempt: peers[slot].attempt, previous: previous, leaderCommit: commit,
                    round: readRound,
                    obstacle: obstacleToForwarding(by: slot), time: stamp())),
            to: peer)
    }

    // MARK: Replies

    mutating func receive(_ reply: HeartbeatReply, from sender: Member) {
        clearSuspicion(of: sender, ifDisprovedBy: reply)
        guard let slot = slotOfReply(term: reply.term, attempt: reply.attempt, from: sender) else { return }
        guard reply.hasMatch else {
            // A heartbeat builds on what the peer acknowledged in this very term, so the peer lost entries (rule L3).
            markSuspect(slot)
            return
        }
        recordAcknowledgement(heartbeat: reply.round, promise: reply.promise, by: slot)
        if reply.round > peers[slot].confirmedRound, reply.round <= readRound {
            peers[slot].confirmedRound = reply.round
            confirmReads()
            if peers[slot].departure != nil {
                expireDepartures()
                guard slot < progress.count, peers[slot].member == sender else { return }
            }
        }
        recordCondition(of: slot, from: reply)
        if peers[slot].isProbing, !reply.isDiskFull, reply.accepted >= peers[slot].nextIndex.previous {
            // The probe arrived and matched, but the peer's disk is slow. More probes would exceed the window.
            peers[slot].beginPipelining()
        }
        if peers[slot].mode == .replicate {
            acknowledge(slot, through: reply.matched)
            guard let slot = peerSlot(of: sender) else { return }
            detectLostRequests(slot, accepted: reply.accepted)
        }
        if case .snapshot(let index) = reply.request, let slot = peerSlot(of: sender) {
            provideSnapshot(through: index, to: slot)
        }
    }
}
