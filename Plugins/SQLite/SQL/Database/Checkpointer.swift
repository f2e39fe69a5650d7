#if SQLite
import Dispatch
import GRDBSQLite
import RaftCore
import Synchronization

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// Keeps SQLite's write-ahead log short, without a long pause for writes.
///
/// SQLite starts the log again only when all of it is in the database, and no reader uses it. Under steady writes
/// that never happens by itself. So a thread copies most pages in the background, and then the writer copies the
/// rest.
///
/// | size of the log | action |
/// |---|---|
/// | a 16th of the limit | a checkpoint, for which the writer waits up to 5 ms for readers |
/// | the limit | reads are interrupted |
/// | twice the limit | writes wait, and fail with `locked` if a read does not finish |
///
/// The growth during a snapshot does not count, because an interrupted transfer would never complete. The view
/// reports that growth, and the node bounds it (rule S14).
///
/// `@unchecked Sendable`: the background thread uses only the connections, `outcome` and constants. The writer uses
/// the connections only while `running` is empty.
final class Checkpointer: @unchecked Sendable {
    private let path: String
    let connection: RawConnection
    /// The connection that holds a read transaction during each checkpoint that runs beside writes.
    private let reader: RawConnection
    /// The limit, in pages.
    private let limit: Int
    private let pageSize: Int
    private let running = DispatchGroup()
    /// The result of the work in the background: whether only few pages are left.
    private let outcome = Mutex<Result<Bool, any Error>?>(nil)
    private var isCopying = false
    /// The size of the log at which the next checkpoint begins.
    private var nextAttempt: Int
    /// The size of the log when a snapshot last used it.
    private var excused = 0
    /// The size of the log at the first transaction since views have been open without a break; nil without views.
    private var sizeBeforeViews: Int?
    /// The error of a failed checkpoint. A failed sync is final (rule D2).
    private var failure: (any Error)?

    init(of file: FileIntegrity, limitInBytes: Int) throws {
        path = file.path
        connection = try RawConnection(file.uri(), isReadOnly: false)
        reader = try RawConnection(file.uri(), isReadOnly: true)
        sqlite3_busy_timeout(reader.handle, 1000)
        // The first read opens the files, whose names may later belong to an installed snapshot.
        try reader.run("PRAGMA schema_version")
        try connection.setPragmas()
        try connection.execute("PRAGMA schema_version")
        pageSize = max(512, Int(try connection.run("PRAGMA page_size")))
        limit = max(64, limitInBytes / pageSize)
        nextAttempt = limit / 16
    }

    func close() {
        wait()
        reader.close()
        connection.close()
    }

    /// Waits until the background work has completed.
    func wait() { running.wait() }

    /// Throws the error of a checkpoint that has failed for good.
    func check() throws {
        if let failure { throw failure }
    }

    /// The growth of the log that open views have caused, as of the last ``maintain(pages:hasViews:interruptReads:)``.
    var bytesRetainedByViews: Int { sizeBeforeViews.map { (excused - $0) * pageSize } ?? 0 }

    /// Does what a log of `pages` needs. Called before each transaction.
    func maintain(pages: Int, hasViews: Bool, interruptReads: () -> Void) throws {
        if pages < excused { excused = 0 }
        if hasViews { excused = pages }
        sizeBeforeViews = hasViews ? min(sizeBeforeViews ?? pages, pages) : nil
        guard !hasViews, failure == nil else { return }
        let growth = pages - excused
        if growth >= 2 * limit {
            wait()
            _ = collectOutcome()
            interruptReads()
            guard !restartLog(waiting: 100), failure == nil else { return }
            throw StorageError(
                .locked,
                "\(path): the write-ahead log cannot be truncated; cancel the read that blocks it, or free disk space"
            )
        } else if isCopying {
            guard let isNearEnd = collectOutcome() else { return }
            nextAttempt = pages + limit / 32
            if growth >= limit {
                interruptReads()
                _ = restartLog(waiting: 100)
            } else if isNearEnd {
                _ = restartLog(waiting: 5)
            }
        } else if pages >= nextAttempt {
            if growth >= limit { interruptReads() }
            isCopying = true
            DispatchQueue.global().async(group: running) { [self] in
                let result = Result { try copyPages() }
                outcome.withLock { $0 = result }
            }
        }
    }

