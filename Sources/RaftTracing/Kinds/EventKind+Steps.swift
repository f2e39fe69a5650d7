// Events of single steps of the protocol.
extension EventKind {
    @inlinable package static var messageSent: EventKind {
        EventKind(
            "raft.message.sent", id: "37c6d777e7be4609868729272d5d732d", level: .trace,
            fields: "message peer term index count",
            "This node sent a message to a peer.")
    }

    @inlinable package static var messageReceived: EventKind {
        EventKind(
            "raft.message.received", id: "469550f417c448eebb92ed9040a21bba", level: .trace,
            fields: "message peer term index count",
            "This node received a message from a peer.")
    }

    @inlinable package static var proposalsAppended: EventKind {
        EventKind(
            "raft.proposals.appended", id: "8c82f4d26cb94006a5f352a6d663c5da", level: .trace, fields: "index count",
            "The leader appended proposals to its log.")
    }

    @inlinable package static var entriesFlushed: EventKind {
        EventKind(
            "raft.entries.flushed", id: "7a587e5e4eaa41a49fc0be8c402c7927", level: .trace, fields: "index count",
            "The log is durable up to the index.")
    }

    @inlinable package static var commitAdvanced: EventKind {
        EventKind(
            "raft.commit.advanced", id: "d9b208ae971448388646848b81a20c18", level: .trace, fields: "index term",
            "This node learned that the log is committed up to the index.")
    }

    @inlinable package static var entriesApplied: EventKind {
        EventKind(
            "raft.entries.applied", id: "1bac7c6f613e40ae8d818e91fe6f07c6", level: .trace, fields: "index",
            "The state machine has applied the log up to the index.")
    }

    @inlinable package static var progressChanged: EventKind {
        EventKind(
            "raft.progress.changed", id: "3dbf878e427f4ebfbde000f72b8234c9", level: .debug, fields: "peer state index",
            "The leader changed how it sends entries to a peer.")
    }

    @inlinable package static var requestCompleted: EventKind {
        EventKind(
            "raft.request.completed", id: "3b1d3f0f5c0e4b6b8f5b0c7a9d7e2a41", level: .trace,
            fields: "message outcome index",
            "A client's request was answered.")
    }
}
