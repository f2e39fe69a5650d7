import RaftMembership
import RaftTracing

// Reports to users of the node: errors, status, and the outcome of forming a cluster.
extension Driver {
    package var identity: NodeIdentity {
        NodeIdentity(
            clusterName: clusterName, cluster: engine.hard.cluster, member: engine.member, groups: [engine.group],
            clientAddresses: directory.ownClientAddresses)
    }

    /// Returns the peers to stay connected to: the members, or the nodes of a cluster that is being formed.
    func peers() -> [Peer] {
        let own = engine.member.id
        if let formation = engine.formation, engine.membership.isEmpty {
            return formation.members.filter { $0.id != own }.map { Peer(id: $0.id, addresses: $0.addresses) }
        }
        // A removed node contacts no other node (rule M6), once it has handed over leadership (rule M4).
        if engine.isRemoved, engine.role != .leader { return [] }
        var peers = engine.membership.members.filter { $0.member.id != own }
            .map { Peer(id: $0.member.id, addresses: $0.addresses) }
        // Add nodes that are joining, and removed nodes that must still be informed.
        for other in engine.nonMemberPeers {
            if let at = peers.firstIndex(where: { $0.id == other.id }) {
                // The next incarnation of a member, perhaps at another address.
                for address in other.addresses where !peers[at].addresses.contains(address) {
                    peers[at].addresses.append(address)
                }
            } else {
                peers.append(Peer(id: other.id, addresses: other.addresses))
            }
        }
        for at in peers.indices {
            let known = peers[at].addresses
            peers[at].alternatives = (directory.configured[peers[at].id] ?? []).filter { !known.contains($0) }
        }
        return peers
    }

    var leaderHint: LeaderHint? {
        guard let leader = engine.leader else { return nil }
        let addresses =
            leader == engine.member ? directory.ownClientAddresses : directory.clientAddresses[leader.id] ?? []
        return LeaderHint(id: leader.id, clientAddresses: addresses)
    }

    func error(for rejection: Rejection) -> RaftError {
        switch rejection {
        case .notLeader:
            if let hint = leaderHint {
                return RaftError(.notLeader, "node \(hint.id) leads: ask it", leader: hint)
            }
            if let why = reasonForNoLeader() { return RaftError(.notLeader, "no leader: \(why)") }
            return RaftError(.notLeader, "no leader is known at the moment: try again")
        case .notFormed: return RaftError(.notFormed, "this node belongs to no cluster yet: bootstrap one first")
        case .overloaded: return .tooManyCalls
        case .diskFull(let nodes): return withoutRoom(nodes)
        case .halted: return halted
        case .transferring(let target):
            let hint = LeaderHint(id: target.id, clientAddresses: directory.clientAddresses[target.id] ?? [])
            return RaftError(
                .notLeader, "leadership is being handed to node \(target.id): ask it in a moment", leader: hint)
        case .removed: return RaftError(.removed, "this node was removed from the cluster: ask a member")
        case .witness:
            let hint = leaderHint
            return RaftError(
                .notLeader,
                "this node is a witness and has no state to read: ask "
                    + "\(hint.map { "node \($0.id), which leads" } ?? "another")",
                leader: hint)
        case .unconfirmed:
            if engine.leader == nil, let why = reasonForNoLeader() {
                return RaftError(.unconfirmed, "no leader confirms the read: \(why)")
            }
            return RaftError(
                .unconfirmed,
                "the leader did not confirm the read in time, or this node is too far behind: ask it again, or another")
        case .tooStale(let age): return .tooStale(age: age)
        case .fenced: return RaftError(.stopped, failure?.message ?? "this node has stopped itself")
        }
    }

    private var pendingProposals: Int { calls.proposals.count + calls.forwarding.calls.count }

    /// The lengths of the queues of waiting calls. Each queue is bounded.
    package var depths: (waiters: Int, reads: Int, machine: Int, bootstraps: Int) {
        (
            pendingProposals, calls.reads.count, machine.applier.queuedCount,
            calls.administration.count { $0.call.code == .formation }
        )
    }

