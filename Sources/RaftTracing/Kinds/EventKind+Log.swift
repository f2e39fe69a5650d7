// Events of the log.
extension EventKind {
    @inlinable package static var conflictRepaired: EventKind {
        EventKind(
            "raft.conflict.repaired", id: "ce0fe2db05f94e6da21bc8096f3349ff", level: .debug, fields: "peer index",
            "A follower's log had diverged from the leader's log and was repaired.")
    }

    @inlinable package static var entriesTruncated: EventKind {
        EventKind(
            "raft.entries.truncated", id: "11f448b11f18456f92247b2941821f21", level: .notice, fields: "index count",
            "Uncommitted entries were removed, because they conflict with the leader's log.")
    }

    @inlinable package static var proposalsUnknown: EventKind {
        EventKind(
            "raft.proposals.unknown", id: "4df61a01ba194c18834e284f635b1ace", level: .notice, fields: "count",
            "Proposals have an unknown outcome, because this node did not learn whether they were committed.")
    }

    @inlinable package static var logCorrupt: EventKind {
        EventKind(
            "raft.log.corrupt", id: "b72baa958cdb4abc80133a5e5aa08df1", level: .error, fields: "index",
            "Entries on this disk are corrupt. The node fetches them again from the leader. Check the disk.")
    }

    @inlinable package static var logRepaired: EventKind {
        EventKind(
            "raft.log.repaired", id: "cc2d71b77b4e4a43b8860d55f9e82fcf", level: .notice, fields: "index",
            "Corrupt entries were replaced by the leader's entries. The log is complete again.")
    }

    @inlinable package static var peerCorrupt: EventKind {
        EventKind(
            "raft.peer.corrupt", id: "4b410831868d493caffc29877f1c93bc", level: .warning, fields: "peer index",
            "A peer found corruption in its log, and the affected entries are resent. Check its disk.")
    }
}
