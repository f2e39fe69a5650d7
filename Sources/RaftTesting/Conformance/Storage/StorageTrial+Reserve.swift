import RaftCore
import RaftMembership

extension StorageTrial {
    /// Writes entries to a full disk until they are rejected, and then what the reserve is for.
    func reserve() throws {
        guard options.keepsReserve else { throw CheckSkipped("the options say that the storage keeps no reserve") }
        try requireRecorder()
        try commit(
            StorageBatch(entries: StorageSamples.commands(1, 100, size: 1000), hardState: StorageSamples.hardState(1)))
        let recording = try options.recorder.startRecording(in: directory)
        defer { recording.stop() }
        recording.fail(.noGrowth)
        for size in [16_000, 1000, 0] { try fill(with: size) }
        if let call = recording.calls().first(where: { $0.kind == .failed(.write) }) {
            throw failure("entries were not rejected before \(call): they used the reserve")
        }
        guard try !storage.hasSpace(forEntries: 1000) else {
            throw failure("hasSpace returns true, but entries are rejected")
        }
        var noOp = EntryBatchBuilder(firstIndex: model.last.index.next)
        noOp.append(.noOp, term: model.last.term, payload: [])
        try commit(StorageBatch(entries: noOp.finish()))
        try check("when the disk was full, and a no-op came")
        for round in 0..<20 {
            try commit(
                StorageBatch(hardState: StorageSamples.hardState(Term(UInt64(round + 1)))),
                StorageBatch(hardState: StorageSamples.hardState(Term(UInt64(round + 2)))))
        }
        try check("when the disk was full, and hard states came")
        let last = model.last
        try commit(StorageBatch(purgeThrough: LogID(term: last.term, index: last.index.previous)))
        try check("when the disk was full, and a purge came")
        recording.fail(nil)
        guard try storage.hasSpace(forEntries: 1000) else {
            throw failure("hasSpace returns false, although the disk is no longer full")
        }
        try commitAndCheck(
            "entries after disk space was freed",
            StorageBatch(entries: StorageSamples.commands(last.index.next, 200, size: 1000)))
    }

    /// Commits entries of `size` bytes, ten at a time, until there is no space for them.
    func fill(with size: Int) throws {
        while model.entries.count < options.maximumCommitEntries {
            let last = model.last
            let batch = StorageBatch(entries: StorageSamples.commands(last.index.next, 10, term: last.term, size: size))
            do {
                try storage.commit([batch])
            } catch let error as StorageError where error.code == .full {
                return try check("after entries were rejected")
            } catch {
                throw failure("a full disk led to an error other than 'full': \(error)")
            }
            model.apply(batch)
        }
    }
}
