// Events of the cluster and its members.
extension EventKind {
    @inlinable package static var configurationAdopted: EventKind {
        EventKind(
            "raft.configuration.adopted", id: "cf2914bc431b4b009aec8b0972d5a17c", level: .info, fields: "index term",
            "A membership configuration took effect on this node.")
    }

    @inlinable package static var clusterFormed: EventKind {
        EventKind(
            "raft.cluster.formed", id: "54e639a6cffe4cc68f3c0b0972ecec5d", level: .notice, fields: "identity",
            "The cluster was formed and received its identity.")
    }

    @inlinable package static var formationWaiting: EventKind {
        EventKind(
            "raft.formation.waiting", id: "06adaaffe5364d81a87b5ee066c38369", level: .notice, fields: "reason",
            "The cluster is not formed yet, because some of its members have not answered. Start them.")
    }

    @inlinable package static var formationRejected: EventKind {
        EventKind(
            "raft.formation.rejected", id: "8da80b71334e47e987a568243e59149d", level: .error, fields: "reason",
            "The cluster was not formed. The reason names the member that prevents it.")
    }

    @inlinable package static var clusterNamesake: EventKind {
        EventKind(
            "raft.cluster.namesake", id: "b3f1c6a07d5e4c1f9a2e8d47c05b61e3", level: .error, fields: "peer identity",
            "A node has the name of this cluster, but another identity: a split brain, or a second restore.")
    }

    @inlinable package static var configurationCommitted: EventKind {
        EventKind(
            "raft.configuration.committed", id: "809c1a81c9294854a30d8ffaaf180035", level: .notice,
            fields: "index term",
            "A membership configuration was committed. It is final, and another change can begin.")
    }

    @inlinable package static var learnerReady: EventKind {
        EventKind(
            "raft.learner.ready", id: "8381a48f2257436fa1accf412452337c", level: .info, fields: "peer count",
            "A learner has caught up with the log and can become a voter.")
    }

    @inlinable package static var memberReturned: EventKind {
        EventKind(
            "raft.member.returned", id: "62e80468685147c1a35bebb148ccc113", level: .warning, fields: "peer",
            "A member lost its data and rejoins as a learner. A former voter is promoted once it serves.")
    }

    @inlinable package static var incarnationRaised: EventKind {
        EventKind(
            "raft.incarnation.raised", id: "96888ffd055a44e8b9ca81e1fa2a1d11", level: .notice, fields: "peer",
            "A node without data chose an incarnation that is too low. It chooses a higher one and can then join.")
    }

    @inlinable package static var memberMoved: EventKind {
        EventKind(
            "raft.member.moved", id: "6ad60deeac814b8c8546e8961e89bd45", level: .notice, fields: "peer address",
            "A member answers at another address than the recorded one. The leader corrects the configuration.")
    }

    @inlinable package static var discoveryChanged: EventKind {
        EventKind(
            "raft.discovery.changed", id: "26034ef0914c4852afeed40b774ec69c", level: .info, fields: "count",
            "The set of discovered nodes has changed.")
    }

    @inlinable package static var discoveryWaiting: EventKind {
        EventKind(
            "raft.discovery.waiting", id: "9ec0e507b37044f5b5d5946e5521f77a", level: .notice, fields: "reason",
            "The node cannot join or start a cluster yet, or its discovery has a problem.")
    }

    @inlinable package static var autopilotDecided: EventKind {
        EventKind(
            "raft.autopilot.decided", id: "6368ddc03f334c11b729636cf1670c06", level: .notice, fields: "peer reason",
            "The autopilot begins a change of the membership.")
    }

    @inlinable package static var autopilotFailed: EventKind {
        EventKind(
            "raft.autopilot.failed", id: "2504c50fb180458babb38ab6d398c57b", level: .warning, fields: "peer reason",
            "A change by the autopilot has failed. It is retried with backoff.")
    }

    @inlinable package static var changeFailed: EventKind {
        EventKind(
            "raft.change.failed", id: "04d0b16aeece482eb5a08494d1441104", level: .warning, fields: "reason",
            "A membership change was rejected or not completed. The reason says why, and what happens next.")
    }

    @inlinable package static var transferStarted: EventKind {
        EventKind(
            "raft.transfer.started", id: "78e46b4cad7142c08ca68ac746d21d64", level: .notice, fields: "peer",
            "The leader is transferring leadership to another node. Proposals wait until the transfer completes.")
    }

    @inlinable package static var transferCompleted: EventKind {
        EventKind(
            "raft.transfer.completed", id: "4b2b9127e9f747a68b12afb544d72c8b", level: .notice, fields: "peer",
            "The leadership transfer succeeded. The new leader has a later term.")
    }

    @inlinable package static var transferFailed: EventKind {
        EventKind(
            "raft.transfer.failed", id: "5d9948a45b284c298353e5c92b295dff", level: .warning, fields: "reason",
            "The leadership transfer failed. The reason says why. The leader continues if it can.")
    }

    @inlinable package static var nodeRemoved: EventKind {
        EventKind(
            "raft.node.removed", id: "f77a7e09cb154e50a9f801357775f900", level: .notice, fields: "index",
            "This node was removed from the cluster. Stop it, or add it again.")
    }

    @inlinable package static var removalUndelivered: EventKind {
        EventKind(
            "raft.removal.undelivered", id: "db620ab54dd44c3590cd9c4b2af0de26", level: .warning, fields: "peer",
            "A removed node could not be notified of its removal. It does no harm, but stop it.")
    }
}