    /// Copies all pages, and gives the space of the log back to the disk, unless a reader uses it.
    func truncateLog() {
        guard failure == nil else { return }
        wait()
        _ = collectOutcome()
        if failure == nil { _ = restartLog(waiting: 20, mode: SQLITE_CHECKPOINT_TRUNCATE) }
    }

    private func collectOutcome() -> Bool? {
        guard let result = outcome.withLock({ $0.take() }) else { return nil }
        isCopying = false
        return attempt { try result.get() }
    }

    /// Returns the result of `body`; false if it throws. A full disk or a lock is retried later.
    private func attempt(_ body: () throws -> Bool) -> Bool {
        do {
            return try withStorageErrors(at: path, body)
        } catch {
            if ![.full, .locked].contains((error as? StorageError)?.code) { failure = error }
            return false
        }
    }

    /// Copies pages until it has caught up with the writer, and returns false if a reader prevents that.
    func copyPages() throws -> Bool {
        var before: Int32 = 0
        for _ in 0..<8 {
            let (logged, copied) = try checkpointBesideWrites()
            try syncDatabase()
            if Int(copied - before) <= limit / 256 { return Int(logged - copied) <= limit / 64 }
            before = copied
        }
        // The writer is faster than the disk, so it must wait.
        return true
    }

    /// Runs a passive checkpoint, and returns the number of pages in the log, and how many of them are copied.
    ///
    /// Before 3.51.3, SQLite does not notice if a writer starts the log again just after a checkpoint has read its
    /// length. It then marks the new pages as copied, and so loses them: the "WAL-reset bug". A read transaction
    /// prevents that. If it uses the log, the log cannot start again. If not, no checkpoint can copy or mark a page.
    private func checkpointBesideWrites() throws -> (logged: Int32, copied: Int32) {
        defer { if reader.isInTransaction { _ = try? reader.run("ROLLBACK") } }
        try reader.run("BEGIN")
        // Unlike a query, this needs no schema.
        try reader.run("PRAGMA schema_version")
        var logged: Int32 = 0
        var copied: Int32 = 0
        guard sqlite3_wal_checkpoint_v2(connection.handle, "main", SQLITE_CHECKPOINT_PASSIVE, &logged, &copied) == 0
        else { throw SQLiteFailure(lastOf: connection.handle) }
        return (logged, copied)
    }

    /// Syncs the copied pages. SQLite leaves that to the checkpoint that reaches the end, for which writes wait.
    private func syncDatabase() throws {
        var file: UnsafeMutablePointer<sqlite3_file>?
        sqlite3_file_control(connection.handle, "main", SQLITE_FCNTL_FILE_POINTER, &file)
        guard file?.pointee.pMethods?.pointee.xSync(file, SQLITE_SYNC_NORMAL) == SQLITE_OK else {
            throw StorageError(cannot: "sync", path)
        }
    }

    /// Copies the rest, and waits until no reader uses the log. Returns whether the next write starts it again.
    ///
    /// Nothing writes meanwhile.
    private func restartLog(waiting milliseconds: Int, mode: Int32 = SQLITE_CHECKPOINT_RESTART) -> Bool {
        sqlite3_busy_handler(
            connection.handle,
            { limit, attempts in
                usleep(200)
                return Int(attempts) < Int(bitPattern: limit) ? 1 : 0
            }, UnsafeMutableRawPointer(bitPattern: milliseconds * 5))
        return attempt {
            guard sqlite3_wal_checkpoint_v2(connection.handle, "main", mode, nil, nil) == 0
            else { throw SQLiteFailure(lastOf: connection.handle) }
            nextAttempt = limit / 16
            return true
        }
    }
}
#endif
