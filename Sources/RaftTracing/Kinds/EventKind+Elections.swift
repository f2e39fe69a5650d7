// Events of elections and roles, and of slow parts that disturb them.
extension EventKind {
    @inlinable package static var roleChanged: EventKind {
        EventKind(
            "raft.role.changed", id: "a3db6c32a80a4149adb1e2f17306167f", level: .info, fields: "role term",
            "This node has a new role.")
    }

    @inlinable package static var termChanged: EventKind {
        EventKind(
            "raft.term.changed", id: "c1ba3933a346437f8a1c10bdbd9fc0f1", level: .debug, fields: "term",
            "This node entered a later term.")
    }

    @inlinable package static var leaderKnown: EventKind {
        EventKind(
            "raft.leader.known", id: "b7ec2c019fb54be181cf7f2bfb36d9c2", level: .info, fields: "peer term",
            "This node learned which node is the leader.")
    }

    @inlinable package static var voteGranted: EventKind {
        EventKind(
            "raft.vote.granted", id: "9c4304628f2e46388ee25c10a84f861b", level: .info, fields: "peer term",
            "This node voted for a candidate.")
    }

    @inlinable package static var voteRejected: EventKind {
        EventKind(
            "raft.vote.rejected", id: "85b725dba4f54c3396fc732e0cfbe57d", level: .debug, fields: "peer term",
            "This node did not vote for a candidate: it has a leader, has already voted, or has a newer log.")
    }

    @inlinable package static var electionStarted: EventKind {
        EventKind(
            "raft.election.started", id: "eea734061ee840378a74d29f9418999f", level: .debug, fields: "term",
            "This node heard from no leader during its election timeout and asks for votes.")
    }

    @inlinable package static var leaderElected: EventKind {
        EventKind(
            "raft.leader.elected", id: "fe231fb5abfc4434a7d7c1a2f7459fff", level: .info, fields: "peer term",
            "A leader was elected. The cluster accepts writes again.")
    }

    @inlinable package static var leaderLost: EventKind {
        EventKind(
            "raft.leader.lost", id: "3d9ab70ef16b4710b405e5bbd4b0ffb7", level: .info, fields: "term",
            "This node no longer hears from the leader. Writes wait for the next election.")
    }

    @inlinable package static var quorumLost: EventKind {
        EventKind(
            "raft.quorum.lost", id: "dc0984229f84425eab65c9b62851d59a", level: .warning, fields: "term",
            "The leader no longer reaches a quorum and steps down. Check the other nodes and the network.")
    }

    @inlinable package static var votesWithheld: EventKind {
        EventKind(
            "raft.votes.withheld", id: "c79ef958c8f846918ae07ff0bad7f9c6", level: .info,
            "This node may have promised its vote to a leader before it restarted. It votes again in a moment.")
    }

    @inlinable package static var leaseSuspended: EventKind {
        EventKind(
            "raft.lease.suspended", id: "1e89ec78a67b442aaab0ecbd13e5952b", level: .debug, fields: "term",
            "This leader began a leadership transfer. For the rest of its term, lease reads need a quorum.")
    }

    @inlinable package static var readsUnanswered: EventKind {
        EventKind(
            "raft.reads.unanswered", id: "4ef7d4612ab84354b75a0672d56ae53a", level: .info, fields: "peer count",
            "Reads on this node wait for an answer from the leader, which is late. The node retries.")
    }

    @inlinable package static var leaseChanged: EventKind {
        EventKind(
            "raft.lease.changed", id: "8e5f2bb0a4be4c7f9b6f6e0c92b2f0d3", level: .debug, fields: "term state",
            "This leader's lease began or expired. Without a lease, lease reads need a quorum.")
    }

    @inlinable package static var linkSlow: EventKind {
        EventKind(
            "raft.link.slow", id: "07c55cb28e824f80997983c8ce45f68d", level: .warning, fields: "peer",
            "A voter's replies take too long for the election timeout. Check the network, or raise raft.election.")
    }

    @inlinable package static var diskSlow: EventKind {
        EventKind(
            "raft.disk.slow", id: "a0482842d639480cad7f3e04efaf843c", level: .warning,
            "Disk writes on this node are slow. A leader transfers leadership if the other disks are much faster.")
    }

    @inlinable package static var nodeSlow: EventKind {
        EventKind(
            "raft.node.slow", id: "56c072ac3f934c49827431e420101006", level: .warning, fields: "peer",
            "A node works, but too slowly: its state machine or its log is behind, or its timers are late.")
    }

    @inlinable package static var slownessResolved: EventKind {
        EventKind(
            "raft.slowness.resolved", id: "00fb1bada6964d3cbbb7b93a3e68a674", level: .notice,
            "A disk, a link or a node that was reported as slow is fast again.")
    }
}
