#if SQLite
import GRDBSQLite
import RaftCore

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// A connection that runs the statements of clients, within the ``StatementRules`` and the ``Limits``.
///
/// A *call* is a query, a command, or one statement of an interactive transaction. This type begins and completes
/// calls, and walks through their texts. The ``StatementCompiler`` checks each statement, the ``StatementRunner`` runs
/// and meters it, and the ``SchemaCache`` has what both know about the schema.
///
/// `@unchecked Sendable`: its owner lends it to one thread at a time.
final class SQLConnection: DatabaseConnection, SchemaChecker, @unchecked Sendable {
    /// The state that passes from one write of an interactive transaction to the next.
    struct Totals {
        var frame = Frame()
        var usage = CommandMeter.Usage()

        var limitFactor: Int { usage.limitFactor }
    }

    /// The bounds of a call, and its end.
    private enum Scope {
        /// The call is a whole query, or a whole command with the full limits.
        case whole
        /// The call is a whole command, or its queries, within a budget.
        case budget(CommandBudget)
        /// The call is one statement of an interactive transaction.
        case statement(Totals)
    }

    /// The place of a call in its texts.
    private struct Position {
        /// The number of statements that have begun.
        var statements = 0
        /// Whether the call is a dump that has reached its statistics.
        var skipsStatistics = false
    }

    let raw: RawConnection
    private let isDraft: Bool
    private let limits: Limits
    private let schema: SchemaCache
    private let authorizer: Authorizer
    private let compiler: StatementCompiler
    private let runner: StatementRunner
    private let watch: QueryWatch
    private let counters = QueryCounters()
    private let stack = DeepStack()
    /// Whether foreign keys were off when the cached statements were compiled.
    private var isCacheForKeysOff = false

    init(_ uri: String, isReadOnly: Bool, limits: Limits, isDraft: Bool = false) throws {
        self.isDraft = isDraft
        self.limits = limits
        raw = try RawConnection(uri, isReadOnly: isReadOnly)
        schema = SchemaCache(of: raw)
        authorizer = Authorizer(StatementRules(isQuery: isReadOnly), schema: schema)
        let errors = StatementErrors(
            connection: raw, authorizer: authorizer, droppedModules: try ConnectionSetup.restrict(raw),
            valueBytes: limits.valueBytes)
        compiler = StatementCompiler(connection: raw, authorizer: authorizer, schema: schema, errors: errors)
        watch = QueryWatch(limits)
        runner = try StatementRunner(for: compiler, watch: watch, limits: limits)
        try isReadOnly ? counters.install(on: raw) : ConnectionSetup.prepareForCommands(raw, isDraft: isDraft)
        authorizer.install(on: raw)
    }

    static var mayDeferForeignKeys: Bool { false }
    var handle: OpaquePointer { raw.handle }
    private var isQuery: Bool { authorizer.rules.isQuery }

    /// The version under which writes run.
    var version: SQLVersion {
        get { authorizer.rules.version }
        set {
            // A cached statement has passed the rules of the former version.
            if newValue != version {
                schema.statements = StatementCache()
            }
            authorizer.rules.version = newValue
        }
    }

    /// The growth of the database since a draft has begun; nil on other connections.
    var growth: PeakGrowth? {
        get { runner.growth }
        set { runner.growth = newValue }
    }

    /// The number of statements that have begun to run and may change a virtual table. A draft resets it.
    var virtualTableChanges: Int {
        get { runner.virtualTableChanges }
        set { runner.virtualTableChanges = newValue }
    }

    /// The destination of the rows while a query fills a cursor.
    var pager: RowPager? {
        get { runner.pager }
        set { runner.pager = newValue }
    }

    /// The steps that the last call has counted; for a transaction, with those of its earlier writes.
    var countedSteps: Int { runner.work.usage.steps }

    func close() {
        schema.close()
        raw.close()
    }

    // MARK: The schema

    /// Whether a statement has changed the schema or the statistics since the last commit or rollback.
    var hasChangedSchema: Bool { schema.hasChanged }
    var isSchemaCacheVolatile: Bool { schema.isVolatile }
    var mayHaveVirtualTables: Bool { schema.mayHaveVirtualTables }

    /// Drops what is cached about the schema if another connection has changed it. Needs an open transaction.
    func refreshSchema() throws { try schema.refresh() }
    func clearSchemaCache() { schema.clear() }
    func didCommit() { schema.didCommit() }

    // MARK: Queries

    func read<Value>(_ body: (SQLConnection) throws -> Value) throws -> Value {
        try raw.read { _ in
            try refreshSchema()
            return try body(self)
        }
    }

