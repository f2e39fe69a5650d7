extension ConformanceProperty {
    package static let transactions = ConformanceProperty(
        "transactions",
        "A new state machine opens, applies, commits and is read. It throws nothing but CommandRefused.",
        rules: "C5", "C7")
    package static let equalRuns = ConformanceProperty(
        "equal-runs", "The same log gives the same outputs, states, answers, timers and digests on every node.")
    package static let batchSizes = ConformanceProperty(
        "batch-sizes", "No result depends on where a batch ends.", rules: "C5")
    package static let stateRecords = ConformanceProperty(
        "records", "Opening returns the records of the last commit. An empty value deletes a record.", rules: "C5")
    package static let reopening = ConformanceProperty(
        "reopening", "A state machine that is closed and opened again continues after its last commit.", rules: "C5")
    package static let rollingBack = ConformanceProperty(
        "rollback", "A rollback undoes everything since the last commit, also timers and what is in memory.",
        rules: "C13")
    package static let installing = ConformanceProperty(
        "installing", "Installing a snapshot replaces the state and the records, and gives the original's digest.",
        rules: "S11")
    package static let failedInstall = ConformanceProperty(
        "failed-install", "A snapshot that cannot be read to its end is rejected, and changes nothing.", rules: "C11")
    package static let readersSeeCommits = ConformanceProperty(
        "readers-see-commits", "Readers and queries see whole commits, also during a batch, a commit or an install.",
        rules: "C13")
    package static let readersStay = ConformanceProperty(
        "readers-stay", "An open reader keeps its state, and does not hold up commits and syncs.", rules: "C13")
    package static let storedCopies = ConformanceProperty(
        "copies", "A copy keeps its state through later commands, rollbacks, commits, syncs and installs.", rules: "C13"
    )
    package static let waitingForSync = ConformanceProperty(
        "waiting-for-sync", "The closure of a sync waits for no other call, and can run beside all of them.",
        rules: "C14")
    package static let temporaryMachine = ConformanceProperty(
        "temporary", "A temporary state machine begins empty, does not change the original, and leaves no files.",
        rules: "C13")
    package static let closingInUse = ConformanceProperty(
        "closing", "Readers and views finish or throw when the state machine is closed. Later readers throw.")
    package static let powerCuts = ConformanceProperty(
        "power-cuts", "A kill or a power cut at any system call leaves a whole commit, at or after the last sync.",
        rules: "C5", "C14")
    package static let syncAfterKill = ConformanceProperty(
        "sync-after-kill", "A sync also covers the commits that a killed process has not synced.", rules: "C14")
    package static let stateOnFullDisk = ConformanceProperty(
        "full-disk", "On a full disk a call throws the code `full` and changes nothing. It succeeds with free space.",
        rules: "C13")
    package static let stateOnFailingDisk = ConformanceProperty(
        "failing-disk",
        "After an I/O error the files have a whole commit. If the sync has returned, it is the last one.",
        rules: "D2")
    package static let corruptState = ConformanceProperty(
        "corruption",
        "After a flipped bit in its files, the state machine has the right state, or reports corruption. An install "
            + "repairs it.",
        rules: "C18")
    package static let rollingUpgrade = ConformanceProperty(
        "rolling-upgrade",
        "Until the new version is in use, both releases give the same results, and read each other's files and "
            + "snapshots. Then the state of the former release can be upgraded.",
        rules: "C10")
}
