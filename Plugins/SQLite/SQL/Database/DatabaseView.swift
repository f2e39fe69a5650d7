#if SQLite
import GRDBSQLite
import RaftCore
import Synchronization

/// The views of one database file.
final class ViewCounter: Sendable {
    let count = Atomic(0)
    /// The bytes by which the write-ahead log has grown since there was last no view. It cannot restart before then.
    let retainedBytes = Atomic(0)
    let isClosed = Atomic(false)
}

/// One commit of a database, which a read transaction keeps until the view is released (rule S11).
final class DatabaseView: SnapshotView {
    private let file: FileIntegrity
    private let views: ViewCounter
    private let connection: Mutex<RawConnection>
    /// Whether the pages were found intact. A backup writes the view twice.
    private let isChecked = Atomic(false)

    init(of file: FileIntegrity, countedIn views: ViewCounter) throws {
        let connection = try RawConnection(file.uri(), isReadOnly: true)
        sqlite3_busy_timeout(connection.handle, 1000)
        // A table without row ids needs its collations to be opened, but a scan never calls them.
        sqlite3_collation_needed(connection.handle, nil) { _, handle, _, name in
            sqlite3_create_collation(handle, name, SQLITE_UTF8, nil) { _, _, _, _, _ in 0 }
        }
        try connection.setPragmas()
        try connection.pinLastCommit()
        self.file = file
        self.views = views
        self.connection = Mutex(connection)
        views.count.add(1, ordering: .relaxed)
    }

    deinit { views.count.subtract(1, ordering: .relaxed) }

    var hasReproducibleDigest: Bool { true }
    var retainedBytes: Int { views.retainedBytes.load(ordering: .relaxed) }

    func write(to sink: SnapshotSink) throws {
        try use(yieldingTo: sink) { connection in
            if !isChecked.load(ordering: .relaxed) { try checkPages(on: connection, haltsCommits: true) }
            isChecked.store(true, ordering: .relaxed)
            let pages = try UsedPages(of: connection, check: checkIsOpen)
            try SQLiteSnapshot.write(connection, pages: pages, to: sink, check: checkIsOpen)
        }
    }

    /// Throws if the file's structure is corrupt. A snapshot would spread that to backups and other members.
    private func checkPages(on connection: RawConnection, haltsCommits: Bool) throws {
        func report(_ finding: String) -> DatabaseCorruption {
            let corruption = DatabaseCorruption(
                description: "\(file.path) is corrupt (\(finding))", haltsCommits: haltsCommits)
            file.record(corruption)
            return corruption
        }
        let finding: String
        do {
            try connection.execute("PRAGMA ignore_check_constraints = ON")
            finding = try connection.withStatement("PRAGMA quick_check(1)") { try $0.step() ? $0.text(at: 0) : "" }
            // Findings about rows may come from the collations that this connection lacks.
            guard finding.hasPrefix("*** in database") else { return }
        } catch let failure as SQLiteFailure where failure.code != SQLITE_INTERRUPT {
            // Other errors may come from the functions that it lacks.
            guard failure.code & 0xff == SQLITE_CORRUPT else { return }
            throw report(failure.description)
        }
        throw report(finding.split(separator: "\n").dropFirst().joined(separator: "; "))
    }

    /// Runs `body`, and lets `sink` throttle or interrupt its statements.
    private func use(yieldingTo sink: SnapshotSink, _ body: (RawConnection) throws -> Void) throws {
        try withStorageErrors(at: file.path) {
            try connection.withLock { connection in
                sqlite3_progress_handler(
                    connection.handle, 10_000,
                    { sink in
                        let sink = sink.map { Unmanaged<SnapshotSink>.fromOpaque($0).takeUnretainedValue() }
                        return (try? sink?.yield()) == nil ? 1 : 0
                    }, Unmanaged.passUnretained(sink).toOpaque())
                defer { sqlite3_progress_handler(connection.handle, 0, nil, nil) }
                do {
                    // SQLite compiles the views and generated columns of clients here too.
                    try DeepStack().run { try body(connection) }
                } catch let failure as SQLiteFailure where failure.code == SQLITE_INTERRUPT {
                    // The sink throws its error again.
                    try sink.yield()
                    throw failure
                }
            }
        }
    }

