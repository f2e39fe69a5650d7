#if SQLite
import RaftCore
import RaftFiles
import RaftMembership

// Disk space (rules D4, D14). A commit needs space twice: in the write-ahead log at once, and in the database file at
// the next checkpoint. If that checkpoint did not fit, the write-ahead log could never be reused, and not even a purge
// could be stored. So both are allocated before the transaction begins.
extension LogDatabase {
    /// The size at which a stored snapshot size is clamped, so that sums with it cannot overflow.
    private static let largestSnapshot: UInt64 = 1 << 50
    /// The size at which a caller's size of entries is clamped, so that sums with it cannot overflow.
    private static let largestEntryBytes = 1 << 40
    /// The bytes that SQLite stores for a row beside its entry: its id, its lengths, and its pointer in the page.
    private static let rowOverhead = 16
    /// The bytes of rows for which a byte more is allocated, for the headers of pages and their inner pages.
    private static let rowBytesPerTreeByte = 32
    /// The pages that a commit changes beside those of its entries: the state, inner pages, and the lists of pages.
    private static let pagesOfCommit = 8
    /// The size of a page in the write-ahead log, where SQLite gives it a header.
    private static let frameSize = pageSize + 24
    /// The transactions of one `reclaimSpace`. Little work delays the next commit little.
    private static let usualSteps = 2
    /// The transactions of one `reclaimSpace` on a nearly full disk, where the next commit needs the space.
    private static let urgentSteps = 64
    /// The rows that one statement deletes. Entries may be large, so more rows could exceed `stepBytes` by far.
    private static let rowsPerDelete: Int64 = 16

    /// The size of the newest snapshot's body.
    var snapshotBytes: Int { Int(min(state.snapshot?.size ?? 0, Self.largestSnapshot)) }

    private var reserve: Int { budget.reserve }
    /// The bytes that one transaction of `reclaimSpace` frees.
    private var stepBytes: Int { reserve / 16 }
    /// The space that ordinary entries leave for votes, purges, and entries that may use the reserve.
    private var leftByEntries: Int { reserve / 2 }
    /// The space that even the entries that may use the reserve leave for votes and purges.
    private var leftByReserveEntries: Int { reserve / 8 }
    /// The further space that a full disk needs to accept entries again, so that it is not full at every other commit.
    private var resumeMargin: Int { reserve / 8 }
    /// The size of the write-ahead log at which a checkpoint is due. It leaves the rest for commits while one fails.
    private var checkpointBytes: Int { reserve / 4 }
    /// The spare disk space below which reclaiming is urgent.
    private var lowSpareBytes: Int { 4 * reserve }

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
        let mayUseReserve = rejectable.allSatisfy(\.entries.mayUseReserve)
        try makeSpace(for: need, leaving: mayUseReserve ? leftByReserveEntries : leftByEntries)
    }

    /// Returns whether entries would be accepted, even if their pages were half empty.
    func hasSpace(forEntries bytes: Int) throws -> Bool {
        try hasSpace(for: 2 * min(bytes, Self.largestEntryBytes) + resumeMargin)
    }

    private func hasSpace(for need: Int) throws -> Bool {
        try unlessFull { try makeSpace(for: need, leaving: leftByEntries) } != nil
    }

    /// Returns the most bytes that the rows of `entries` take. A page may be half empty, but only one for each row.
    private static func spaceNeeded(by entries: EntryBatch) -> Int {
        let bytes = entries.byteCount + rowOverhead * entries.count
        return bytes + bytes / rowBytesPerTreeByte + min(bytes, entries.count * pageSize)
    }

    private func makeSpace(for entryBytes: Int, leaving left: Int) throws {
        let need = entryBytes + Self.pagesOfCommit * Self.pageSize
        try checkpointIfDue(before: need)
        let used = try pageBytes() - freeBytes()
        let uncopied = try connection.uncopiedPages.map { $0 * Self.frameSize } ?? files.writeAheadLog.size()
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

    /// Checkpoints if `bytes` more would take the write-ahead log beyond `checkpointBytes`.
    private func checkpointIfDue(before bytes: Int) throws {
        if let pages = connection.uncopiedPages, pages == 0 || pages * Self.pageSize + bytes <= checkpointBytes {
            return
        }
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
        var steps = (spare < lowSpareBytes ? Self.urgentSteps : Self.usualSteps) + 2 * bytes / stepBytes
        _ = try unlessFull {
            while steps > 0, mayHaveGarbage {
                try deleteGarbage()
                steps -= 1
            }
            try shrink(keeping: keptFreeBytes(spare: spare), steps: steps)
        }
    }

    /// Returns the size of the free pages that the file keeps. The log will grow again until the next snapshot, so it
    /// keeps them while they are a small part of the disk's spare space.
    private func keptFreeBytes(spare: Int) -> Int { min(16 * reserve, spare / 8) }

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
        let further = Self.rowsPerDelete - 1
        let base = state.base.index.key
        if let id = try connection.integer("SELECT id FROM entries ORDER BY id LIMIT 1"), id <= base {
            return id...(min(id, base - further) + further)
        }
        let last = state.last.index.key
        if let id = try connection.integer("SELECT id FROM entries ORDER BY id DESC LIMIT 1"), id > last {
            return max(id - further, last + 1)...id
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
