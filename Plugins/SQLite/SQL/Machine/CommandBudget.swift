#if SQLite
/// The work that a command may do without a draft. A command that exceeds it is *heavy*.
///
/// It counts what is the same on every member, never pages. Its worst case is small enough for admission to reserve
/// it for every command in flight (rule D15). The numbers decide outcomes, so they are not settings.
///
/// An entry over its budget stays in the log, and its command is proposed again. A replay with a larger budget would
/// apply both. So the numbers, and how work counts, change only at a new version of the state machine (rule C10).
struct CommandBudget {
    /// The disk space that a command within the budget can take in the write-ahead log. Admission counts it twice.
    ///
    /// An entry changes one leaf, and on average less than one more page when the tree is balanced.
    static let maximumGrowth = 4 << 20
    /// The factor of the large budget's entries, bytes and growth.
    static let largeFactor = 16
    static let exceeded = SQLError(.heavy, "the command exceeds its budget")

    /// The steps of SQLite's bytecode, which also bound the rows that a command sorts.
    var steps = 250_000
    /// The entries of tables and indexes that the command inserts, updates or deletes.
    var entries = 512
    /// The size of the values in new entries.
    var bytes = 1 << 20
    /// The free disk space below which the command sorts in memory. It decides no outcome.
    var minimumFreeBytes = 512 << 20
    var indexCounts = IndexCounts()

    /// The large budget. It has no more steps, because nothing reserves space for the rows that a command sorts.
    var enlarged: CommandBudget {
        var budget = self
        budget.entries *= Self.largeFactor
        budget.bytes *= Self.largeFactor
        return budget
    }

    /// Subtracts a row, once for its table and once for each index. Returns false if the budget is exceeded.
    mutating func admitsRow(of table: UnsafePointer<CChar>?, bytes size: Int) -> Bool {
        let indexed = indexCounts.entries(of: table)
        entries -= 1 + indexed.count
        if size > 0 { bytes -= (1 + indexed.copies) * size + indexed.extraBytes }
        return entries >= 0 && bytes >= 0
    }

    /// Subtracts a change of the schema. SQLite reports no rows for it, so it fits only if it is a mere definition.
    mutating func admitsSchemaChange(_ found: StatementRules.Findings) -> Bool {
        entries -= 8
        return found.onlyDefines && entries >= 0
    }
}

/// The number of indexes of each table, and a bound for the size of their entries.
struct IndexCounts {
    /// The index entries of one row. They have at most `copies` times its size, plus `extraBytes`.
    struct Entries {
        var count = 0
        var copies = 0
        var extraBytes = 0
    }

    /// The copies that no row can afford, for an entry of unknown size.
    private static let unbounded = 1 << 20
    /// The functions whose result is short or no larger than an argument, and keywords that precede parentheses.
    private static let boundedWords = Set(
        """
        lower upper trim ltrim rtrim substr substring length instr abs round unicode typeof coalesce ifnull nullif iif \
        min max date time datetime julianday unixepoch json_extract json_type cast where and or not in is when then else
        """.split(separator: " ").map { [UInt8]($0.utf8) })

    private var tables: [String: Entries] = [:]

    init() {}

    init(on connection: RawConnection) throws { try addIndexes(of: "", on: connection) }

    /// Adds the indexes of a table, or of all tables if the name is empty.
    mutating func addIndexes(of table: String, on connection: RawConnection) throws {
        // The column number of an expression is -2. A virtual generated column is not a part of the stored row.
        let sql = """
            SELECT m.tbl_name, coalesce(m.sql, ''), count(*) - count(DISTINCT c.cid), min(c.cid) = -2,
                max(EXISTS (SELECT 1 FROM pragma_table_xinfo(m.tbl_name) v WHERE v.hidden = 2 AND c.cid IN (v.cid, -2)))
            FROM sqlite_master m, pragma_index_info(m.name) c
            WHERE m.type = 'index' AND ?1 IN ('', m.tbl_name) GROUP BY m.name
            """
        try connection.withStatement(sql) { rows in
            try rows.bind(table, at: 1)
            while try rows.step() {
                var entries = tables[rows.text(at: 0)] ?? Entries()
                entries.count += 1
                if rows.integer(at: 4) != 0 {
                    entries.copies += Self.unbounded
                } else if rows.integer(at: 3) != 0 {
                    let definition = [UInt8](rows.bytes(at: 1))
                    let copies = Self.copies(inIndex: definition)
                    entries.copies += copies
                    // The definition bounds the size of its literals.
                    entries.extraBytes = min(entries.extraBytes + copies * definition.count, 1 << 30)
                } else {
                    entries.copies += 1 + Int(rows.integer(at: 2))
                }
                entries.copies = min(entries.copies, Self.unbounded)
                tables[rows.text(at: 0)] = entries
            }
        }
    }

    func entries(of table: UnsafePointer<CChar>?) -> Entries {
        guard !tables.isEmpty, let table else { return Entries() }
        return tables[String(cString: table)] ?? Entries()
    }

    /// Returns how many copies of a row an entry of this index on expressions can hold.
    ///
    /// With bounded functions, only a comma or `||` can double a size. Quotes and comments can only raise the result.
    private static func copies(inIndex definition: [UInt8]) -> Int {
        let text = definition.map { (65...90).contains($0) ? $0 + 32 : $0 }
        let pairs = zip(text, text.dropFirst()).map { String(decoding: [$0, $1], as: UTF8.self) }
        guard !pairs.contains("--"), !pairs.contains("/*") else { return unbounded }
        // The first parenthesis opens the list of columns.
        for position in text.indices.filter({ text[$0] == UInt8(ascii: "(") }).dropFirst() {
            let before = text[..<position].reversed().drop { $0 <= UInt8(ascii: " ") }
            if let last = before.first, "(,|+-*/=<>".utf8.contains(last) { continue }
            let word = before.prefix { (97...122).contains($0) || $0 == UInt8(ascii: "_") }
            guard boundedWords.contains(word.reversed()) else { return unbounded }
        }
        return 1 << min(20, text.count { $0 == UInt8(ascii: ",") } + pairs.count { $0 == "||" })
    }
}
#endif
