#if SQLite
import GRDBSQLite

/// The FTS5 and R-Tree tables of a schema.
///
/// Their modules keep the data in *shadow tables*, with statements of their own. They compile these at the first
/// use after a start, which is another command on each member. So nothing about them may decide an outcome.
struct VirtualTables {
    /// The modules that `CREATE VIRTUAL TABLE` may use.
    static let modules = ["fts5", "fts5vocab", "rtree", "rtree_i32"]
    /// The pragmas that the modules read. Commands must not.
    static let pragmas = ["data_version", "page_size"]
    private static let suffixes = ["data", "idx", "content", "docsize", "config", "node", "rowid", "parent"]

    private var names: Set<[UInt8]> = []
    private var shadows: Set<[UInt8]> = []

    init() {}

    init(on connection: RawConnection) throws {
        for name in try connection.texts("SELECT name FROM sqlite_master WHERE type = 'table' AND rootpage = 0") {
            names.insert(Self.key(name))
            shadows.formUnion(Self.suffixes.map { Self.key("\(name)_\($0)") })
        }
    }

    var isEmpty: Bool { names.isEmpty }
    func contains(_ name: String) -> Bool { !isEmpty && names.contains(Self.key(name)) }
    func isShadow(_ name: String) -> Bool { !isEmpty && shadows.contains(Self.key(name)) }

    /// SQLite ignores the case of ASCII letters only.
    private static func key(_ name: String) -> [UInt8] {
        name.utf8.map { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) ? $0 | 0x20 : $0 }
    }

    /// Returns the tables and views that are neither virtual nor shadow tables.
    func ordinaryTables(on connection: RawConnection) throws -> [String] {
        try connection.texts("SELECT name FROM sqlite_master WHERE type IN ('table', 'view') ORDER BY name")
            .filter { !isShadow($0) && !contains($0) }
    }

    /// Refuses a schema in which something of a client concerns a shadow table.
    /// - Parameters:
    ///   - ordinary: The result of ``ordinaryTables(on:)`` before the schema was changed.
    ///   - row: The last row of `sqlite_master` that needs no check.
    func check(ordinary: [String], after row: Int64, on connection: RawConnection) throws {
        guard !isEmpty else { return }
        let used = try connection.texts(
            """
            SELECT tbl_name FROM sqlite_master
            WHERE rowid > CAST(?1 AS INT) AND type IN ('index', 'trigger') AND sql IS NOT NULL
            UNION SELECT k."table" FROM sqlite_master t, pragma_foreign_key_list(t.name) k
            WHERE t.rowid > CAST(?1 AS INT) AND t.type = 'table' AND t.rootpage > 0 ORDER BY 1
            """, "\(row)")
        guard let name = (ordinary + used).first(where: isShadow) else { return }
        throw SQLError(
            .notAllowed,
            "the name \(name) belongs to a virtual table: no other table, index, trigger or foreign key may use it")
    }

    /// Refuses external content that comes from a virtual table. In a cycle, FTS5 would recurse forever.
    /// - Returns: The bytes of the schema that were read.
    func checkContent(on connection: RawConnection) throws -> Int {
        guard !isEmpty else { return 0 }
        var bytes = 0
        func definitions(where condition: String) throws -> [(name: [UInt8], words: [[UInt8]])] {
            try connection.withStatement("SELECT name, sql FROM sqlite_master WHERE \(condition)") { rows in
                var all: [(name: [UInt8], words: [[UInt8]])] = []
                while try rows.step() {
                    let outline = rows.text(at: 1).withCString { StatementOutline($0, isOneStatement: false) }
                    bytes += outline.length
                    all.append((StatementOutline.key(rows.bytes(at: 0)), outline.names.map(\.key)))
                }
                return all
            }
        }
        let tables = try definitions(where: "type = 'table' AND rootpage = 0")
        // The name of an option may be shortened.
        var content = Set(
            tables.flatMap {
                zip($0.words, $0.words.dropFirst()).filter { "content".utf8.starts(with: $0.0) }.map(\.1)
            })
        var views = content.isEmpty ? [] : try definitions(where: "type = 'view'")
        while let position = views.firstIndex(where: { content.contains($0.name) }) {
            content.formUnion(views.remove(at: position).words)
        }
        guard tables.contains(where: { content.contains($0.name) }) else { return bytes }
        throw SQLError(.notAllowed, "the content of an FTS5 table must not come from a virtual table")
    }

    /// Refuses an option of the tokenizer `trigram` without a value, at which SQLite 3.40 crashes.
    static func checkTokenizer(in statement: StatementOutline, _ text: UnsafePointer<CChar>) throws(SQLError) {
        for name in statement.names {
            let token = UnsafeRawBufferPointer(start: text + name.range.lowerBound, count: name.range.count)
            let words = String(decoding: token, as: UTF8.self).lowercased().split { " '\"`[]".contains($0) }
            guard let first = words.firstIndex(of: "trigram"), (words.count - first).isMultiple(of: 2) else {
                continue
            }
            throw SQLError(.invalid, "an option of the tokenizer trigram has no value: write case_sensitive 1")
        }
    }

    /// Refuses a compiled statement that uses the value of the column that has the name of its FTS5 table.
    ///
    /// That value counts the cursors of the connection. `MATCH` names the column too, but does not compute it, so
    /// only the program tells the two apart.
    static func checkHiddenColumns(
        of tables: Set<String>, in statement: OpaquePointer, on connection: RawConnection
    ) throws {
        func forEachInstruction(of sql: String, _ body: (_ code: String, RawStatement) -> Void) throws {
            let program = try RawStatement(
                "EXPLAIN " + sql.drop { $0 == ";" || $0.isWhitespace }, on: connection.handle)
            while try program.step() { body(program.text(at: 1), program) }
        }
        // The number of the column, by the address of its table.
        var hidden: [String: Int64] = [:]
        for table in tables {
            let column = try connection.texts("SELECT name FROM pragma_table_info(?1)", table).count
            try forEachInstruction(of: "SELECT 1 FROM main.\(table.asSQLName)") { code, row in
                if code == "VOpen" { hidden[row.text(at: 5)] = Int64(column) }
            }
        }
        var cursors: [Int64: Int64] = [:]
        var isUsed = false
        try forEachInstruction(of: String(cString: sqlite3_sql(statement))) { code, row in
            if code == "VOpen" { cursors[row.integer(at: 2)] = hidden[row.text(at: 5)] }
            // With the flag 1, an UPDATE passes the column on unchanged.
            if code == "VColumn", cursors[row.integer(at: 2)] == row.integer(at: 3), row.integer(at: 6) & 1 == 0 {
                isUsed = true
            }
        }
        guard isUsed else { return }
        throw SQLError(
            .notAllowed,
            "a command can use the name of an FTS5 table as a column only before MATCH, because its value differs "
                + "between members")
    }

    /// Clears the counts of steps of the modules' statements, by which SQLite calls the progress handler.
    func forgetSteps(on connection: RawConnection) {
        guard !isEmpty else { return }
        for statement in connection.statementHandles {
            sqlite3_stmt_status(statement, SQLITE_STMTSTATUS_VM_STEP, 1)
        }
    }
}
#endif