    // MARK: Metrics

    /// Sends the status to its subscribers if it has changed, after the effects that it describes (rule W5).
    func publish() {
        guard !observers.subscribers.isEmpty else { return }
        let leadership = RaftLeadership(term: engine.term, leader: leaderHint, role: role)
        var subscribers = observers.subscribers
        subscribers.publish(engine, leadership) { metrics(now) }
        observers.subscribers = subscribers
    }

    package func metrics(_ now: Instant) -> RaftStatus {
        let engine = engine
        let peers: [RaftStatus.Peer] = engine.progress.enumerated().compactMap { slot, peer in
            guard peer.member != engine.member else { return nil }
            let isLeaving = peer.departure != nil
            let heard = engine.progress[slot].times.lastHeard
            let silence = heard.map { now - $0 }
            let state: String
            if peer.isSuspect {
                state = "suspect"
            } else if peer.lacksRoom {
                state = "full"
            } else if let silence, silence > options.electionTimeout.upperBound {
                state = "unreachable"
            } else if peer.isHalted == true {
                state = "halted"
            } else {
                state =
                    isLeaving ? "leaving" : peer.mode == .replicate && peer.isReading ? "lagging" : peer.mode.rawValue
            }
            var status = RaftStatus.Peer(id: peer.member.id, matchIndex: peer.matchIndex, state: state)
            status.lastContact = silence.map { .milliseconds($0 / 1_000_000) }
            status.roundTrip = engine.progress[slot].times.roundTrip.map { .nanoseconds($0) }
            status.inflightEntries = peer.mode == .replicate ? peer.nextIndex - peer.matchIndex - 1 : 0
            status.snapshot = engine.transfers.first { $0.member == peer.member }.map {
                RaftStatus.Transfer(
                    index: $0.snapshot.last.index, bytes: $0.snapshot.size, acknowledgedBytes: $0.acknowledged)
            }
            return status
        }
        return RaftStatus(
            member: engine.member, clusterName: clusterName, cluster: engine.hard.cluster, role: role,
            term: engine.term, leader: leaderHint, commitIndex: engine.commitIndex, appliedIndex: engine.appliedIndex,
            flushedIndex: engine.log.flushed, lastIndex: engine.log.last.index,
            snapshotIndex: engine.snapshots.newest?.last.index ?? .zero, purgedIndex: engine.log.base.index,
            membership: engine.membership, membershipID: engine.effective.id,
            isMembershipCommitted: engine.effective.id == engine.committed.id, peers: peers,
            unreachableMembers: unreachableMembers, outdatedMembers: engine.outdatedMembers,
            availableVersion: engine.availableVersion,
            pendingProposals: pendingProposals, uncommittedBytes: engine.uncommitted.bytes,
            openSessions: machine.sessions.count, lease: lease(now),
            queues: RaftStatus.Queues(
                inbox: mailbox.count, reads: calls.reads.count, writes: engine.times.writes.count,
                machine: machine.applier.queuedCount),
            latencies: observers.latencies.values, isDiskFull: engine.room.isFull, halt: engine.halt,
            failure: failure?.message)
    }

    /// Returns the remaining time of the lease; nil if there is none. It is in whole milliseconds, so that the status
    /// changes less often.
    private func lease(_ now: Instant) -> Duration? {
        let end = engine.leaseEnd
        guard end > now else { return nil }
        return end == .distantFuture ? RaftStatus.endlessLease : .milliseconds((end - now) / 1_000_000)
    }

    var role: RaftRole {
        if engine.hasFailed { return .fenced }
        if engine.isRemoved, engine.role != .leader { return .removed }
        switch engine.role {
        case .leader: return .leader
        case .candidate, .preCandidate: return .candidate
        case .follower:
            let membership = engine.membership
            guard let slot = membership.slot(of: engine.member) else { return .follower }
            if membership.members[slot].isWitness { return .witness }
            return membership.isVoter(engine.member) ? .follower : .learner
        }
    }
}
