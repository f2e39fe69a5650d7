// Events of snapshots.
extension EventKind {
    @inlinable package static var snapshotTaken: EventKind {
        EventKind(
            "raft.snapshot.taken", id: "ef9ba1a2eefd4fbc8b5c5f43a9cafa6e", level: .info, fields: "index term bytes",
            "This node wrote a snapshot of its state machine and compacted its log.")
    }

    @inlinable package static var snapshotFailed: EventKind {
        EventKind(
            "raft.snapshot.failed", id: "1f9a38a960974785aae08cb188f05608", level: .warning, fields: "reason",
            "A snapshot was not taken, received or read. The reason says why. The node continues and retries.")
    }

    @inlinable package static var snapshotOffered: EventKind {
        EventKind(
            "raft.snapshot.offered", id: "c5c2456809d14d3ea1a139b6c58d2e24", level: .info, fields: "peer index bytes",
            "A peer needs entries that are already compacted. The leader sends it a snapshot instead.")
    }

    @inlinable package static var snapshotDelivered: EventKind {
        EventKind(
            "raft.snapshot.delivered", id: "ab85f53b325d49fab81049ced082318e", level: .info, fields: "peer index bytes",
            "A peer installed the leader's snapshot and follows the log again.")
    }

    @inlinable package static var snapshotReceived: EventKind {
        EventKind(
            "raft.snapshot.received", id: "68a8cad318384cdca535905f5a4b0477", level: .notice, fields: "index bytes",
            "The leader's snapshot was received and verified. It replaces this node's log.")
    }

    @inlinable package static var snapshotRestore: EventKind {
        EventKind(
            "raft.snapshot.restore", id: "5613fb5bbe4b4736a64edbcc1175ec17", level: .info, fields: "index",
            "The state machine restores a snapshot. The message says how far it is; reads and commands wait.")
    }

    @inlinable package static var snapshotInstalled: EventKind {
        EventKind(
            "raft.snapshot.installed", id: "ed12b757bbed49c6b1887f28a941955f", level: .notice, fields: "index bytes",
            "This node's state machine now has the state of the leader's snapshot.")
    }
}
