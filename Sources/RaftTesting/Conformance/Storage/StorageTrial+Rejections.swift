import RaftCore
import RaftMembership
import RaftPlatform

extension StorageTrial {
    private typealias Samples = StorageSamples

    /// Checks that a commit is rejected and changes nothing. The framework stops using a storage after that, so only
    /// the next start counts.
    func expectRejection(_ what: String, _ batches: StorageBatch...) throws {
        addToHistory("commit \(batches.summary)")
        try expect(.misuse, from: what) { try storage.commit(batches) }
        try reopen()
        try check("after \(what) was rejected")
    }

    func wrongCalls() throws {
        try expectRejection("a first entry other than 1", StorageBatch(entries: Samples.commands(2, 1)))
        try commit(
            StorageBatch(
                entries: Samples.commands(1, 20), purgeThrough: LogID(term: 1, index: 5),
                hardState: Samples.hardState(1)))
        try expectRejection("a gap", StorageBatch(entries: Samples.commands(22, 1)))
        try expectRejection("an overlap", StorageBatch(entries: Samples.commands(20, 2)))
        try expectRejection("a truncation below the base", StorageBatch(truncateAfter: 4))
        try commitAndCheck("what follows rejected commits", StorageBatch(entries: Samples.commands(21, 1)))
    }

    func rejectionIsWhole() throws {
        try commit(StorageBatch(entries: Samples.commands(1, 20), hardState: Samples.hardState(1)))
        try expectRejection(
            "a truncation with a gap after it",
            StorageBatch(truncateAfter: 10, entries: Samples.commands(12, 1)))
        try expectRejection(
            "a gap with a hard state",
            StorageBatch(entries: Samples.commands(30, 1), hardState: Samples.hardState(9)))
        try expectRejection(
            "a commit whose last batch has a gap",
            StorageBatch(entries: Samples.commands(21, 3), hardState: Samples.hardState(2)),
            StorageBatch(entries: Samples.commands(24, 3)),
            StorageBatch(entries: Samples.commands(30, 1)))
    }

    func unknownKinds() throws {
        try commit(StorageBatch(entries: Samples.commands(1, 3)))
        let unknown = Samples.entry(EntryKind(rawValue: 200), at: 4, term: 1, payload: [1, 2, 3])
        do {
            try storage.commit([StorageBatch(entries: unknown)])
            try storage.commit([StorageBatch(entries: Samples.commands(5, 2))])
        } catch is StorageError {
            return  // Rejected at once, so nothing is skipped.
        }
        try expect(.tooNew, from: "recovering an entry of kind 200") {
            // Some storages check this when they are opened.
            if options.keepsFiles {
                close()
                let reopened = try openStorage(directory)
                defer { reopened.close() }
                _ = try reopened.recover()
            } else {
                _ = try storage.recover()
            }
        }
    }

    func oneOpener() throws {
        try requireFiles()
        guard options.locksDirectory else {
            throw CheckSkipped("the options say that a directory may be opened more than once")
        }
        try commit(StorageBatch(entries: Samples.commands(1, 3)))
        try expect(.locked, from: "opening a directory that is open") { try openStorage(directory).close() }
        try commitAndCheck("a second attempt to open it", StorageBatch(entries: Samples.commands(4, 1)))
    }

    func closing() throws {
        try requireFiles()
        for round in 1...10 {
            try commit(StorageBatch(entries: Samples.commands(LogIndex(UInt64(round)), 1)))
            close()
            let left = openFiles
            guard left.isEmpty else { throw failure("\(left[0]) is still open after close") }
            try reopen()
            try check("after closing and reopening \(round) times")
        }
    }

    /// The paths of the files in the directory that this process has open.
    private var openFiles: [String] {
        ScratchDirectory.names(in: Platform.descriptorDirectory)
            .compactMap { CInt($0).flatMap(Platform.path(of:)) }.filter { $0.hasPrefix(directory + "/") }
    }
}