    /// Runs one query of a ``ReplicatedConnection``. A draft calls it within ``withRulesOfQueries(_:)``.
    func query(_ statement: SQLStatement, with inputs: SQLTransaction.Inputs) throws -> SQLResult {
        func run() throws -> SQLResult { try self.run([statement], in: .statement(Totals())).last ?? SQLResult() }
        // No member repeats a query, so any key serves.
        guard !isDraft else { return try with(inputs, key: .random(), run) }
        sqlite3_set_last_insert_rowid(handle, inputs.lastRowID)
        counters.changes = inputs.changes
        defer {
            sqlite3_set_last_insert_rowid(handle, 0)
            counters.changes = nil
        }
        return try run()
    }

    /// Runs the queries of a future command, and throws if they fail or exceed the steps of its budget.
    func runTrial(_ queries: [SQLStatement]) throws { _ = try run(queries, in: .budget(limits.budget)) }

    func withRulesOfQueries<Value>(_ body: () throws -> Value) rethrows -> Value {
        let former = authorizer.rules
        authorizer.rules = StatementRules(isQuery: true)
        defer { authorizer.rules = former }
        return try body()
    }

    /// Compiles the first statement of `sql` without running it. Even a read-only connection describes a write.
    func describe(_ sql: String) throws -> SQLDescription {
        watch.begin(sql)
        defer { watch.finish() }
        var output = ResultMeter(limits, rules: authorizer.rules)
        return try stack.run { try compiler.describe(sql, within: &output) }
    }

    /// Returns whether SQLite begins a transaction for a query that has just succeeded. `SELECT 1` needs none.
    func beginsTransaction(_ sql: String) -> Bool { (try? stack.run { try compiler.beginsTransaction(sql) }) == true }

    // MARK: Commands and transactions

    /// Runs a command's statements, and returns errors in the form that `ReplicatedDatabase` expects.
    func execute(
        _ statements: [SQLStatement], from connection: ReplicatedConnection.State? = nil, budget: CommandBudget? = nil
    ) throws -> [SQLResult] {
        try refusing { try judge { try run(statements, in: budget.map(Scope.budget) ?? .whole, from: connection) } }
    }

    /// Runs a heavy command in a draft.
    /// - Throws: ``SQLError`` where ``execute(_:from:budget:)`` throws a refusal.
    func draft(_ command: SQLBatch) throws {
        _ = try judge { try run(command.statements, in: .whole, from: command.connection) }
    }

    /// Repeats the writes of a transaction as a command.
    func execute(_ statements: [SQLStatement], of transaction: SQLTransaction) throws {
        try refusing {
            var totals = try beginTransaction(foreignKeys: transaction.foreignKeys)
            var digest = ResultDigest()
            for (statement, inputs) in zip(statements, transaction.inputs) {
                digest.add(try write(statement, with: inputs, key: transaction.key, &totals))
            }
            guard digest == transaction.digest else {
                throw SQLError(.conflict, "database is locked: the writes gave other results than before; retry them")
            }
            try finishTransaction(&totals)
        }
    }

    /// Returns the totals before the first write.
    func beginTransaction(foreignKeys: Bool?) throws -> Totals {
        try deferForeignKeys(false)
        return Totals(frame: Frame(foreignKeys: foreignKeys, on: raw))
    }

    /// Runs one write of a transaction, in a draft or in `apply`. If this throws, the caller undoes its changes.
    func write(
        _ statement: SQLStatement, with inputs: SQLTransaction.Inputs, key: RandomKey?, _ totals: inout Totals
    ) throws -> SQLResult {
        try deferForeignKeys(inputs.defersForeignKeys)
        let result = try with(inputs, key: key) { try judge { try run([statement], in: .statement(totals)) } }.last
        totals = Totals(frame: runner.frame, usage: runner.work.usage)
        return result ?? SQLResult(lastRowID: inputs.lastRowID)
    }

    func finishTransaction(_ totals: inout Totals) throws { try finish(&totals.frame) }

    /// Sets `PRAGMA defer_foreign_keys`. As in SQLite, turning it off forgets the violations that it has deferred.
    func deferForeignKeys(_ isOn: Bool) throws { try runner.deferForeignKeys(isOn) }

    /// Checks the foreign keys at the end of a command.
    private func finish(_ frame: inout Frame) throws {
        try frame.finish()
        if DeferredKeys.areViolated(on: raw) { throw SQLError(.constraint, "FOREIGN KEY constraint failed") }
        try deferForeignKeys(false)
    }

