#if SQLite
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

    /// The indexes of each table, each with its row in `sqlite_master`.
    private var tables: [String: [(row: Int64, entries: Entries)]] = [:]

    /// Adds the indexes of a table, or of all tables if the name is empty, that are in these rows of `sqlite_master`.
    mutating func addIndexes(
        of table: String = "", inRows range: ClosedRange<Int64> = 1...Int64.max, on connection: RawConnection
    ) throws {
        // The column number of an expression is -2. A virtual generated column is not a part of the stored row.
        let sql = """
            SELECT m.tbl_name, coalesce(m.sql, ''), count(*) - count(DISTINCT c.cid), min(c.cid) = -2,
                max(EXISTS (SELECT 1 FROM pragma_table_xinfo(m.tbl_name) v
                    WHERE v.hidden = 2 AND c.cid IN (v.cid, -2))), m.rowid
            FROM sqlite_master m, pragma_index_info(m.name) c
            WHERE m.rowid BETWEEN ?2 AND ?3 AND m.type = 'index' AND ?1 IN ('', m.tbl_name) GROUP BY m.name
            """
        try connection.withStatement(sql) { rows in
            try rows.bind(table, at: 1)
            try rows.bind(range.lowerBound, at: 2)
            try rows.bind(range.upperBound, at: 3)
            while try rows.step() {
                var entries = Entries(count: 1)
                if rows.integer(at: 4) != 0 {
                    entries.copies = Self.unbounded
                } else if rows.integer(at: 3) != 0 {
                    let definition = [UInt8](rows.bytes(at: 1))
                    entries.copies = Self.copies(inIndex: definition)
                    // The definition bounds the size of its literals.
                    entries.extraBytes = entries.copies * definition.count
                } else {
                    entries.copies = 1 + Int(rows.integer(at: 2))
                }
                tables[rows.text(at: 0), default: []].append((rows.integer(at: 5), entries))
            }
        }
    }

    /// Removes all indexes of a table, and returns their rows.
    mutating func removeIndexes(of table: String) -> [Int64] { tables.removeValue(forKey: table)?.map(\.row) ?? [] }

    /// Removes the indexes of a table that no longer exist. Call it before their rows can be used again.
    mutating func removeDroppedIndexes(of table: String, on connection: RawConnection) throws {
        guard let indexes = tables[table] else { return }
        let rest = try indexes.filter { index in
            try connection.withStatement("SELECT 1 FROM sqlite_master WHERE rowid = ?1") {
                try $0.bind(index.row, at: 1)
                return try $0.step()
            }
        }
        tables[table] = rest.isEmpty ? nil : rest
    }

    func entries(of table: UnsafePointer<CChar>?) -> Entries {
        var sum = Entries()
        guard !tables.isEmpty, let table else { return sum }
        for (_, entries) in tables[String(cString: table)] ?? [] {
            sum.count += entries.count
            sum.copies = min(sum.copies + entries.copies, Self.unbounded)
            sum.extraBytes = min(sum.extraBytes + entries.extraBytes, 1 << 30)
        }
        return sum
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
