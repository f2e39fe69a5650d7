#if SQLite
import GRDBSQLite
import RaftCore

/// The table in which the framework's records are stored (rule C5).
///
/// Its name has SQLite's reserved prefix, so that ORMs, `.dump` and `ANALYZE` skip it.
enum RecordTable {
    /// The name of the table. Commands must not use it.
    static let name = "sqlite_raft"
    /// The key of the row that counts commands. The framework's keys follow log indexes, and never reach it.
    private static let countKey: Int64 = -1 << 62
    private static let readCount = "SELECT value FROM main.sqlite_raft WHERE key = \(countKey)"
    private static let writeCount =
        "INSERT INTO main.sqlite_raft VALUES (\(countKey), ?1) ON CONFLICT (key) DO UPDATE SET value = ?1"

    /// Returns whether the database has the table; false if it is empty.
    /// - Throws: `StorageError` code `foreign` if it has only other tables. No other member would have their rows.
    static func exists(in connection: RawConnection, at path: String) throws -> Bool {
        if try connection.hasTable(name) { return true }
        guard try connection.run("SELECT count(*) FROM sqlite_schema") > 0 else { return false }
        throw StorageError(
            .foreign,
            "the database \(path) has tables that were not replicated: choose a new path, and restore the "
                + "cluster from this file")
    }

    static func create(in connection: RawConnection) throws {
        try editSchema(of: connection, "CREATE TABLE sqlite_raft (key INTEGER PRIMARY KEY, value BLOB NOT NULL)")
    }

    /// Drops the table if it exists. SQLite rejects that for a reserved name, so the table is renamed first.
    static func drop(in connection: RawConnection) throws {
        guard try connection.hasTable(name) else { return }
        try editSchema(
            of: connection,
            """
            UPDATE sqlite_master SET name = '_raft_dropped', tbl_name = '_raft_dropped',
                sql = 'CREATE TABLE _raft_dropped (key INTEGER PRIMARY KEY, value BLOB NOT NULL)'
            WHERE name = 'sqlite_raft'
            """)
        try connection.reloadSchema()
        try connection.execute("DROP TABLE _raft_dropped")
    }

    private static func editSchema(of connection: RawConnection, _ sql: String) throws {
        let wasDefensive = connection.isOn(SQLITE_DBCONFIG_DEFENSIVE)
        connection.configure(SQLITE_DBCONFIG_DEFENSIVE, isOn: false)
        connection.configure(SQLITE_DBCONFIG_WRITABLE_SCHEMA, isOn: true)
        defer {
            connection.configure(SQLITE_DBCONFIG_WRITABLE_SCHEMA, isOn: false)
            connection.configure(SQLITE_DBCONFIG_DEFENSIVE, isOn: wasDefensive)
        }
        try connection.execute(sql)
    }

    static func read(from connection: RawConnection) throws -> [StateRecord] {
        try connection.withStatement("SELECT key, value FROM main.sqlite_raft WHERE key <> \(countKey)") { rows in
            var records: [StateRecord] = []
            while try rows.step() {
                records.append(StateRecord(key: rows.integer(at: 0), value: Array(rows.bytes(at: 1))))
            }
            return records
        }
    }

    /// Replaces the framework's records. The count of commands belongs to the state, so it stays.
    static func replace(with records: [StateRecord], in connection: RawConnection) throws {
        try connection.execute("DELETE FROM sqlite_raft WHERE key <> \(countKey)")
        try store(records, in: connection)
    }

    /// Returns the number of successful commands of the state machine `sql`, as of the last commit.
    static func commandCount(in connection: RawConnection) throws -> Int64 { try connection.run(readCount) }

    static func store(commandCount: Int64, in connection: RawConnection) throws {
        try connection.withStatement(writeCount) {
            try $0.bind(commandCount, at: 1)
            try $0.step()
        }
    }

    /// Sets `changes()` to 0, and `last_insert_rowid()` to `lastRowID`.
    static func resetCounters(of connection: RawConnection, lastRowID: Int64 = 0) throws {
        try connection.run("DELETE FROM main.sqlite_raft WHERE 0")
        sqlite3_set_last_insert_rowid(connection.handle, lastRowID)
    }

    static func store(_ changes: [StateRecord], in connection: RawConnection) throws {
        // An upsert overwrites the row in its page, where `REPLACE` would delete it first.
        let upsert = "INSERT INTO main.sqlite_raft VALUES (?1, ?2) ON CONFLICT (key) DO UPDATE SET value = ?2"
        let delete = "DELETE FROM main.sqlite_raft WHERE key = ?1"
        for change in changes {
            try connection.withStatement(change.value.isEmpty ? delete : upsert) {
                try $0.bind(change.key, at: 1)
                if !change.value.isEmpty { try $0.bind(change.value, at: 2) }
                try $0.step()
            }
        }
    }
}
#endif
