#if SQLite
import GRDBSQLite

/// The results of one call, against their limit: by their size if a client session keeps them, and otherwise by their
/// memory.
struct ResultMeter {
    private let isKept: Bool
    private let limit: Int
    /// Whether passing the limit only makes the command heavy.
    private let isBudget: Bool
    private let isQuery: Bool
    private let hasCursor: Bool
    /// The bytes that count so far.
    private(set) var total = 0

    /// - Parameter isInTransaction: Whether the call belongs to a transaction, whose rows no session keeps.
    init(
        _ limits: SQLConnection.Limits, rules: StatementRules, isInTransaction: Bool = false, hasBudget: Bool = false,
        hasCursor: Bool = false
    ) {
        self.hasCursor = hasCursor
        isQuery = rules.isQuery
        isKept = !isQuery && !isInTransaction
        let mayBeHeavy = isKept && rules.version.hasHeavyResults
        isBudget = mayBeHeavy && hasBudget
        if isKept {
            limit = mayBeHeavy && !hasBudget ? limits.heavyCommandBytes : limits.commandBytes
        } else {
            limit = isQuery ? limits.queryBytes : limits.transactionBytes
        }
    }

    /// Counts the names and declared types of a statement's columns.
    mutating func countColumns(of statement: PreparedStatement) throws(SQLError) {
        let columns = Int(sqlite3_column_count(statement.handle))
        let bytes = statement.columnBytes
        try count(bytes: 8 * columns + bytes, memory: ResultMemory.column * columns + bytes)
    }

    mutating func count(bytes: Int, memory: Int) throws(SQLError) {
        total += isKept ? bytes : memory
        guard total > limit else { return }
        guard !isBudget else { throw CommandBudget.exceeded }
        guard !isQuery else { throw SQLError(resultsExceed: limit, hasCursor: hasCursor) }
        let advice = "read with a query; put many writes in BEGIN and COMMIT"
        throw SQLError(.limit, "the results have more than \(limit) bytes: \(advice)")
    }

    /// Stops counting the memory of a row that has gone to a cursor.
    mutating func release(memory: Int) { total -= memory }
}
#endif
