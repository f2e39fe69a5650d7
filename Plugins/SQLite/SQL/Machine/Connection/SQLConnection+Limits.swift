#if SQLite
extension SQLConnection {
    /// The bounds of one call. Those of commands decide outcomes, so they are not settings.
    ///
    /// A logged entry does the same for ever, so such a bound changes only with the ``SQLVersion`` (C10).
    struct Limits {
        /// The steps of SQLite's bytecode in a command. Time would differ between members.
        var commandSteps: Int32 = 100_000_000
        /// The size of a command's results. Client sessions keep them, to answer retries.
        var commandBytes = 256 << 10
        /// The size of a heavy command's results. Such commands run one at a time, so their results cannot pile up.
        var heavyCommandBytes = 16 << 20
        /// The size of the rows that a command inserts or updates.
        var writtenBytes = 1 << 30
        /// The memory of the results of one write in an interactive transaction.
        var transactionBytes = 16 << 20
        /// The memory of the results of a query, or of one row that goes to a cursor.
        var queryBytes = 16 << 20
        var queryTime = Duration.seconds(30)
        /// The slow queries of all connections to the database; nil if they are not limited.
        var slowQueries: SlowQueries?
        /// The memory of all connections at which allocations fail. Queries are cancelled at half of it.
        var memory: Int64?
        /// The size of a text, a blob or a row.
        var valueBytes: Int32 = 4 << 20
        /// The index builds of a command or a transaction after which further ones count their steps.
        var freeIndexBuilds = 100
        var budget = CommandBudget()
    }
}
#endif