    private func with<Value>(
        _ inputs: SQLTransaction.Inputs, key: RandomKey?, _ body: () throws -> Value
    ) throws -> Value {
        try RecordTable.resetCounters(of: raw, lastRowID: inputs.lastRowID)
        let current = CommandInputs(
            Randomness(seed: inputs.seed, key: key), wallClock: .milliseconds(inputs.time), changes: inputs.changes,
            on: handle)
        current.refusesTotalChanges = version.hasExactCounters
        return try CommandInputs.$current.withValue(current, operation: body)
    }

    private func refusing<Value>(_ body: () throws -> Value) throws -> Value {
        do { return try body() } catch let error as SQLError {
            throw error.code == .heavy ? CommandRefused.heavy : CommandRefused(error)
        }
    }

    /// Runs writes, and leaves the connection ready to undo them if they fail.
    private func judge(_ body: () throws -> [SQLResult]) throws -> [SQLResult] {
        do {
            let result = Result(catching: body)
            try checkMemory()
            return try result.get()
        } catch let error where !(error is SQLiteFailure) {
            // SQLite rejects all writes until the transaction ends. If the file is really corrupt, the read fails.
            if runner.brokeSchema {
                if raw.isInTransaction { try raw.execute("ROLLBACK") }
                try raw.execute("SELECT count(*) FROM sqlite_master")
            }
            // Clears SQLite's last error, which has been judged here.
            try raw.run("SELECT 1")
            throw error
        }
    }

    // MARK: Memory

    static var noMemory: SQLError { SQLError(.limit, "SQLite's memory is used up: use smaller values") }

    static var noMemoryForCommand: StorageError {
        StorageError(.locked, "SQLite is out of memory: if this persists, raise its maximumMemory")
    }

    /// Throws a temporary error if an allocation may have failed. Some failures are silent, as in `json_valid`.
    ///
    /// The peaks may be older than this command. They are reset here, so that the next try passes in that case.
    func checkMemory() throws {
        guard let limit = limits.memory else { return }
        func peak(_ kind: Int32, resets: Bool) -> Int64 {
            var now: sqlite3_int64 = 0
            var peak: sqlite3_int64 = 0
            sqlite3_status64(kind, &now, &peak, resets ? 1 : 0)
            return peak
        }
        func need(resets: Bool) -> Int64 {
            // SQLite rounds the size of a request up.
            peak(SQLITE_STATUS_MEMORY_USED, resets: resets) + peak(SQLITE_STATUS_MALLOC_SIZE, resets: resets) + 64
        }
        guard need(resets: false) >= limit else { return }
        _ = need(resets: true)
        throw Self.noMemoryForCommand
    }

    // MARK: Calls

    /// Runs statements in the open transaction. The caller undoes their changes if this throws.
    /// - Throws: ``SQLError`` if every member gets that error; otherwise `SQLiteFailure` or `StorageError`.
    func run(_ statements: [SQLStatement]) throws -> [SQLResult] { try run(statements, in: .whole) }

    /// - Parameter connection: The state of the connection that has sent a whole command; nil for any other call.
    private func run(
        _ statements: [SQLStatement], in scope: Scope, from connection: ReplicatedConnection.State? = nil
    ) throws -> [SQLResult] {
        let cancellation = QueryCancellation.current
        return try stack.run {
            let isInTransaction = try beginCall(in: scope, cancellation: isDraft ? cancellation : nil)
            if !isInTransaction {
                try deferForeignKeys(connection?.defersForeignKeys ?? false)
            }
            if let connection {
                sqlite3_set_last_insert_rowid(handle, connection.lastRowID)
                CommandInputs.current?.changes = connection.changes
                CommandInputs.current?.refusesTotalChanges = version.hasExactCounters
                runner.frame = Frame(foreignKeys: connection.foreignKeys, on: raw)
            } else if !isInTransaction, !isQuery {
                raw.enforcesForeignKeys = true
            }
            if isQuery {
                watch.begin(statements.first?.sql ?? "", cancellation: cancellation, budget: runner.work.budget)
            }
            defer { watch.finish() }
            let length = sqlite3_limit(handle, SQLITE_LIMIT_LENGTH, limits.valueBytes)
            defer { sqlite3_limit(handle, SQLITE_LIMIT_LENGTH, length) }
            return try runner.countingSteps {
                let results = try runInOrder(statements)
                if !isInTransaction {
                    try finish(&runner.frame)
                }
                return results
            }
        }
    }

