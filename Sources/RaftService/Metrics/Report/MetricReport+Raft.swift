package import RaftCore
import RaftMembership

// Fills a report from the metrics of a node.
extension MetricReport {
    package init(_ metrics: RaftMetrics) {
        self.init()
        addState(metrics)
        addPeers(metrics)
        addProposals(metrics)
        addElectionsAndSnapshots(metrics)
        if let transport = metrics.transport { add(transport) }
        for metric in metrics.stateMachine { add(metric) }
    }

    /// All roles. Each has its own series.
    static let roles: [RaftRole] = [.leader, .follower, .candidate, .learner, .removed, .fenced]
    /// All states of a peer (see `RaftStatus.Peer.state`). Each has its own series.
    static let peerStates = [
        "probe", "replicate", "lagging", "snapshot", "leaving", "unreachable", "suspect", "full", "halted",
    ]

    private mutating func addState(_ metrics: RaftMetrics) {
        let status = metrics.status
        add(
            .info, 1,
            labels: status.clusterName, status.cluster?.description ?? "", status.node.description,
            status.member.incarnation.description)
        add(.uptime, seconds: metrics.uptime / .seconds(1))
        for role in Self.roles { add(.role, status.role == role, labels: role.rawValue) }
        add(.serves, status.standing.serves)
        add(.writable, status.assessment.isWritable)
        add(.canLose, UInt64(status.assessment.canLose))
        add(.term, status.term.rawValue)
        add(.leader, status.leader?.id.rawValue ?? 0)
        add(.commitIndex, status.commitIndex.rawValue)
        add(.appliedIndex, status.appliedIndex.rawValue)
        add(.flushedIndex, status.flushedIndex.rawValue)
        add(.lastIndex, status.lastIndex.rawValue)
        add(.snapshotIndex, status.snapshotIndex.rawValue)
        add(.purgedIndex, status.purgedIndex.rawValue)
        let members = status.membership.members
        let voters = members.filter { status.membership.isVoter($0.member) }
        add(.members, UInt64(voters.count), labels: "voter")
        add(.members, UInt64(members.count - voters.count), labels: "learner")
        add(.membershipCommitted, status.isMembershipCommitted)
        let lease = status.lease ?? .zero
        add(.lease, seconds: lease == RaftStatus.endlessLease ? .infinity : lease / .seconds(1))
        add(.diskFull, status.isDiskFull)
        add(.diskLow, status.isLowOnSpace)
        add(.haltedBefore, status.halt?.index.rawValue ?? 0)
        add(.failed, status.failure != nil)
        // To an empty node, all members of the cluster that it is about to join are namesakes.
        add(.namesakes, UInt64(status.cluster == nil ? 0 : status.namesakes.count))
        add(.pendingProposals, UInt64(status.pendingProposals))
        add(.uncommitted, UInt64(status.uncommittedBytes))
        add(.queueDepth, UInt64(status.queues.inbox), labels: "inbox")
        add(.queueDepth, UInt64(status.queues.reads), labels: "reads")
        add(.queueDepth, UInt64(status.queues.writes), labels: "writes")
        add(.queueDepth, UInt64(status.queues.machine), labels: "machine")
        let lock = status.writeLock
        add(.queueDepth, UInt64(lock.map { $0.waitingRequests + $0.waitingCommands } ?? 0), labels: "write_lock")
        add(.writeLockHeld, seconds: (lock?.heldFor ?? .zero) / .seconds(1))
        add(.openSessions, UInt64(status.openSessions))
        add(.idempotencyKeys, UInt64(metrics.idempotencyKeyBytes))
        add(.idempotencyKeyLimit, UInt64(metrics.idempotencyKeyLimit))
    }

    private mutating func addPeers(_ metrics: RaftMetrics) {
        let status = metrics.status
        // A node may be listed twice for a while, with its old and its new incarnation. The later one counts.
        var peers: [NodeID: RaftStatus.Peer] = [:]
        for peer in status.peers { peers[peer.id] = peer }
        for (id, peer) in peers.sorted(by: { $0.key < $1.key }) {
            let name = id.description
            add(.peerMatchIndex, peer.matchIndex.rawValue, labels: name)
            add(.peerLag, UInt64(max(0, status.lastIndex - peer.matchIndex)), labels: name)
            add(.peerInflight, UInt64(max(0, peer.inflightEntries)), labels: name)
            for state in Self.peerStates { add(.peerState, peer.state == state, labels: name, state) }
            if let silence = peer.lastContact { add(.peerLastContact, seconds: silence / .seconds(1), labels: name) }
            if let snapshot = peer.snapshot {
                add(.peerSnapshot, snapshot.bytes, labels: name)
                add(.peerSnapshotAcknowledged, snapshot.acknowledgedBytes, labels: name)
            }
        }
        for trips in metrics.roundTrips.sorted(by: { $0.peer < $1.peer }) {
            add(.peerRoundTrip, trips.nanoseconds, labels: trips.peer.description)
        }
    }

    private mutating func addProposals(_ metrics: RaftMetrics) {
        add(.proposalsAccepted, metrics.proposals.accepted)
        add(.proposalsRejected, metrics.proposals.rejected)
        add(.proposalsUnknown, metrics.proposals.unknown)
        add(.proposeToCommit, metrics.proposeToCommit)
        add(.commitToApply, metrics.commitToApply)
        add(.entriesCommitted, metrics.entriesCommitted)
        add(.entriesApplied, metrics.entriesApplied)
        add(.reads, metrics.reads.linearizable, labels: "linearizable")
        add(.reads, metrics.reads.lease, labels: "lease")
        add(.reads, metrics.reads.follower, labels: "follower")
        add(.reads, metrics.reads.bounded, labels: "bounded")
        add(.reads, metrics.reads.stale, labels: "stale")
        add(.readsFailed, metrics.reads.failed)
        add(.readConfirmation, metrics.readConfirmation)
        add(.storageCommit, metrics.storageCommit)
        add(.batchEntries, metrics.batchEntries)
        add(.batchBytes, metrics.batchBytes)
    }

    private mutating func addElectionsAndSnapshots(_ metrics: RaftMetrics) {
        add(.preVotes, metrics.elections.preVotes)
        add(.electionsStarted, metrics.elections.started)
        add(.electionsWon, metrics.elections.won)
        add(.leaderChanges, metrics.elections.leaderChanges)
        add(.snapshotsTaken, metrics.snapshots.taken)
        add(.snapshotsFailed, metrics.snapshots.failed)
        add(.snapshotsInstalled, metrics.snapshots.installed)
        add(.snapshotsDelivered, metrics.snapshots.delivered)
        add(.snapshotSent, metrics.snapshots.sentBytes)
        add(.snapshotReceived, metrics.snapshots.receivedBytes)
        add(.stateDiverged, metrics.stateDiverged)
        add(.openStreams, UInt64(metrics.openStreams))
        add(.inboxDropped, metrics.inboxDropped)
    }

    private mutating func add(_ transport: TransportStatistics) {
        add(.transportSent, UInt64(transport.sent))
        add(.transportReceived, UInt64(transport.received))
        add(.transportDropped, UInt64(transport.dropped))
        add(.transportWrites, UInt64(transport.writes))
        add(.transportSentBytes, UInt64(transport.sentBytes))
        add(.transportReceivedBytes, UInt64(transport.receivedBytes))
        add(.transportConnections, UInt64(max(0, transport.connections)))
    }
}
