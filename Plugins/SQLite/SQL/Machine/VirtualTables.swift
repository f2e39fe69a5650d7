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
    /// The names of the tables that may belong to FTS5.
    private var fullTextTables: [String] = []

    init() {}

    init(on connection: RawConnection) throws {
        let all = "SELECT name FROM sqlite_master WHERE type = 'table' AND rootpage = 0"
        for name in try connection.texts(all) {
            names.insert(Self.key(name))
            shadows.formUnion(Self.suffixes.map { Self.key("\(name)_\($0)") })
        }
        if !isEmpty { fullTextTables = try connection.texts("\(all) AND instr(lower(sql), 'fts5')") }
    }

    var isEmpty: Bool { names.isEmpty }
    var hasFullText: Bool { !fullTextTables.isEmpty }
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

    /// An instruction that reads a column of a virtual table.
    private struct ColumnRead {
        /// The address of the table in memory, as `EXPLAIN` shows it.
        let table: String?
        let position: Int64
        let column: Int64
        let register: Int64

        /// Returns whether the next instruction reads the next column into the next register.
        func precedes(_ next: ColumnRead) -> Bool {
            next.position == position + 1 && next.column == column + 1 && next.register == register + 1
        }
    }

    /// Refuses a statement whose program, with its views and triggers, computes a hidden column of an FTS5 table.
    ///
    /// The column with the name of the table counts the cursors of the connection, and hosts round `rank` differently.
    /// The authorizer cannot decide this: `MATCH` names the first column without computing it, and `USING` or the
    /// arguments of a table can compute both without a report.
    ///
    /// Explaining a write sets `sqlite3_changes` to 0.
    /// - Parameters:
    ///   - sql: One valid statement, from its first word on. Not a pragma, which even `EXPLAIN` would run.
    ///   - isNamed: Whether the authorizer has reported a column with the name of its table.
    func checkHiddenColumns(in sql: String, isNamed: Bool, on connection: RawConnection) throws {
        let reads = Dictionary(grouping: try Self.columnReads(of: sql, on: connection), by: \.table)
        guard !reads.isEmpty else { return }
        for table in fullTextTables {
            guard let address = try Self.address(of: table, on: connection), let own = reads[address] else { continue }
            let visible = try connection.texts("SELECT name FROM pragma_table_info(?1)", table).count
            let hidden = own.filter { $0.column >= visible }
            guard let first = hidden.first else { continue }
            if !isNamed, try Self.areCopiesOfUpdate(hidden, of: table, in: sql, on: connection) { continue }
            throw SQLError(.notAllowed, first.column == visible ? StatementRules.tableColumn : StatementRules.rank)
        }
    }

    private static func columnReads(of sql: String, on connection: RawConnection) throws -> [ColumnRead] {
        let program = try RawStatement("EXPLAIN \(sql)", on: connection.handle)
        var cursors: [Int64: String] = [:]
        var reads: [ColumnRead] = []
        // The addresses of instructions begin again in the program of each trigger.
        var position: Int64 = 0
        while try program.step() {
            position += 1
            switch program.text(at: 1) {
            case "VOpen": cursors[program.integer(at: 2)] = program.text(at: 5)
            // With the flag 1, an UPDATE passes the column on unchanged.
            case "VColumn" where program.integer(at: 6) & 1 == 0:
                reads.append(
                    ColumnRead(
                        table: cursors[program.integer(at: 2)], position: position,
                        column: program.integer(at: 3), register: program.integer(at: 4)))
            default: break
            }
        }
        return reads
    }

    /// Returns the address of a table in memory; nil if it cannot be connected, so that no program uses it.
    private static func address(of table: String, on connection: RawConnection) throws -> String? {
        do {
            let program = try RawStatement("EXPLAIN SELECT 1 FROM main.\(table.asSQLName)", on: connection.handle)
            while try program.step() {
                if program.text(at: 1) == "VOpen" { return program.text(at: 5) }
            }
            return nil
        } catch let failure as SQLiteFailure where failure.isRefusal {
            return nil
        }
    }

    /// Returns whether reads of hidden columns only pass them on unchanged, as `UPDATE … FROM` does without the flag in
    /// older versions of SQLite.
    ///
    /// It copies both columns in a row. But a window or an aggregate shares one read between that copy and an
    /// expression of the client, so the statement must not name either column. Only `USING` can without a report.
    private static func areCopiesOfUpdate(
        _ reads: [ColumnRead], of table: String, in sql: String, on connection: RawConnection
    ) throws -> Bool {
        guard reads.count.isMultiple(of: 2),
            stride(from: 0, to: reads.count, by: 2).allSatisfy({ reads[$0].precedes(reads[$0 + 1]) })
        else { return false }
        let hidden = [table, "rank"].map { name in Array(name.utf8).withUnsafeBytes(StatementOutline.key) }
        let texts = try [sql] + connection.texts("SELECT sql FROM sqlite_master WHERE type IN ('view', 'trigger')")
        return texts.allSatisfy { text in
            text.withCString { StatementOutline($0, isOneStatement: false) }.joinColumns.isDisjoint(with: hidden)
        }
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
