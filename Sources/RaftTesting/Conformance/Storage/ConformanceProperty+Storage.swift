extension ConformanceProperty {
    // MARK: Entries and hard state

    package static let newIsEmpty = ConformanceProperty(
        "new-is-empty", "A new storage has no hard state and no entries.")
    package static let append = ConformanceProperty(
        "append", "Committed entries are there, byte for byte, also after reopening.")
    package static let truncate = ConformanceProperty(
        "truncate", "A truncation removes every entry after its index, and others can follow.")
    package static let purge = ConformanceProperty(
        "purge", "A purge removes the entries up to its position, which becomes the base of the log, with its term.")
    package static let purgePastEnd = ConformanceProperty(
        "purge-past-end", "A purge past the end empties the log, and the next entry follows its position.", rules: "S10"
    )
    package static let hardState = ConformanceProperty(
        "hard-state", "The hard state is the last one that was committed, with or without entries.")
    package static let configurations = ConformanceProperty(
        "configurations", "The recovered configurations are those in the log, oldest first.", rules: "M2")
    package static let partsInOrder = ConformanceProperty(
        "parts-in-order", "A batch is applied in this order: truncation, entries, snapshot, purge, hard state.",
        rules: "L7")
    package static let batchesInOrder = ConformanceProperty(
        "batches-in-order", "The batches of one commit are applied in order.", rules: "L7")

    // MARK: Reading

    package static let entryRanges = ConformanceProperty(
        "entry-ranges", "Entries start at the lower bound and end before the upper bound.")
    package static let entryBytes = ConformanceProperty(
        "entry-bytes", "Reading returns at least one entry, and not more than maxBytes unless that one is larger.")
    package static let missingEntries = ConformanceProperty(
        "missing-entries", "Reading an entry that was purged, truncated or never written throws 'missing'.", rules: "L4"
    )
    package static let concurrentReaders = ConformanceProperty(
        "concurrent-readers", "Readers find every committed entry while another commit runs.")

    // MARK: Limits and wrong calls

    package static let wrongCalls = ConformanceProperty(
        "wrong-calls", "A gap, an overlap and a truncation below the base throw 'misuse' and change nothing.")
    package static let rejectionIsWhole = ConformanceProperty(
        "rejection-is-whole", "If one part of a commit is rejected, no part of it is kept.", rules: "L7")
    package static let unknownKinds = ConformanceProperty(
        "unknown-kinds", "An entry of an unknown kind is rejected or reported, never skipped.", rules: "L13")
    package static let largeEntries = ConformanceProperty(
        "large-entries", "Entries of any size are kept, from empty ones to the limit in the options.")
    package static let manyEntries = ConformanceProperty(
        "many-entries", "A commit of many entries is kept.")
    package static let randomHistories = ConformanceProperty(
        "random-histories", "After any history of commits and restarts the storage holds what was committed.")

    // MARK: Snapshots

    package static let snapshotBodies = ConformanceProperty(
        "snapshot-bodies", "The body of a snapshot is read as it was written, in pieces of any size.")
    package static let unfinishedSnapshots = ConformanceProperty(
        "unfinished-snapshots", "An unfinished body cannot be opened, and the next attempt starts from the beginning.",
        rules: "S8")
    package static let resumedSnapshots = ConformanceProperty(
        "resumed-snapshots", "A body that is received in parts continues where it ended, also after reopening.",
        rules: "S6")
    package static let snapshotIdentity = ConformanceProperty(
        "snapshot-identity", "Receiving a snapshot never continues the body of another one.", rules: "S1")
    package static let namedSnapshots = ConformanceProperty(
        "named-snapshots", "The snapshot is the one in the last commit that had one.")
    package static let supersededSnapshots = ConformanceProperty(
        "superseded-snapshots", "A new snapshot removes the body of the old one, which open readers can still read.")
    package static let snapshotRejections = ConformanceProperty(
        "snapshot-rejections",
        "A snapshot without a finished body, an older snapshot, and a purge past the snapshot throw 'misuse'.")
    package static let snapshotPurge = ConformanceProperty(
        "snapshot-purge", "A snapshot with a purge works for any log: empty, shorter or longer than the snapshot.",
        rules: "S10")

    // MARK: Files

    package static let oneOpener = ConformanceProperty(
        "one-opener", "Opening a directory that is open throws 'locked'.")
    package static let close = ConformanceProperty(
        "close", "Closing closes every file, and opening again finds everything.")
    package static let corruption = ConformanceProperty(
        "corruption",
        "A changed byte in the files never leads to wrong data: it is reported, at the latest by recover.",
        rules: "D3")

    // MARK: Crashes

    package static let killedAtAnyCall = ConformanceProperty(
        "killed-at-any-call", "A process that is killed at any system call leaves all of a commit or none of it.",
        rules: "L7")
    package static let powerLostAtAnyCall = ConformanceProperty(
        "power-lost-at-any-call",
        "A power failure at any system call leaves all of a commit or none of it, and loses no commit that has "
            + "returned.",
        rules: "D1", "L7")
    package static let powerLostAfterKill = ConformanceProperty(
        "power-lost-after-kill", "What a storage finds after a killed process does not disappear in a power failure.",
        rules: "D1")
    package static let snapshotCrashes = ConformanceProperty(
        "snapshot-crashes", "A crash while a snapshot is made leaves the old one or the new one, each with its body.",
        rules: "S2", "L7")

    // MARK: Failed calls and full disks

    package static let failedCommit = ConformanceProperty(
        "failed-commit", "After a failed system call nothing of the commit is served, and no other commit is accepted.",
        rules: "D2", "L8")
    package static let corruptionAfterFailure = ConformanceProperty(
        "corruption-after-failure", "The first start after a failed sync verifies all data before it serves any.",
        rules: "D2")
    package static let snapshotFailures = ConformanceProperty(
        "snapshot-failures",
        "After a failed system call, the body of a snapshot cannot be opened, but can be written again.",
        rules: "D2")
    package static let fullDisk = ConformanceProperty(
        "full-disk", "A commit that does not fit on the disk throws 'full', and all of it or none of it is kept.")
    package static let reserve = ConformanceProperty(
        "reserve", "A full disk rejects entries before they are written, and accepts hard states and purges.",
        rules: "D4")
    package static let snapshotFullDisk = ConformanceProperty(
        "snapshot-full-disk", "A snapshot that does not fit on the disk throws 'full' and harms nothing.", rules: "D4")
}
