// Events of the storage and the disk.
extension EventKind {
    @inlinable package static var storageOpened: EventKind {
        EventKind(
            "raft.storage.opened", id: "7ec7dd30b0e54e378f577da2024213de", level: .info, fields: "path count",
            "The data directory was opened.")
    }

    @inlinable package static var storageRecovered: EventKind {
        EventKind(
            "raft.storage.recovered", id: "394a0e27df564ed58d0d126fad40d881", level: .info,
            fields: "term index path",
            "The log and the hard state were read from disk and verified.")
    }

    @inlinable package static var storageFailed: EventKind {
        EventKind(
            "raft.storage.failed", id: "791a43e3227c4fbd96a2458c492be24d", level: .critical, fields: "path reason",
            "The storage failed and was closed. Check the disk, then restart the node.")
    }

    @inlinable package static var diskStalled: EventKind {
        EventKind(
            "raft.disk.stalled", id: "bd2badfaaaea400099d9385285513e46", level: .error, fields: "reason",
            "The leader did not finish a write in time. It steps down if the others do better. Check its disk.")
    }

    @inlinable package static var diskFull: EventKind {
        EventKind(
            "raft.disk.full", id: "5c9a82d47d7c3d3b7e2915071a57f9f2", level: .error, fields: "reason",
            "The disk has no space for entries. Reads and votes continue, and writes too once there is free space.")
    }

    @inlinable package static var diskLow: EventKind {
        EventKind(
            "raft.disk.low", id: "3f1d6b0c8e5a4d27a9c47be215f08d63", level: .warning,
            "Free disk space is below the reserve. Writes that need space may be rejected; the status says if they are."
        )
    }

    @inlinable package static var diskFreed: EventKind {
        EventKind(
            "raft.disk.freed", id: "c4c6c28291a6de45e5d3a75f4a044a16", level: .notice,
            "The disk has free space again. The node accepts entries.")
    }

    @inlinable package static var storageRepaired: EventKind {
        EventKind(
            "raft.storage.repaired", id: "465bedbe66ed4e09b1d017464283fa0a", level: .notice, fields: "path",
            "Corruption in the storage was repaired from the node's own copy, which was verified first.")
    }

    @inlinable package static var storageDiscarded: EventKind {
        EventKind(
            "raft.storage.discarded", id: "124a982fd33a4df78aa0386a1ce0b0dc", level: .notice, fields: "path",
            "The last record of the write-ahead log was incomplete. If the host has not crashed, check the disk.")
    }

    @inlinable package static var mapGrown: EventKind {
        EventKind(
            "raft.map.grown", id: "c1ad79f8113d4522ab9ad40bcde146a8", level: .info, fields: "path bytes",
            "The storage's memory map was enlarged.")
    }

    @inlinable package static var storageCompacted: EventKind {
        EventKind(
            "raft.storage.compacted", id: "27f431be49d6402386f2ef3d7e437546", level: .info, fields: "path bytes reason",
            "The database file was compacted. If a reason is given, the compaction failed.")
    }

    @inlinable package static var markMissing: EventKind {
        EventKind(
            "raft.mark.missing", id: "851e16b0cfd180cf55fd8a5b64b70ed0", level: .warning, fields: "path reason",
            "The mark file, which shows whether data was lost, was missing or corrupt. It was recreated.")
    }
}