    /// Resets the runner, and returns whether the call belongs to an interactive transaction.
    private func beginCall(in scope: Scope, cancellation: QueryCancellation?) throws -> Bool {
        var budget: CommandBudget?
        var totals: Totals?
        switch scope {
        case .whole: break
        case .budget(let whole):
            budget = whole
            if !isQuery {
                budget?.indexCounts = try schema.indexCounts()
            }
        case .statement(let earlier): totals = earlier
        }
        runner.beginCall(
            work: CommandMeter(limits, budget: budget, after: totals?.usage ?? .init(), isDraft: isDraft),
            output: ResultMeter(
                limits, rules: authorizer.rules, isInTransaction: totals != nil, hasBudget: budget != nil,
                hasCursor: pager != nil),
            cancellation: cancellation)
        guard let totals else { return false }
        runner.frame = totals.frame
        return true
    }

    private func runInOrder(_ statements: [SQLStatement]) throws -> [SQLResult] {
        try schema.loadVirtualTables()
        if !isQuery {
            schema.virtualTables.forgetSteps(on: raw)
        }
        var position = Position()
        var results: [SQLResult] = []
        do {
            try LocalTime.$isRefused.withValue(true) {
                try ScratchFiles.$minimumFreeBytes.withValue(runner.work.budget?.minimumFreeBytes ?? 0) {
                    for statement in statements { try run(statement, at: &position, into: &results) }
                }
            }
        } catch var error as SQLError {
            if error == Self.noMemory {
                schema.clear()
            }
            if position.statements > 1 || statements.count > 1 {
                error.statement = max(1, position.statements)
            }
            throw error
        }
        if !isQuery {
            try runner.flushVirtualTables()
        }
        return results
    }

    // MARK: Texts

    /// Whether the cache may be used. A statement that has passed the rules of queries must not run as a write.
    private var usesCache: Bool { !isDraft || !isQuery }

    private func run(_ statement: SQLStatement, at position: inout Position, into results: inout [SQLResult]) throws {
        // Foreign keys decide which actions and triggers belong to a statement. SQLite would compile a cached one
        // again, but without the checks of `prepare`, and so accept what a member with an empty cache refuses.
        if usesCache, isCacheForKeysOff != runner.frame.areForeignKeysOff {
            schema.statements = StatementCache()
            isCacheForKeysOff = runner.frame.areForeignKeysOff
        }
        var positional = statement.parameters[...]
        if usesCache, let prepared = schema.statements[statement.sql] {
            position.statements += 1
            try compiler.beginStatement()
            if !statement.named.isEmpty {
                prepared.removeOverridden(from: &positional, by: statement.named)
            }
            try runner.run(prepared, &positional, named: statement.named, into: &results)
        } else {
            try compileAndRun(statement, &positional, at: &position, into: &results)
        }
        guard positional.isEmpty else {
            let given = statement.parameters.count
            let used = statement.parameters.count - positional.count
            throw SQLError(arguments: "there are \(given) values for \(used) positional parameters")
        }
    }

    /// Runs each statement in the text. A later one may use a table that an earlier one creates.
    private func compileAndRun(
        _ statement: SQLStatement, _ positional: inout ArraySlice<SQLValue>, at position: inout Position,
        into results: inout [SQLResult]
    ) throws {
        guard !statement.sql.hasZeroByte else {
            position.statements += 1
            throw SQLError(.invalid, "the text has a zero byte: use a parameter")
        }
        try statement.sql.withCString { start in
            var rest = start
            repeat {
                let isFirst = rest == start
                position.statements += 1
                try compiler.beginStatement()
                try StatementOutline.checkIsNoShellCommand(rest, in: start)
                let outline = StatementOutline(rest, isOneStatement: true)
                if skipsInDump(outline, rest, at: &position) {
                    try schema.expansion.check(outline, on: raw)
                    rest += outline.length
                    continue
                }
                guard let prepared = try compiler.prepare(&rest, outline) else {
                    position.statements -= 1
                    break
                }
                if isFirst, rest.pointee == 0, usesCache, authorizer.findings.isReusable {
                    schema.statements[statement.sql] = prepared
                }
                // In a script, surplus values belong to the later statements.
                if isFirst, !statement.named.isEmpty, rest[Int(strspn(rest, "; \t\r\n"))] == 0 {
                    prepared.removeOverridden(from: &positional, by: statement.named)
                }
                try runner.run(prepared, &positional, named: statement.named, into: &results)
            } while rest.pointee != 0
        }
    }

    /// Returns whether a command skips a statement with which a dump sets up SQLite's own tables.
    private func skipsInDump(_ statement: StatementOutline, _ text: UnsafePointer<CChar>, at position: inout Position)
        -> Bool
    {
        guard !isQuery else { return false }
        if StatementRules.restoresStatistics(statement, hasBegun: position.skipsStatistics) {
            position.skipsStatistics = true
            return true
        }
        return version.skipsSequenceDefinition && StatementRules.definesSequences(statement, at: text)
    }
}
#endif
