// Events about violations of the protocol and lost data.
extension EventKind {
    @inlinable package static var protocolViolation: EventKind {
        EventKind(
            "raft.protocol.violation", id: "23aa61e7b319474f835af14b3140d995", level: .error, fields: "reason",
            "A peer sent a message that the protocol does not allow. It was ignored. Please report this record.")
    }

    @inlinable package static var messageIgnored: EventKind {
        EventKind(
            "raft.message.ignored", id: "95e625e4dda74c70ac19a8d791835199", level: .debug, fields: "peer reason",
            "A message was ignored: it is for another node, or its sender is no longer a member.")
    }

    @inlinable package static var messageRejected: EventKind {
        EventKind(
            "raft.message.rejected", id: "da15e8a4ea794cb48fd216259fe95d02", level: .error, fields: "peer bytes",
            "A message to a peer is larger than the transport allows and was dropped. Configure smaller batches.")
    }

    @inlinable package static var nodeFenced: EventKind {
        EventKind(
            "raft.node.fenced", id: "65973a8c84df47d193a17deea0bc9082", level: .critical, fields: "reason",
            "This node stopped after an error, to protect the cluster's data. The reason says what to do.")
    }

    @inlinable package static var nodeAmnesiac: EventKind {
        EventKind(
            "raft.node.amnesiac", id: "fa727f9f1f4dc3d307318a2e09d3d3a8", level: .error, fields: "reason",
            "This node's data is lost, outdated or a copy. It rejoins as a new incarnation. Check its disk.")
    }

    @inlinable package static var nodeOutdated: EventKind {
        EventKind(
            "raft.node.outdated", id: "eb7c355955a64fbdbd81eed1d3ad8df1", level: .critical, fields: "reason",
            "This node's data is older than the cluster knows. It stops, and rejoins when it is restarted.")
    }

    @inlinable package static var machineHalted: EventKind {
        EventKind(
            "raft.machine.halted", id: "de8311d1037d41708a6c073dcd6efb8f", level: .error, fields: "index reason",
            "The state machine cannot apply an entry. The node votes and stores as before. Start a corrected program.")
    }

    @inlinable package static var machineResumed: EventKind {
        EventKind(
            "raft.machine.resumed", id: "db6b8b437b1e43c2822f233a46059cef", level: .notice, fields: "index",
            "The state machine was restored from a snapshot that covers the entry that it could not apply. It runs "
                + "again."
        )
    }

    @inlinable package static var machineCrashed: EventKind {
        EventKind(
            "raft.machine.crashed", id: "c2b1459160a64771826de51a2e2bd1c8", level: .warning, fields: "index count",
            "The process crashed while it applied this entry. After 3 such crashes, the state machine halts.")
    }

    @inlinable package static var replayCheckpoint: EventKind {
        EventKind(
            "raft.replay.checkpoint", id: "a5b5c413b637443dbfeb57231a32321f", level: .info, fields: "index",
            "A stopping node writes the checkpoint with which another release verifies its replay of the log.")
    }

    @inlinable package static var replayCheck: EventKind {
        EventKind(
            "raft.replay.check", id: "8c5796da717145148976a42de8728d03", level: .info, fields: "index",
            "A new program compares its replay with the previous one's checkpoint. The message says how far it is.")
    }

    @inlinable package static var replayUnverified: EventKind {
        EventKind(
            "raft.replay.unverified", id: "92fa3859e2d3438dbbe2af32514af0d7", level: .warning, fields: "reason",
            "A new program cannot check that it replays the log as the previous one did. Run raftctl verify.")
    }

    @inlinable package static var stateDiverged: EventKind {
        EventKind(
            "raft.state.diverged", id: "ad8cbd28ee6b44dba424abbaaf5c3042", level: .critical, fields: "index",
            "This node's state has diverged from that of other members. raftctl status says what to do.")
    }

    @inlinable package static var upgradeBlocked: EventKind {
        EventKind(
            "raft.upgrade.blocked", id: "29c15ff18d2c41b493e525b2eaf30ab8", level: .error, fields: "reason",
            "The state cannot be changed to a later version of the state machine. The cluster keeps its version.")
    }

    @inlinable package static var lockExpired: EventKind {
        EventKind(
            "raft.lock.expired", id: "4be7622f567040fca5a36b4cab077c8d", level: .warning, fields: "count",
            "The holder of the write lock was idle or slow, and has lost it. Its transaction is not applied."
        )
    }

    @inlinable package static var timerStuck: EventKind {
        EventKind(
            "raft.timer.stuck", id: "121eb247175541cfac8dafc2dbbdb940", level: .warning, fields: "count reason",
            "The commands of the state machine's timer do not change its deadline. The leader throttles it."
        )
    }
}
