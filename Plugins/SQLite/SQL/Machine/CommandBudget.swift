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
    /// The entries that count for each change of the schema.
    static let entriesOfDefinition = 8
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
    private var isLarge = false

    /// The large budget. It has no more steps, because nothing reserves space for the rows that a command sorts.
    var enlarged: CommandBudget {
        var budget = self
        budget.entries *= Self.largeFactor
        budget.bytes *= Self.largeFactor
        budget.isLarge = true
        return budget
    }

    /// Subtracts a row, once for its table and once for each index. Returns false if the budget is exceeded.
    mutating func admitsRow(of table: UnsafePointer<CChar>?, bytes size: Int) -> Bool {
        let indexed = indexCounts.entries(of: table)
        entries -= 1 + indexed.count
        if size > 0 { bytes -= (1 + indexed.copies) * size + indexed.extraBytes }
        return entries >= 0 && bytes >= 0
    }

    /// Subtracts a change of the schema before it runs. Returns false if the budget is exceeded.
    ///
    /// SQLite reports no rows for it, so the small budget admits only a mere definition. But a draft must parse the
    /// whole schema again, which costs many times as much as dropping or indexing a small table. So the large budget
    /// admits a drop, which counts as deleting all rows of its table. It admits a new index only if the table is empty,
    /// because the size of its entries is unknown.
    mutating func admitsSchemaChange(
        _ found: StatementRules.Findings, under version: SQLVersion, on connection: RawConnection
    ) throws -> Bool {
        entries -= Self.entriesOfDefinition
        guard entries >= 0, !found.onlyDefines else { return entries >= 0 }
        guard isLarge, version.budgetsSmallTables, found.createdTable == nil, found.alteredTable == nil,
            !found.dropsVirtualTable, let table = found.droppedTable ?? found.indexedTable
        else { return false }
        let maximumRows = found.builtIndexes.isEmpty ? entries : 0
        let query = try RawStatement(
            "SELECT count(*) FROM (SELECT 1 FROM main.\(table.asSQLName) NOT INDEXED LIMIT \(maximumRows + 1))",
            on: connection.handle)
        try query.step()
        let rows = Int(query.integer(at: 0))
        let indexes = table.withCString { indexCounts.entries(of: $0).count }
        entries -= rows * (1 + indexes) + Self.entriesOfDefinition * indexes
        return rows <= maximumRows && entries >= 0
    }
}
#endif
