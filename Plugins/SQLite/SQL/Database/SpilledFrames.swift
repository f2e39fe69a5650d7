#if SQLite
import GRDBSQLite
import RaftCore

/// Keeps SQLite before 3.50.2 from committing frames without checksums. A restart would lose that commit and all later
/// ones, even after a sync.
///
/// A transaction that outgrows the cache spills pages to the write-ahead log. If it spills a page again, SQLite
/// overwrites its frame, and puts off the checksums from that frame on until the commit. It remembers that frame even
/// if a rollback to a savepoint cuts the log off before it, as that of a refused command does. The frames that it then
/// appends before that place never get their checksums.
///
/// ``postponeAllChecksums(on:)`` prevents that, but doubles the writes of a small batch. So the writer's log watches
/// for such a frame, and rejects it. The commit then fails, and only the node's retry of the batch is careful.
struct SpilledFrames {
    static let isSQLiteAffected = sqlite3_libversion_number() < 3_050_002
    /// The key of a record that is never committed. It is below those of the framework.
    private static let key = Int64.min

    /// The first frame whose checksum SQLite will compute at the commit; nil if it has put off none.
    private var firstPostponed: Int?
    /// The frame whose header was the last write. Its page comes next, if it is being appended.
    private var begun: Int?

    /// Follows a write to the log, and returns false if it begins a frame that would never get a checksum.
    mutating func admitsWrite(of bytes: UnsafeRawPointer, count: Int, at offset: Int) -> Bool {
        guard offset >= RecoveredWAL.headerSize else { return true }
        let (frame, start) = RecoveredWAL.place(of: offset)
        let isAppended = begun.take() == frame
        if start == RecoveredWAL.frameHeaderSize, !isAppended {
            firstPostponed = min(firstPostponed ?? frame, frame)
        }
        guard start == 0, count == RecoveredWAL.frameHeaderSize else { return true }
        begun = frame
        // The salt is put off too.
        if bytes.loadUnaligned(fromByteOffset: 8, as: UInt64.self) != 0 { firstPostponed = nil }
        return frame >= firstPostponed ?? frame
    }

    /// Spills one page twice, at the start of a transaction, where no savepoint can cut it off.
    static func postponeAllChecksums(on connection: RawConnection) throws {
        for value: [UInt8] in [[0], []] {
            try RecordTable.store([StateRecord(key: key, value: value)], in: connection)
            try connection.flushCache()
        }
    }
}

extension RawConnection {
    /// Writes the changed pages of the open transaction to the write-ahead log.
    func flushCache() throws {
        let code = sqlite3_db_cacheflush(handle)
        guard code == SQLITE_OK else {
            throw SQLiteFailure(code: code, message: String(cString: sqlite3_errstr(code)), of: handle)
        }
    }
}
#endif
