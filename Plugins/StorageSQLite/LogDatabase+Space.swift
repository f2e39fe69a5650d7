#if SQLite
import RaftCore
import RaftFiles
import RaftMembership

// Disk space (rules D4, D14). A commit needs space twice: in the write-ahead log at once, and in the database file at
// the next checkpoint. If that checkpoint did not fit, the write-ahead log could never be reused, and not even a purge
// could be stored. So both are allocated before the transaction begins.
extension LogDatabase {
    /// The size of the newest snapshot's body.
    var snapshotBytes: Int { Int(min(state.snapshot?.size ?? 0, 1 << 50)) }

    private var reserve: Int { budget.reserve }
    /// The bytes that one transaction of `reclaimSpace` frees.
    private var stepBytes: Int { reserve / 16 }

    private func pageBytes() throws -> Int { Int(try connection.integer("PRAGMA page_count") ?? 0) * Self.pageSize }
    private func freeBytes() throws -> Int { Int(try connection.integer("PRAGMA freelist_count") ?? 0) * Self.pageSize }

    // MARK: Before a commit

    /// Allocates the space for a commit.
    /// - Throws: `StorageError` code `full` if it has entries that would use the reserve.
    func makeSpace(for batches: [StorageBatch]) throws {
        let need = batches.reduce(0) { $0 + Self.spaceNeeded(by: $1.repairs) + Self.spaceNeeded(by: $1.entries) }
        let rejectable = batches.filter { !$0.entries.isEmpty && $0.repairs.isEmpty && $0.snapshot == nil }
        guard !rejectable.isEmpty else {
            _ = try hasSpace(for: need)
            return
        }
        try makeSpace(for: need, leaving: rejectable.allSatisfy(\.entries.mayUseReserve) ? reserve / 8 : reserve / 2)
    }

    /// Returns whether entries would be accepted. The margin keeps a disk that is nearly full from being full again at
    /// every other commit.
    func hasSpace(forEntries bytes: Int) throws -> Bool { try hasSpace(for: 2 * min(bytes, 1 << 40) + reserve / 8) }

    private func hasSpace(for need: Int) throws -> Bool {
        try unlessFull { try makeSpace(for: need, leaving: reserve / 2) } != nil
    }

    /// Returns the most bytes that the rows of `entries` take. A page may be half empty, but only one for each row.
    private static func spaceNeeded(by entries: EntryBatch) -> Int {
        let bytes = entries.byteCount + 16 * entries.count
        return bytes + bytes / 32 + min(bytes, entries.count * pageSize)
    }

    private func makeSpace(for entryBytes: Int, leaving left: Int) throws {
        // Besides entries, a commit changes the state, inner pages, and the lists of pages.
        let need = entryBytes + 8 * Self.pageSize
        try checkpointIfDue(before: need)
        let used = try pageBytes() - freeBytes()
        let uncopied = try connection.uncopiedPages.map { $0 * (Self.pageSize + 24) } ?? files.writeAheadLog.size()
        try extend(files.writeAheadLog, to: uncopied + need + left, preferring: reserve, logBytes: used + need)
        try extend(files.database, to: used + need + left, preferring: used + need + reserve, logBytes: used + need)
    }

    /// Allocates a file up to `size`, and up to `preferred` if it must grow anyway and the disk allows it.
    private func extend(_ file: File, to size: Int, preferring preferred: Int, logBytes: Int) throws {
        let old = try file.size()
        guard old < size else { return }
        // Asked first, because some file systems allocate all that is left before they report a full disk.
        let allowed = budget.allowedGrowth(logBytes: logBytes, snapshotBytes: snapshotBytes) ?? .max
        guard size - old <= allowed else {
            throw StorageError(.full, "cannot allocate space for \(files.path): the disk is full")
        }
        let result = Result { try file.allocate(old..<(preferred - old <= allowed ? max(size, preferred) : size)) }
        // A commit may record the size of the file, and a checkpoint takes a much shorter one for corruption.
        if try file.size() != old { try file.sync(dataOnly: true) }
        try result.get()
    }

    /// Checkpoints if `bytes` more would fill over a quarter of the write-ahead log.
    private func checkpointIfDue(before bytes: Int) throws {
        if let pages = connection.uncopiedPages, pages == 0 || pages * Self.pageSize + bytes <= reserve / 4 { return }
        // A copy-on-write file system needs space also to overwrite. The commits then stay in the write-ahead log.
        _ = try unlessFull { try checkpoint() }
    }

    /// Returns the result of `body`; nil if the disk was full.
    private func unlessFull<Value>(_ body: () throws -> Value) throws -> Value? {
        do {
            return try body()
        } catch let error as StorageError where error.code == .full {
            try connection.rollBack()
            return nil
        }
    }

    // MARK: After a commit

    /// Deletes garbage, and returns free pages to the file system, in a few small transactions. Later calls continue.
    /// - Parameter bytes: The size of the entries that were just stored. Garbage must go faster than they come.
    func reclaimSpace(afterStoring bytes: Int) throws {
        guard try mayHaveGarbage || freeBytes() > stepBytes else { return }
        let spare = budget.spareBytes(snapshotBytes: snapshotBytes) ?? .max
        // Little work delays the next commit little. But if the disk is nearly full, that commit needs the space.
        var steps = (spare < 4 * reserve ? 64 : 2) + 2 * bytes / stepBytes
        _ = try unlessFull {
            while steps > 0, mayHaveGarbage {
                try deleteGarbage()
                steps -= 1
            }
            // The log will grow again until the next snapshot, so it keeps free pages while the disk can spare them.
            try shrink(keeping: min(16 * reserve, spare / 8), steps: steps)
        }
    }

    /// Deletes rows outside the bounds of the log, until that has freed `stepBytes`.
    private func deleteGarbage() throws {
        try checkpointIfDue(before: 2 * stepBytes)
        mayHaveGarbage = try connection.transaction {
            let goal = try freeBytes() + stepBytes
            while try freeBytes() < goal {
                guard let ids = try nextGarbage() else { return false }
                try connection.run(
                    "DELETE FROM entries WHERE id BETWEEN ?1 AND ?2", with: ids.lowerBound, ids.upperBound)
            }
            return true
        }
    }

    /// Returns the ids of a few rows that are garbage; nil if there is none.
    private func nextGarbage() throws -> ClosedRange<Int64>? {
        let base = state.base.index.key
        if let id = try connection.integer("SELECT id FROM entries ORDER BY id LIMIT 1"), id <= base {
            return id...(min(id, base - 15) + 15)
        }
        let last = state.last.index.key
        if let id = try connection.integer("SELECT id FROM entries ORDER BY id DESC LIMIT 1"), id > last {
            return max(id - 15, last + 1)...id
        }
        return nil
    }

    /// Moves pages from the end of the file into free ones, and shortens the file.
    private func shrink(keeping kept: Int, steps: Int) throws {
        let before = try pageBytes()
        for _ in 0..<steps {
            guard try freeBytes() > kept + stepBytes else { break }
            try checkpointIfDue(before: 2 * stepBytes)
            try connection.transaction { try connection.run("PRAGMA incremental_vacuum(\(stepBytes / Self.pageSize))") }
        }
        let size = try pageBytes()
        guard size < before else { return }
        // Only then has the file no page in use beyond that size.
        try checkpoint()
        if try files.database.size() > size + reserve { try files.database.truncate(to: size + reserve) }
    }
}
#endif