    private func checkIsOpen() throws {
        if views.isClosed.load(ordering: .relaxed) { throw StorageError.closed }
    }

    // MARK: The digest

    /// The format of the digest. Raise it with any change to the bytes below, or upgraded nodes are quarantined (H7).
    var digestFormat: Int { 1 }

    /// Writes the schema, and the rows of each table in the order of their keys. The layout of pages differs
    /// between nodes, so it is left out. So are indexes, and virtual tables, whose content is in ordinary ones.
    func writeForDigest(to sink: SnapshotSink) throws {
        try use(yieldingTo: sink) { connection in
            do {
                try writeContent(on: connection, to: sink)
            } catch let failure as SQLiteFailure where failure.code & 0xff == SQLITE_CORRUPT {
                try checkPages(on: connection, haltsCommits: false)
                throw failure
            }
            // Last, because the view of a scrub may retain as much as it has written.
            if sink.checksIntegrity { try checkPages(on: connection, haltsCommits: false) }
        }
    }

    private func writeContent(on connection: RawConnection, to sink: SnapshotSink) throws {
        let schema = "SELECT type, name, sql FROM sqlite_schema WHERE name <> 'sqlite_raft' ORDER BY type, name"
        let tables = """
            SELECT name, wr FROM pragma_table_list
            WHERE schema = 'main' AND name <> 'sqlite_raft'
            AND name IN (SELECT name FROM sqlite_schema WHERE type = 'table' AND rootpage > 0)
            ORDER BY name
            """
        for sql in ["PRAGMA user_version", "PRAGMA application_id", schema] {
            try writeRows(of: sql, on: connection, to: sink)
        }
        let commandCount = try RecordTable.commandCount(in: connection)
        if commandCount != 0 { try sink.write(commandCount) }
        let table = try RawStatement(tables, on: connection.handle)
        while try table.step() {
            let scan = try scan(of: table.text(at: 0), hasRowIDs: table.integer(at: 1) == 0, on: connection)
            try writeRows(of: scan, on: connection, to: sink)
        }
    }

    /// Returns a query that reads the stored columns from the table's own tree, which needs no sorting.
    private func scan(of table: String, hasRowIDs: Bool, on connection: RawConnection) throws -> String {
        func names(_ sql: String) throws -> String {
            try connection.texts(sql, table).map(\.asSQLName).joined(separator: ", ")
        }
        // Columns that are computed at each read may need functions that this connection does not have.
        let columns = try names("SELECT name FROM pragma_table_xinfo(?1) WHERE hidden <> 2 ORDER BY cid")
        if hasRowIDs {
            let rowID = try connection.rowIDName(of: table) ?? "NULL"
            return "SELECT \(rowID), \(columns) FROM \(table.asSQLName) NOT INDEXED"
        }
        let key = try names("SELECT name FROM pragma_index_list(?1) WHERE origin = 'pk'")
        return "SELECT \(columns) FROM \(table.asSQLName) INDEXED BY \(key)"
    }

    /// Writes each value with its type and its length, and then a zero.
    private func writeRows(of sql: String, on connection: RawConnection, to sink: SnapshotSink) throws {
        let rows = try RawStatement(sql, on: connection.handle)
        while try rows.step() {
            try checkIsOpen()
            for column in 0..<sqlite3_column_count(rows.handle) {
                let type = sqlite3_column_type(rows.handle, column)
                try sink.write(UInt8(type))
                switch type {
                case SQLITE_NULL: break
                case SQLITE_INTEGER: try sink.write(rows.integer(at: column))
                case SQLITE_FLOAT: try sink.write(sqlite3_column_double(rows.handle, column).bitPattern)
                default:
                    let bytes = rows.bytes(at: column)
                    try sink.write(UInt32(bytes.count))
                    try sink.write(bytes)
                }
            }
        }
        try sink.write(UInt8(0))
    }
}
#endif
