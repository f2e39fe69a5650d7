#if SQLite
import GRDBSQLite

/// A part of a command in which foreign keys are off, as the rebuild of a table needs it.
///
/// `PRAGMA foreign_keys` does nothing within a transaction, because SQLite could no longer keep its count of
/// violations. `sqlite3_db_config` works there, and the count is not needed: the rows are checked instead.
struct ForeignKeyPause {
    /// The most violations that are remembered. Further old ones count as new.
    private static let capacity = 100_000

    private let connection: RawConnection
    /// The violations from before the pause, each with its number of rows.
    private var old: [ForeignKeyViolation: Int] = [:]

    /// Turns foreign keys off, until ``end()``.
    /// - Parameter willCheck: Whether ``firstNewViolation()`` is needed. All tables with foreign keys are read
    ///   for it.
    init(on connection: RawConnection, willCheck: Bool = true) throws {
        self.connection = connection
        if willCheck {
            try ForeignKeyViolation.forEach(on: connection) { violation in
                old[violation, default: 0] += 1
                return old.count < Self.capacity
            }
        }
        connection.enforcesForeignKeys = false
    }

    func end() { connection.enforcesForeignKeys = true }

    /// Returns the reason to refuse the command; nil if each violation was there before the pause.
    func firstNewViolation() throws -> String? {
        var old = old
        var reason: String?
        try ForeignKeyViolation.forEach(on: connection) { violation in
            old[violation, default: 0] -= 1
            if old[violation] == -1 { reason = "FOREIGN KEY constraint failed: \(violation)" }
            return reason == nil
        }
        return reason
    }
}

/// A row whose parent is missing. It has the values of the key, because a rebuild changes row ids.
struct ForeignKeyViolation: Hashable, CustomStringConvertible {
    let table: String
    /// The parent table; nil if SQLite cannot check the table, because a parent lacks its unique index.
    var parent: String?
    /// The start of the key as text; empty for a table without row ids.
    var key = ""

    var description: String {
        guard let parent else { return "a foreign key of \(table) does not refer to a unique key" }
        return "a row of \(table) refers to a missing row of \(parent)" + (key.isEmpty ? "" : " (\(key))")
    }

    /// Passes each violation to `body`, until that returns false. The order is the same on every member.
    /// - Parameter only: The child table to check; nil for all.
    static func forEach(in only: String? = nil, on connection: RawConnection, _ body: (Self) -> Bool) throws {
        for table in try only.map({ [$0] }) ?? connection.childTables() {
            let rows: RawStatement
            do {
                rows = try RawStatement("PRAGMA main.foreign_key_check(\(table.asSQLName))", on: connection.handle)
            } catch let failure as SQLiteFailure where failure.description.hasPrefix("foreign key mismatch") {
                if body(Self(table: table)) { continue } else { return }
            }
            var queries: [Int64: RawStatement?] = [:]
            while try rows.step() {
                var violation = Self(table: table, parent: rows.text(at: 2))
                if sqlite3_column_type(rows.handle, 1) != SQLITE_NULL {
                    let id = rows.integer(at: 3)
                    if queries[id] == nil { queries[id] = .some(try query(key: id, of: table, on: connection)) }
                    if let query = queries[id] ?? nil {
                        defer { sqlite3_reset(query.handle) }
                        try query.bind(rows.integer(at: 1), at: 1)
                        if try query.step() { violation.key = query.text(at: 0) }
                    }
                }
                guard body(violation) else { return }
            }
        }
    }

    /// Returns a query for the values of a foreign key in the row with a given id.
    private static func query(key id: Int64, of table: String, on connection: RawConnection) throws -> RawStatement? {
        guard let rowID = try connection.rowIDName(of: table) else { return nil }
        let columns = try connection.texts(
            #"SELECT "from" FROM pragma_foreign_key_list(?1) WHERE id = CAST(?2 AS INT) ORDER BY seq LIMIT 8"#,
            table, "\(id)")
        let values = columns.map { "substr(\($0.asSQLName), 1, 64)" }.joined(separator: " || ', ' || ")
        return try RawStatement(
            "SELECT \(values) FROM main.\(table.asSQLName) WHERE \(rowID) = ?1", on: connection.handle)
    }
}

extension RawConnection {
    /// Whether foreign keys are on. After a change, SQLite compiles all statements of the connection again.
    var enforcesForeignKeys: Bool {
        get { isOn(SQLITE_DBCONFIG_ENABLE_FKEY) }
        set { configure(SQLITE_DBCONFIG_ENABLE_FKEY, isOn: newValue) }
    }

    /// Returns whether a foreign key refers to a table.
    func isParent(_ table: String) throws -> Bool {
        // Compiling a pragma for each table would make many drops slow. Quotes within a name may be doubled.
        let start = String(table.unicodeScalars.prefix { !"\"'`".unicodeScalars.contains($0) })
        for child in try childTables(mentioning: start) {
            let keys = try RawStatement("PRAGMA main.foreign_key_list(\(child.asSQLName))", on: handle)
            while try keys.step() {
                if sqlite3_stricmp(keys.text(at: 2), table) == 0 { return true }
            }
        }
        return false
    }

    /// Returns the tables that may have a foreign key, in the same order on every member.
    func childTables(mentioning text: String = "") throws -> [String] {
        try texts(
            """
            SELECT name FROM sqlite_master
            WHERE type = 'table' AND rootpage > 0 AND instr(lower(sql), 'references') AND instr(lower(sql), lower(?1))
            ORDER BY name
            """, text)
    }
}
#endif
