#if SQLite
import GRDBSQLite
import RaftCore
import RaftFiles
import Synchronization

// A database of release 0.1.0 has no space for checksums in its pages, so it must be written again. Members do that at
// different entries, and some never, so nothing that a command or the digest can see may change (rule C16).
extension ReplicatedDatabase {
    /// Creates a synced, empty database with checksums.
    func createDatabase(at path: String) throws {
        let file = try File(creating: path)
        try withStorageErrors(at: path) {
            let connection = try RawConnection(DatabaseFiles.uri(of: path), isReadOnly: false)
            defer { connection.close() }
            try PageChecksums.reserveSpace(on: connection)
            // The last pragma writes the first page.
            try connection.execute("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA user_version = 0")
        }
        try PageChecksums.add(to: file, progress: progress.advance)
    }

    /// Creates a synced copy with checksums of a database without them, which nothing may write to meanwhile.
    func convert(_ source: String, into copy: String) throws {
        let file = try File(creating: copy)
        try withStorageErrors(at: source) {
            try Self.use(try connect(ScratchFiles.uri(of: source), false)) { _, connection in
                try Self.requireSpace(toCopy: connection, at: source)
                sqlite3_progress_handler(
                    connection.handle, 10_000,
                    {
                        Unmanaged<ProgressCounter>.fromOpaque($0.unsafelyUnwrapped).takeUnretainedValue().advance()
                        return 0
                    }, Unmanaged.passUnretained(progress).toOpaque())
                try connection.vacuum(into: copy)
            }
            try DeepStack().run {
                try Self.copySchemaTable(of: source, to: copy)
                guard try fingerprint(of: copy) == fingerprint(of: source) else {
                    throw StorageError(.io, "the copy that SQLite has made of \(source) has other rows")
                }
            }
        }
        try PageChecksums.add(to: file, progress: progress.advance)
    }

    /// Throws instead of filling the disk, on which the node may be storing entries.
    private static func requireSpace(toCopy connection: RawConnection, at path: String) throws {
        let pages = try connection.run("PRAGMA page_count") - connection.run("PRAGMA freelist_count")
        let used = Int(try pages * connection.run("PRAGMA page_size"))
        // Rows that filled a page exactly may need another one.
        let megabytes = (used + used / 16) >> 20 + 2
        guard let available = File.diskSpace(at: path)?.available, available >> 20 < megabytes else { return }
        throw StorageError(.full, "its copy needs \(megabytes) MiB of disk space, and \(available >> 20) MiB are free")
    }

    /// Gives a copy the rows of the original's `sqlite_schema`, with their ids.
    ///
    /// `VACUUM` sorts them by kind, and their order decides that of `ANALYZE`'s rows, for example. It also omits
    /// `sqlite_sequence` once the last table with `AUTOINCREMENT` is dropped.
    private static func copySchemaTable(of source: String, to copy: String) throws {
        let connection = try RawConnection(ScratchFiles.uri(of: copy), isReadOnly: false)
        defer { connection.close() }
        connection.configure(SQLITE_DBCONFIG_DEFENSIVE, isOn: false)
        try connection.execute("PRAGMA main.journal_mode = OFF; PRAGMA main.synchronous = OFF")
        _ = try connection.texts("ATTACH ?1 AS old", DatabaseFiles.uri(of: source) + "?mode=ro")
        try connection.execute("PRAGMA writable_schema = ON; BEGIN")
        if try connection.run("SELECT count(*) FROM old.sqlite_master WHERE name = 'sqlite_sequence'") > 0,
            try !connection.hasTable("sqlite_sequence")
        {
            try connection.execute(
                """
                CREATE TABLE main.sqlite_sequence(name,seq);
                INSERT INTO main.sqlite_sequence (rowid, name, seq) SELECT rowid, * FROM old.sqlite_sequence
                """)
        }
        try connection.execute(
            """
            CREATE TEMP TABLE roots AS SELECT name, rootpage FROM main.sqlite_master WHERE rootpage > 0;
            DELETE FROM main.sqlite_master;
            INSERT INTO main.sqlite_master (rowid, type, name, tbl_name, rootpage, sql)
                SELECT o.rowid, type, o.name, tbl_name, iif(o.rootpage > 0, r.rootpage, o.rootpage), sql
                FROM old.sqlite_master o LEFT JOIN temp.roots r USING (name) ORDER BY 1;
            COMMIT
            """)
    }

    /// Returns a checksum of the digest, which has every row with its id, and of the framework's records.
    private func fingerprint(of path: String) throws -> UInt32 {
        var checksum: UInt32 = 0
        let sink = SnapshotSink { [progress] bytes in
            checksum = CRC32C.checksum(bytes, after: checksum)
            progress.advance()
        }
        try DatabaseView(of: FileIntegrity(of: path), countedIn: ViewCounter()).writeForDigest(to: sink)
        for record in try RecordTable.read(from: RawConnection(DatabaseFiles.uri(of: path), isReadOnly: true)) {
            try sink.write(record.key)
            try sink.write(record.value)
        }
        try sink.flush()
        return checksum
    }
}

extension RawConnection {
    /// Writes a copy whose pages have space for checksums. Unlike a plain `VACUUM`, this keeps the ids of all rows.
    ///
    /// The connection must be writable, or the rows of a table with a `CHECK` constraint get new ids.
    func vacuum(into path: String) throws {
        try execute("PRAGMA ignore_check_constraints = ON")
        try PageChecksums.reserveSpace(on: self)
        try withStorageErrors(at: path) { _ = try texts("VACUUM INTO ?1", DatabaseFiles.uri(of: path)) }
    }
}

/// The number that shows a watchdog that a long call is not hung.
final class ProgressCounter: Sendable {
    private let steps = Atomic<UInt64>(0)

    var value: UInt64 { steps.load(ordering: .relaxed) }

    func advance() { steps.wrappingAdd(1, ordering: .relaxed) }
}
#endif
