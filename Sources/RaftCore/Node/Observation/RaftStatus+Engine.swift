import RaftMembership

/// The queue depths of a node. Each queue is bounded.
package struct NodeLoad {
    /// Proposals that wait for their entries to be committed, here or at another leader.
    package let proposals: Int
    /// Reads that wait for their confirmation.
    package let reads: Int
    /// Requests that wait for the state machine.
    package let machine: Int
    /// Calls that wait for the formation of the cluster.
    package let bootstraps: Int
    /// The number of open client sessions.
    let sessions: Int
    /// The number of open streams.
    let streams: Int
    var writeLock: RaftStatus.WriteLock?
}

extension RaftStatus {
    /// Creates the status of a node. All values are of one moment (rule W5).
    init(
        _ engine: RaftEngine, _ host: NodeHost, load: NodeLoad, latencies: Latencies, failure: String?, at now: Instant
    ) {
        let peers: [RaftStatus.Peer] = engine.progress.enumerated().compactMap { slot, peer in
            guard peer.member != engine.member else { return nil }
            let isLeaving = peer.departure != nil
            let heard = engine.progress[slot].times.lastHeard
            let silence = heard.map { now - $0 }
            let state: String
            if peer.isSuspect {
                state = "suspect"
            } else if peer.isDiskFull {
                state = "full"
            } else if let silence, silence > engine.options.electionTimeout.upperBound {
                state = "unreachable"
            } else if peer.isHalted {
                state = "halted"
            } else {
                state =
                    isLeaving ? "leaving" : peer.mode == .replicate && peer.isReading ? "lagging" : peer.mode.rawValue
            }
            var status = RaftStatus.Peer(id: peer.member.id, matchIndex: peer.matchIndex, state: state)
            status.lastContact = silence.map { .milliseconds($0 / 1_000_000) }
            status.roundTrip = engine.progress[slot].times.roundTrip.map { .nanoseconds($0) }
            status.inflightEntries = peer.mode == .replicate ? peer.nextIndex - peer.matchIndex - 1 : 0
            status.snapshot = engine.transfers.first { $0.member == peer.member }?.status(at: now)
            status.abortedTransfers = engine.abortedTransfers(to: peer.member.id)
            return status
        }
        self.init(
            member: engine.member, clusterName: host.clusterName, cluster: engine.hard.cluster, role: RaftRole(engine),
            term: engine.term, leader: host.directory.leaderHint(engine), commitIndex: engine.commitIndex,
            appliedIndex: engine.appliedIndex,
            flushedIndex: engine.log.flushed, lastIndex: engine.log.last.index,
            snapshotIndex: engine.snapshots.newest?.last.index ?? .zero, purgedIndex: engine.log.base.index,
            membership: engine.membership, membershipID: engine.effective.id,
            isMembershipCommitted: engine.effective.id == engine.committed.id, peers: peers,
            unreachableMembers: host.addresses.unreachableMembers(engine), namesakes: engine.knownNamesakes,
            pendingRestore: engine.isRestorePending
                ? PendingRestore(missing: engine.formation?.missing, files: host.files) : nil,
            outdatedMembers: engine.outdatedMembers, availableVersion: engine.availableVersion,
            availableFeatures: engine.availableFeatures,
            pendingProposals: load.proposals, uncommittedBytes: engine.uncommitted.bytes,
            openSessions: load.sessions, lease: Self.lease(of: engine, at: now),
            queues: RaftStatus.Queues(
                inbox: host.mailbox.count, reads: load.reads, writes: engine.times.writes.count,
                machine: load.machine),
            writeLock: load.writeLock,
            latencies: latencies, isDiskFull: engine.logSpace.isFull, isLowOnSpace: engine.isLowOnSpace,
            hasOutgrownDisk: engine.condition.fitness.hasOutgrownDisk, halt: engine.halt, failure: failure)
        copiedAt = engine.copiedAt > .zero ? engine.copiedAt : nil
        lastChange = engine.role == .leader ? engine.log.lastChange : nil
    }

    /// Returns the remaining time of the lease; nil if there is none. It is in whole milliseconds, so that the status
    /// changes less often.
    private static func lease(of engine: RaftEngine, at now: Instant) -> Duration? {
        let end = engine.leaseEnd
        guard end > now else { return nil }
        return end == .distantFuture ? RaftStatus.endlessLease : .milliseconds((end - now) / 1_000_000)
    }
}

extension RaftRole {
    init(_ engine: RaftEngine) { self = Self.role(of: engine) }

    private static func role(of engine: RaftEngine) -> RaftRole {
        if engine.hasFailed { return .fenced }
        if engine.isRemoved, engine.role != .leader { return .removed }
        switch engine.role {
        case .leader: return .leader
        case .candidate, .preCandidate: return .candidate
        case .follower:
            let membership = engine.membership
            guard membership.slot(of: engine.member) != nil else { return .follower }
            return membership.isVoter(engine.member) ? .follower : .learner
        }
    }
}
