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
/// `@unchecked Sendable`: its owner lends it to one thread at a time.
final class SQLConnection: DatabaseConnection, @unchecked Sendable {
    /// The bounds of one call. Those of commands decide outcomes, so they are not settings.
    ///
    /// A logged entry does the same for ever, so such a bound changes only with the ``SQLVersion`` (C10).
    struct Limits {
        /// The steps of SQLite's bytecode in a command. Time would differ between members.
        var commandSteps: Int32 = 100_000_000
        /// The size of a command's results. Client sessions keep them, to answer retries.
        var commandBytes = 256 << 10
        /// The size of a heavy command's results. Such commands run one at a time, so their results cannot pile up.
        var heavyCommandBytes = 4 << 20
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

    /// The state that passes from one write of an interactive transaction to the next.
    struct Totals {
        var frame = Frame()
        var limitFactor = 1
        var steps = 0
        var writtenBytes = 0
        var indexBuilds = 0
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

    /// The call that is running.
    private struct Call {
        var findings = StatementRules.Findings()
        var frame = Frame()
        /// It lasts only for the call, because it decides how many steps a change of the schema counts.
        var schemaSummary: Expansion.SchemaSummary?
        /// The factor by which the command has raised its limits of steps and written bytes.
        var limitFactor = 1
        var steps = 0
        var resultBytes = 0
        var writtenBytes = 0
        var indexBuilds = 0
        var statements = 0
        /// The calls of the progress handler; for a command, those during the present statement.
        var progressCalls = 0
        /// Whether a statement has stored a schema that SQLite cannot read.
        var brokeSchema = false
        /// Whether the call is a dump that has reached its statistics.
        var skipsStatistics = false
        var wasInterrupted = false
        var deadline: ContinuousClock.Instant?
        var cancellation: QueryCancellation?
        /// The rest of the budget; nil for an ordinary query, a draft, and a command that a draft has measured.
        var budget: CommandBudget?
        /// The steps between two calls of the progress handler, for a command.
        var interval = 0
        var isInTransaction = false
        /// The value of `PRAGMA defer_foreign_keys` that the statements of this call have set.
        var defersForeignKeys = false
        var isSlowQuery = false
        /// The table that the running statement drops, if that must leave other tables unchanged.
        var protectedDrop: String?
    }

    /// The steps between two calls of the progress handler, for a query.
    private static let queryInterval = 50

    let raw: RawConnection
    /// The growth of the database since a draft has begun; nil on other connections.
    var growth: PeakGrowth?
    /// The number of statements that have begun to run and may change a virtual table. A draft resets it.
    var virtualTableChanges = 0
    /// The destination of the rows while a query fills a cursor.
    var pager: RowPager?
    /// The rules of the running call. Only a draft changes them, because it also runs queries.
    private var rules: StatementRules
    private let isDraft: Bool
    /// The indexes of each table at the start of the command; nil after a change of the schema.
    private var indexCounts: IndexCounts?
    private let limits: Limits
    private let writtenRows: WrittenRows
    private var cache = StatementCache()
    /// Whether foreign keys were off when the statements in `cache` were compiled.
    private var isCacheForKeysOff = false
    private var expansion = Expansion()
    private let stack = DeepStack()
    private let slot = SlowQueries.Slot()
    /// The virtual tables from before the statement that runs.
    private var virtualTables = VirtualTables()
    private var knowsVirtualTables = false
    /// Whether a statement has changed the schema or the statistics since they were reloaded outside a transaction.
    private(set) var hasChangedSchema = false
    /// The version of the schema at the last read.
    private var schemaVersion: Int64?
    /// The virtual tables that were removed from the connection.
    private var droppedModules: [String] = []
    private var call = Call()
    /// Whether a statement of a client runs. All others come from the framework, and are allowed.
    private var isGuarding = false
    /// Whether `PRAGMA defer_foreign_keys` may be on. SQLite also turns it off by itself, when a batch ends.
    private var mayBeDeferring = false
    /// The value of `changes()` on a read-only connection; nil unless the query is of a ``ReplicatedConnection``.
    private var changesOfClient: Int64?

    init(_ uri: String, isReadOnly: Bool, limits: Limits, isDraft: Bool = false) throws {
        self.isDraft = isDraft
        raw = try RawConnection(uri, isReadOnly: isReadOnly)
        rules = StatementRules(isQuery: isReadOnly)
        self.limits = limits
        writtenRows = try WrittenRows()
        sqlite3_busy_timeout(handle, 1000)
        sqlite3_limit(handle, SQLITE_LIMIT_VARIABLE_NUMBER, 32766)
        // One match is one step, and its time is the product of the lengths of the text and the pattern.
        sqlite3_limit(handle, SQLITE_LIMIT_LIKE_PATTERN_LENGTH, 500)
        try dropModules()
        try isReadOnly ? prepareForQueries() : prepareForCommands()
        sqlite3_set_authorizer(
            handle,
            { connection, code, first, second, schema, _ in
                let connection = hooked(connection)
                guard connection.isGuarding else { return SQLITE_OK }
                let action = StatementRules.Action(
                    code: code, first: first.map { String(cString: $0) } ?? "",
                    second: second.map { String(cString: $0) },
                    isOnMain: schema.map { sqlite3_stricmp($0, "main") == 0 } ?? true)
                return connection.rules.authorize(
                    action, among: connection.virtualTables, &connection.call.findings)
            }, pointer)
        limits.slowQueries?.add(slot)
    }

    deinit { limits.slowQueries?.remove(slot) }

    static var mayDeferForeignKeys: Bool { false }
    var handle: OpaquePointer { raw.handle }
    /// The version under which writes run.
    var version: SQLVersion {
        get { rules.version }
        set {
            // A cached statement has passed the rules of the former version.
            if newValue != rules.version { cache = StatementCache() }
            rules.version = newValue
        }
    }
    /// The steps that the last call has counted; for a transaction, with those of its earlier writes.
    var countedSteps: Int { call.steps }
    func read<Value>(_ body: (SQLConnection) throws -> Value) throws -> Value {
        try raw.read { _ in
            try refreshSchema()
            return try body(self)
        }
    }

    /// Drops what is cached about the schema if another connection has changed it. Needs an open transaction.
    func refreshSchema() throws {
        // SQLite would compile a cached statement again, with views that `expansion` has not seen.
        let present = try raw.run("PRAGMA schema_version")
        if present != schemaVersion { clearSchemaCache() }
        schemaVersion = present
    }

    /// Whether the transaction has changed the schema, or there may be virtual tables, which an undo reconnects.
    var isSchemaCacheVolatile: Bool { hasChangedSchema || !knowsVirtualTables || !virtualTables.isEmpty }

    /// Reloads a schema whose change is now committed, so that later failures need not do that.
    func didCommit() {
        guard hasChangedSchema else { return }
        clearSchemaCache()
    }

    func clearSchemaCache() {
        cache = StatementCache()
        expansion = Expansion()
        knowsVirtualTables = false
        indexCounts = nil
        guard hasChangedSchema, !raw.isInTransaction else { return }
        // SQLite keeps a schema and statistics that it has reloaded within a transaction, also after the rollback. It
        // would take them for current once another connection has committed the same version number.
        hasChangedSchema = (try? raw.reloadSchema()) == nil
    }

    private func loadVirtualTables() throws {
        guard !knowsVirtualTables else { return }
        virtualTables = try VirtualTables(on: raw)
        knowsVirtualTables = true
    }

    func close() {
        hasChangedSchema = false
        clearSchemaCache()
        raw.close()
    }

    private var pointer: UnsafeMutableRawPointer { Unmanaged.passUnretained(self).toOpaque() }

    // MARK: Setting up

    private func dropModules() throws {
        droppedModules = try raw.withStatement("PRAGMA module_list") { rows in
            var names: [String] = []
            while try rows.step() { names.append(rows.text(at: 0)) }
            return names.filter { !(SchemaFacts.jsonTables + VirtualTables.modules).contains($0) }
        }
        for name in droppedModules { sqlite3_create_module(handle, name, nil, nil) }
    }

    private func prepareForQueries() throws {
        typealias Function = @convention(c) (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Void
        func replace(_ name: String, with function: Function) throws {
            let flags = SQLITE_UTF8 | SQLITE_INNOCUOUS
            guard sqlite3_create_function(handle, name, 0, flags, pointer, function, nil, nil) == SQLITE_OK else {
                throw SQLiteFailure(lastOf: handle)
            }
        }
        try replace("changes") { call, _, _ in
            sqlite3_result_int64(call, hooked(sqlite3_user_data(call)).changesOfClient ?? 0)
        }
        try replace("total_changes") { call, _, _ in
            let isOfConnection = hooked(sqlite3_user_data(call)).changesOfClient != nil
            isOfConnection ? CommandInputs.refuseTotalChanges(in: call) : sqlite3_result_int64(call, 0)
        }
    }

    private func prepareForCommands() throws {
        // Some statements take one step more once the temporary database is open, so it is always open. A later
        // change of `temp_store` would close it.
        try raw.execute("PRAGMA temp_store = FILE; SELECT 1 FROM sqlite_temp_master")
        // Only their modules can write to shadow tables then.
        raw.configure(SQLITE_DBCONFIG_DEFENSIVE, isOn: true)
        try LocalTime.refuse(on: raw)
        // The authorizer does not see the default of a column, so forbidden functions are also replaced.
        let functions = try raw.withStatement("PRAGMA function_list") { rows in
            var functions: [(name: String, arguments: Int32)] = []
            while try rows.step() { functions.append((rows.text(at: 0), Int32(max(-1, rows.integer(at: 4))))) }
            return functions.filter { rules.obstacle(toFunction: $0.name) != nil }
        }
        // The queries of a draft may call them. If a default does, `apply` rejects the transaction.
        for (name, arguments) in functions where !isDraft {
            let code = sqlite3_create_function_v2(
                handle, name, arguments, SQLITE_UTF8, strdup(rules.obstacle(toFunction: name) ?? ""),
                { call, _, _ in
                    sqlite3_result_error(call, sqlite3_user_data(call).assumingMemoryBound(to: CChar.self), -1)
                    sqlite3_result_error_code(call, SQLITE_AUTH)
                }, nil, nil, { free($0) })
            guard code == SQLITE_OK else { throw SQLiteFailure(lastOf: handle) }
        }
        sqlite3_update_hook(
            handle,
            { connection, _, _, _, row in
                if row == .max { hooked(connection).stop(SQLError(.notAllowed, StatementRules.largestRowID)) }
            }, pointer)
        _ = writtenRows.install(
            handle,
            { connection, _, action, _, table, _, _ in
                hooked(connection).countWrittenRow(of: table, isDeleted: action == SQLITE_DELETE)
            }, pointer)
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
            try beginCall(in: scope, cancellation)
            if !call.isInTransaction {
                try deferForeignKeys(connection?.defersForeignKeys ?? false)
            }
            if let connection {
                sqlite3_set_last_insert_rowid(handle, connection.lastRowID)
                CommandInputs.current?.changes = connection.changes
                CommandInputs.current?.refusesTotalChanges = version.hasExactCounters
                call.frame = Frame(foreignKeys: connection.foreignKeys, on: raw)
            } else if !call.isInTransaction, !rules.isQuery {
                raw.enforcesForeignKeys = true
            }
            return try runWithinLimits(statements)
        }
    }

    /// Sets `PRAGMA defer_foreign_keys`. As in SQLite, turning it off forgets the violations that it has deferred.
    ///
    /// SQLite keeps the flag until its transaction ends, and batches differ between members. So each command sets it
    /// at its start, in case an earlier one has failed, and turns it off at its end.
    func deferForeignKeys(_ isOn: Bool) throws {
        guard isOn || mayBeDeferring, !rules.isQuery else { return }
        try raw.execute("PRAGMA defer_foreign_keys = \(isOn)")
        mayBeDeferring = isOn
    }

    private func beginCall(in scope: Scope, _ cancellation: QueryCancellation?) throws {
        call = Call(deadline: rules.isQuery ? .now + limits.queryTime : nil, cancellation: cancellation)
        // A draft runs on one member, so it can afford to look for a cancellation often.
        call.interval = min(Int(limits.commandSteps), isDraft ? 100_000 : .max)
        switch scope {
        case .whole: break
        case .budget(var budget):
            if indexCounts == nil, !rules.isQuery { indexCounts = try IndexCounts(on: raw) }
            budget.indexCounts = indexCounts ?? IndexCounts()
            call.interval = min(call.interval, budget.steps)
            call.budget = budget
        case .statement(let totals):
            call.isInTransaction = true
            call.frame = totals.frame
            call.limitFactor = totals.limitFactor
            call.steps = totals.steps
            call.writtenBytes = totals.writtenBytes
            call.indexBuilds = totals.indexBuilds
        }
    }

    private func runWithinLimits(_ statements: [SQLStatement]) throws -> [SQLResult] {
        if rules.isQuery { slot.begin(statements.first?.sql ?? "") }
        defer {
            if rules.isQuery { slot.finish() }
            if call.isSlowQuery { limits.slowQueries?.release(slot) }
        }
        // For a command, the handler runs only when one statement alone reaches the limit. Smaller intervals would
        // also count the statements with which SQLite reads its schema, and members do that at different times.
        sqlite3_progress_handler(
            handle, Int32(rules.isQuery ? Self.queryInterval : call.interval), { hooked($0).handleProgress() ? 1 : 0 },
            pointer)
        let length = sqlite3_limit(handle, SQLITE_LIMIT_LENGTH, limits.valueBytes)
        defer {
            sqlite3_limit(handle, SQLITE_LIMIT_LENGTH, length)
            sqlite3_progress_handler(handle, 0, nil, nil)
        }
        try loadVirtualTables()
        if !rules.isQuery { virtualTables.forgetSteps(on: raw) }
        var results: [SQLResult] = []
        do {
            try LocalTime.$isRefused.withValue(true) {
                try ScratchFiles.$minimumFreeBytes.withValue(call.budget?.minimumFreeBytes ?? 0) {
                    for statement in statements { try run(statement, into: &results) }
                }
            }
        } catch var error as SQLError {
            if error == Self.noMemory { clearSchemaCache() }
            if call.statements > 1 || statements.count > 1 { error.statement = max(1, call.statements) }
            throw error
        }
        if !rules.isQuery, !virtualTables.isEmpty { try flushVirtualTables() }
        if !call.isInTransaction { try changeFrame { try finish(&$0) } }
        return results
    }

    /// Checks the foreign keys at the end of a command.
    private func finish(_ frame: inout Frame) throws {
        try frame.finish()
        if DeferredKeys.areViolated(on: raw) { throw SQLError(.constraint, "FOREIGN KEY constraint failed") }
        try deferForeignKeys(false)
    }

    /// Makes FTS5 store what it has in memory, so that its errors are judged as those of a statement.
    private func flushVirtualTables() throws {
        call.findings = StatementRules.Findings()
        errno = 0
        guard sqlite3_exec(handle, "SAVEPOINT raft_flush; RELEASE raft_flush", nil, nil, nil) == SQLITE_OK else {
            throw lastError()
        }
    }

    /// Runs each statement in the text. A later one may use a table that an earlier one creates.
    private func run(_ statement: SQLStatement, into results: inout [SQLResult]) throws {
        // Foreign keys decide which actions and triggers belong to a statement. SQLite would compile a cached one
        // again, but without the checks of `prepare`, and so accept what a member with an empty cache refuses.
        if usesCache, isCacheForKeysOff != call.frame.areForeignKeysOff {
            cache = StatementCache()
            isCacheForKeysOff = call.frame.areForeignKeysOff
        }
        var positional = statement.parameters[...]
        if usesCache, let prepared = cache[statement.sql] {
            try beginStatement()
            if !statement.named.isEmpty { prepared.removeOverridden(from: &positional, by: statement.named) }
            try run(prepared, &positional, named: statement.named, into: &results)
        } else {
            guard !statement.sql.utf8.contains(0) else {
                call.statements += 1
                throw SQLError(.invalid, "the text has a zero byte: use a parameter")
            }
            try statement.sql.withCString { start in
                var rest = start
                repeat {
                    let isFirst = rest == start
                    try beginStatement()
                    try StatementOutline.checkIsNoShellCommand(rest, in: start)
                    let outline = StatementOutline(rest, isOneStatement: true)
                    if skipsInDump(outline, at: rest) {
                        try expansion.check(outline, on: raw)
                        rest += outline.length
                        continue
                    }
                    guard let prepared = try prepare(&rest, outline) else {
                        call.statements -= 1
                        break
                    }
                    let found = call.findings
                    let isReusable = !found.changesSchema && !found.usesPragma && found.frame == nil
                    if isFirst, rest.pointee == 0, isReusable, usesCache { cache[statement.sql] = prepared }
                    // In a script, surplus values belong to the later statements.
                    if isFirst, !statement.named.isEmpty, rest[Int(strspn(rest, "; \t\r\n"))] == 0 {
                        prepared.removeOverridden(from: &positional, by: statement.named)
                    }
                    try run(prepared, &positional, named: statement.named, into: &results)
                } while rest.pointee != 0
            }
        }
        guard positional.isEmpty else {
            let given = statement.parameters.count
            let used = statement.parameters.count - positional.count
            throw SQLError(arguments: "there are \(given) values for \(used) positional parameters")
        }
    }

    /// Returns whether a command skips a statement with which a dump sets up SQLite's own tables.
    private func skipsInDump(_ statement: StatementOutline, at text: UnsafePointer<CChar>) -> Bool {
        guard !rules.isQuery else { return false }
        if StatementRules.restoresStatistics(statement, hasBegun: call.skipsStatistics) {
            call.skipsStatistics = true
            return true
        }
        return version.skipsSequenceDefinition && StatementRules.definesSequences(statement, at: text)
    }

    /// Compiles the first statement of `sql` without running it. Even a read-only connection describes a write.
    func describe(_ sql: String) throws -> SQLDescription {
        slot.begin(sql)
        defer { slot.finish() }
        return try stack.run {
            call = Call()
            try beginStatement()
            return try sql.withCString { text in
                try StatementOutline.checkIsNoShellCommand(text, in: text)
                let outline = StatementOutline(text, isOneStatement: true)
                let control = ["begin", "commit", "end", "rollback", "savepoint", "release"]
                if control.contains(where: { outline.begins(with: $0) }) { return SQLDescription() }
                try expansion.check(outline, on: raw)
                call.findings.isPragma = outline.begins(with: "pragma")
                do {
                    guard let (prepared, _) = try compile(text) else { return SQLDescription() }
                    try countColumns(of: prepared)
                    return prepared.description
                } catch let error as SQLError where error.code == .notReadOnly {
                    var description = SQLDescription()
                    description.isReadOnly = false
                    return description
                }
            }
        }
    }

    /// Returns whether SQLite begins a transaction for a query that has just succeeded. `SELECT 1` needs none.
    func beginsTransaction(_ sql: String) -> Bool {
        let outline = sql.withCString { StatementOutline($0, isOneStatement: true) }
        guard let start = outline.names.first?.range.lowerBound else { return false }
        let explanation = "EXPLAIN " + String(decoding: sql.utf8.dropFirst(start), as: UTF8.self)
        let found = try? stack.run {
            call = Call()
            call.findings.isPragma = outline.begins(with: "pragma")
            guard let program = try explanation.withCString({ try compile($0)?.0 }) else { return false }
            while sqlite3_step(program.handle) == SQLITE_ROW {
                if try program.value(at: 1, refusesInvalidText: false)?.0 == "Transaction" { return true }
            }
            return false
        }
        return found == true
    }

    /// Whether the cache may be used. A statement that has passed the rules of queries must not run as a write.
    private var usesCache: Bool { !isDraft || !rules.isQuery }

    private var checksHiddenColumns: Bool { !rules.isQuery && virtualTables.hasFullText }

    private func beginStatement() throws {
        call.statements += 1
        call.findings = StatementRules.Findings()
        try loadVirtualTables()
        // The check clears SQLite's count of changes, but a member that has cached the statement skips it.
        if checksHiddenColumns { try CommandInputs.current?.takeChanges(from: raw) }
    }

    /// Compiles the first statement of `text`, and moves `text` behind it. Returns nil if there is none.
    private func prepare(_ text: inout UnsafePointer<CChar>, _ outline: StatementOutline) throws
        -> PreparedStatement?
    {
        if rules.isQuery, StatementRules.writes(outline) {
            throw SQLError(.notReadOnly, StatementRules.queryWrites)
        }
        try expansion.check(outline, on: raw)
        call.findings.isPragma = outline.begins(with: "pragma")
        // The authorizer sees only the tables that are analysed, and there may be none.
        call.findings.isAnalyze = outline.begins(with: "analyze")
        call.findings.changesSchema = call.findings.isAnalyze
        try checkNames(of: outline, in: text)
        if let reason = rules.obstacle(toJoinsOf: outline) { throw SQLError(.notAllowed, reason) }
        if outline.begins(with: "create", "virtual") { try VirtualTables.checkTokenizer(in: outline, text) }
        guard let (prepared, tail) = try compile(text) else { return nil }
        guard tail - text <= outline.length else { throw SQLError(.invalid, "a semicolon is in the wrong place") }
        defer { text = tail }
        prepared.readsNestedChanges = call.findings.callsChanges && call.findings.writes > 1
        prepared.changesVirtualTable = call.findings.changesVirtualTable
        let explains = sqlite3_stmt_isexplain(prepared.handle)
        if explains == 1 || explains == 2 && !rules.isQuery { throw SQLError(.notAllowed, StatementRules.explain) }
        // The authorizer has decided about a pragma. SQLite thinks that some write although they only read.
        if rules.isQuery, explains == 0, !call.findings.isPragma,
            sqlite3_stmt_readonly(prepared.handle) == 0 || call.findings.changesSchema
        {
            throw SQLError(.notReadOnly, StatementRules.queryWrites)
        }
        if checksHiddenColumns, !call.findings.isPragma, let start = outline.names.first?.range.lowerBound {
            let sql = UnsafeRawBufferPointer(start: text, count: tail - text).dropFirst(start)
            try virtualTables.checkHiddenColumns(
                in: String(decoding: sql, as: UTF8.self), isNamed: call.findings.namesTableColumn, on: raw)
        }
        // A cached statement would take some steps before it notices that the schema has changed.
        if call.findings.changesSchema { cache = StatementCache() }
        return prepared
    }

    private func compile(_ text: UnsafePointer<CChar>) throws -> (PreparedStatement, tail: UnsafePointer<CChar>)? {
        var (compiled, tail): (OpaquePointer?, UnsafePointer<CChar>?)
        isGuarding = true
        defer { isGuarding = false }
        guard sqlite3_prepare_v2(handle, text, -1, &compiled, &tail) == SQLITE_OK else { throw lastError() }
        guard let compiled, let tail else { return nil }
        return (PreparedStatement(compiled), tail)
    }

    /// Refuses a statement that uses a reserved name. The same text may be a value.
    ///
    /// SQLite's parser tells which it is: a blob can stand wherever a value can, but never for a name.
    private func checkNames(of outline: StatementOutline, in text: UnsafePointer<CChar>) throws {
        let reserved = outline.names.compactMap { name in rules.obstacle(toName: name.key).map { (name, $0) } }
        guard let (_, reason) = reserved.first(where: { !$0.0.isText }) ?? reserved.first else { return }
        // The arguments of a module can be anything.
        guard reserved.allSatisfy(\.0.isText), !outline.begins(with: "create", "virtual") else {
            throw SQLError(.notAllowed, reason)
        }
        var trial = [CChar](UnsafeBufferPointer(start: text, count: outline.length))
        trial.append(0)
        for (name, _) in reserved {
            let blob = " x'' ".utf8.map { CChar($0) }
            trial.replaceSubrange(name.range, with: blob + repeatElement(32, count: name.range.count - blob.count))
        }
        let findings = call.findings
        do {
            _ = try compile(trial)
        } catch let error as SQLError where error.message.hasPrefix(#"near "x''""#) {
            throw SQLError(.notAllowed, reason)
        }
        call.findings = findings
    }

    private func run(
        _ prepared: PreparedStatement, _ positional: inout ArraySlice<SQLValue>, named: [String: SQLValue],
        into results: inout [SQLResult]
    ) throws {
        let found = call.findings
        if let factor = found.limitFactor {
            call.limitFactor = factor
            return
        }
        if case .deferForeignKeys(let isOn) = found.frame {
            call.defersForeignKeys = isOn
            return try deferForeignKeys(isOn)
        }
        if let statement = found.frame {
            return try changeFrame { try $0.run(statement, on: rules.isQuery ? nil : raw) }
        }
        if prepared.changesVirtualTable {
            virtualTableChanges += 1
        }
        if found.changesSchema, !rules.isQuery {
            indexCounts = nil
            hasChangedSchema = true
            if call.budget?.admitsSchemaChange(found) == false { throw CommandBudget.exceeded }
        }
        // `ANALYZE` visits the tables in an order that depends on the history of the connection.
        if found.isAnalyze { try reloadStatistics() }
        if prepared.readsNestedChanges, !rules.isQuery, version.hasExactCounters {
            try CommandInputs.current?.restoreChanges(to: raw)
        }
        let earlierChanges = sqlite3_total_changes64(handle)
        let before = found.changesSchema && !rules.isQuery ? try schema(before: found) : nil
        var result = try dropping(found.droppedTable) { try rows(of: prepared, &positional, named: named) }
        if let pragma = found.emulatedPragma { result = try emulate(pragma) }
        if !rules.isQuery { try growth?.measure(on: raw) }
        if let before {
            let hasSetChanges = found.deletesFromDroppedTable > 1 || sqlite3_total_changes64(handle) != earlierChanges
            if hasSetChanges, version.hasExactCounters {
                CommandInputs.current?.changes = sqlite3_changes64(handle)
                result.implicitChanges = call.frame.isOfConnection ? sqlite3_changes64(handle) : nil
            }
            call.indexBuilds += found.builtIndexes.count
            try finishSchemaChange(found, before)
            if let table = found.createdTable, var budget = call.budget {
                try budget.indexCounts.addIndexes(of: table, on: raw)
                call.budget = budget
            }
        } else if sqlite3_total_changes64(handle) != earlierChanges {
            result.changes = Int(sqlite3_changes64(handle))
        } else if sqlite3_stmt_readonly(prepared.handle) == 0 {
            // A write without rows also replaces the count with which the connection has begun the command.
            CommandInputs.current?.changes = 0
        }
        result.lastRowID = sqlite3_last_insert_rowid(handle)
        // A result for each row of a dump would be too much.
        if call.frame.isOpen, result.columns.isEmpty, let last = results.last, last.columns.isEmpty {
            result.changes += last.changes
            results.removeLast()
        } else {
            try count(bytes: 16, memory: ResultMemory.result)
        }
        results.append(result)
    }

    private func emulate(_ pragma: StatementRules.EmulatedPragma) throws -> SQLResult {
        var result: SQLResult
        switch pragma {
        case .foreignKeys: result = SQLResult(flag: "foreign_keys", isOn: !call.frame.areForeignKeysOff)
        case .deferForeignKeys: result = SQLResult(flag: "defer_foreign_keys", isOn: call.defersForeignKeys)
        case .ignored(let name):
            result = try raw.withStatement("PRAGMA \(name)") { row in
                guard try row.step(), let column = sqlite3_column_name(row.handle, 0) else { return SQLResult() }
                let isText = sqlite3_column_type(row.handle, 0) == SQLITE_TEXT
                let value: SQLValue = isText ? .text(row.text(at: 0)) : .integer(row.integer(at: 0))
                return SQLResult(columns: [String(cString: column)], rows: [[value]])
            }
        case .foreignKeyCheck(let table):
            try requireNoViolation(in: table)
            result = SQLResult(columns: ["table", "rowid", "parent", "fkid"])
        }
        let columns = result.columns.count
        try count(bytes: 32 * columns, memory: ResultMemory.row + ResultMemory.column * columns)
        result.declaredTypes = result.columns.map { _ in nil }
        return result
    }

    /// Throws if a row of a table, or of any table, violates a foreign key.
    private func requireNoViolation(in table: String?) throws {
        var first: ForeignKeyViolation?
        do {
            try ForeignKeyViolation.forEach(in: table, on: raw) { violation in
                first = violation
                return false
            }
        } catch let failure as SQLiteFailure where failure.isRefusal {
            throw SQLError(.invalid, failure.description)
        }
        guard let first else { return }
        throw SQLError(
            .constraint, "PRAGMA foreign_key_check has failed: \(first); send it alone to list all violations")
    }

    /// Runs a statement under the frame's rules for `DROP TABLE`, if `table` is not nil.
    private func dropping(_ table: String?, _ statement: () throws -> SQLResult) throws -> SQLResult {
        guard let table else { return try statement() }
        try changeFrame { try $0.willDrop(table, on: raw) }
        call.protectedDrop = call.frame.protectsChildRows ? table : nil
        defer {
            call.protectedDrop = nil
            call.frame.didDrop()
        }
        do {
            return try statement()
        } catch let error as SQLError where error.code == .constraint && call.protectedDrop != nil {
            throw SQLError(.constraint, "\(error.message); \(StatementRules.rebuildAdvice)")
        }
    }

    /// Lends out the frame. It runs statements, during which SQLite's hooks use `call`.
    private func changeFrame(_ body: (inout Frame) throws -> Void) rethrows {
        var frame = call.frame
        defer { call.frame = frame }
        try body(&frame)
    }

    private func rows(
        of prepared: PreparedStatement, _ positional: inout ArraySlice<SQLValue>, named: [String: SQLValue]
    ) throws -> SQLResult {
        isGuarding = true
        defer {
            prepared.reset()
            if call.wasInterrupted { finishInterrupt(with: prepared) }
            isGuarding = false
        }
        guard try prepared.bind(&positional, named) else { throw lastError() }
        var result = SQLResult()
        let refusesInvalidText = version.refusesInvalidText
        // A step may compile the statement again.
        call.findings.writes = 0
        if !rules.isQuery { call.progressCalls = 0 }
        while true {
            errno = 0
            let code = sqlite3_step(prepared.handle)
            guard code == SQLITE_ROW || code == SQLITE_DONE else { throw lastErrorOfStep() }
            if let refusal = call.findings.refusal { throw refusal }
            // The first step may compile the statement again, with other columns.
            if result.columns.isEmpty {
                try countColumns(of: prepared)
                result.columns = prepared.columns
                if !rules.isQuery, result.columns.contains(where: StatementRules.isRandom) {
                    throw SQLError(.notAllowed, StatementRules.randomNames)
                }
                result.declaredTypes = prepared.declaredTypes
            }
            guard code == SQLITE_ROW else { break }
            let earlierBytes = call.resultBytes
            try count(bytes: 0, memory: ResultMemory.row)
            var row: [SQLValue] = []
            row.reserveCapacity(result.columns.count)
            for column in 0..<Int32(result.columns.count) {
                guard let (value, bytes) = try prepared.value(at: column, refusesInvalidText: refusesInvalidText) else {
                    throw lastError()
                }
                try count(bytes: 8 + bytes, memory: ResultMemory.bytes(of: value))
                row.append(value)
            }
            if let pager {
                try pager.add(row, bytes: call.resultBytes - earlierBytes, to: &result)
                call.resultBytes = earlierBytes
            } else {
                result.rows.append(row)
            }
        }
        try pager?.finishPage(of: &result)
        // SQLite's own count has only 32 bits. So the rest of a long statement counts as a whole interval.
        if countsSteps {
            call.steps +=
                call.progressCalls == 0 ? prepared.steps : isDraft ? prepared.steps % call.interval : call.interval
        }
        if rules.isQuery ? mustStopQuery() : call.steps > maximumSteps && stopForSteps(),
            let refusal = call.findings.refusal
        {
            throw refusal
        }
        return result
    }

    // MARK: Changes of the schema

    /// The facts from before a change of the schema that its check needs.
    private struct FormerSchema {
        /// The last row of `sqlite_master`. New objects come after it.
        var lastRow: Int64
        /// Whether the statement concerns a table with statistics, in a way that can change them.
        var concernsStatistics: Bool
        var hidingColumns: [String]
        var ordinaryTables: [String]
    }

    private func schema(before found: StatementRules.Findings) throws -> FormerSchema {
        let namesVirtualTable = found.createsVirtualTable || found.alteredTable.map(virtualTables.contains) == true
        return FormerSchema(
            lastRow: try raw.run("SELECT max(rowid) FROM sqlite_master"),
            concernsStatistics: try (found.alteredTable ?? found.indexedTable).map {
                try namesVirtualTable || Statistics.exist(for: $0, on: raw)
            } ?? found.isAnalyze,
            hidingColumns: try hidingColumns(of: found.alteredTable),
            ordinaryTables: namesVirtualTable ? try virtualTables.ordinaryTables(on: raw) : [])
    }

    /// Returns the columns whose names mean something else in a table without them.
    private func hidingColumns(of table: String?) throws -> [String] {
        guard let table else { return [] }
        return try raw.texts("SELECT lower(name) FROM pragma_table_xinfo(?1)", table)
            .filter(["true", "false", "rowid", "oid", "_rowid_"].contains)
    }

    /// Updates what is cached about the schema, checks the change, and counts the work as steps.
    ///
    /// SQLite does not count its own work on the schema: it scans all rows for each new object, and parses them all
    /// for `ALTER TABLE`. A long script would take quadratic time outside the limit.
    private func finishSchemaChange(_ found: StatementRules.Findings, _ before: FormerSchema) throws {
        do {
            var steps = try 4 * Int(raw.run("SELECT count(*) FROM sqlite_master"))
            if found.alteredTable != nil || found.createsVirtualTable { steps += try schemaBytes() }
            if found.alteredTable != nil { clearSchemaCache() }
            if found.createsVirtualTable || found.dropsVirtualTable { knowsVirtualTables = false }
            if let view = found.droppedView { expansion.removeView(named: view) }
            try checkSchema(after: found, before)
            steps += try checkExpansion(after: found, before)
            if before.concernsStatistics {
                if version.hasExactCounters, let inputs = CommandInputs.current {
                    try inputs.hideChanges(on: raw) { try Statistics.prune(on: raw) }
                } else {
                    try Statistics.prune(on: raw)
                }
                try reloadStatistics()
            }
            call.steps += steps
            if call.steps > maximumSteps, stopForSteps(), let refusal = call.findings.refusal { throw refusal }
        } catch {
            clearSchemaCache()
            throw error
        }
    }

    private func reloadStatistics() throws {
        // The reload reconnects the virtual tables.
        let findings = call.findings
        if !virtualTables.isEmpty { try flushVirtualTables() }
        call.findings = findings
        try Statistics.reload(on: raw)
        call.steps += try schemaBytes()
    }

    private func schemaBytes() throws -> Int { Int(try raw.run("SELECT sum(length(sql)) FROM sqlite_master")) }

    /// Rejects views and triggers that are too large, or that FTS5 must not read. Returns the work in steps.
    private func checkExpansion(after found: StatementRules.Findings, _ before: FormerSchema) throws -> Int {
        let isAltered = found.alteredTable != nil
        var steps = 0
        if isAltered || found.createsView || found.createsVirtualTable {
            steps += try virtualTables.checkContent(on: raw)
        }
        var summary = call.schemaSummary.take()
        if try isAltered || !expansion.addObjects(after: before.lastRow, to: &summary, on: raw) {
            steps += try expansion.checkSchema(of: raw, into: &summary)
        }
        call.schemaSummary = summary
        return steps
    }

    /// Refuses the changes of the schema that the authorizer does not see.
    private func checkSchema(after found: StatementRules.Findings, _ before: FormerSchema) throws {
        // Only these two statements can make an older object break a rule.
        let checked = found.alteredTable != nil || found.createsVirtualTable ? 0 : before.lastRow
        if let reason = try SchemaFacts.hiddenName(after: checked, on: raw) { throw SQLError(.notAllowed, reason) }
        guard try hidingColumns(of: found.alteredTable).allSatisfy(before.hidingColumns.contains) else {
            throw SQLError(.notAllowed, StatementRules.hidingColumn)
        }
        // `CREATE TRIGGER temp.name` looks like an ordinary trigger.
        guard try raw.run("SELECT count(*) FROM sqlite_temp_master WHERE name <> '_raft_probe'") == 0 else {
            throw SQLError(.notAllowed, StatementRules.temporary)
        }
        try loadVirtualTables()
        try virtualTables.check(ordinary: before.ordinaryTables, after: checked, on: raw)
        guard let table = found.createdTable, found.selects else { return }
        // From the sixth column with the same name on, `CREATE TABLE … AS SELECT` appends a random number.
        try raw.withStatement("SELECT 1 FROM sqlite_master WHERE name = ?1 AND sql GLOB '*:[0-9][0-9][0-9]*'") {
            try $0.bind(table, at: 1)
            if try $0.step() { throw SQLError(.notAllowed, StatementRules.randomNames) }
        }
    }

    // MARK: Limits and errors

    private func countColumns(of prepared: PreparedStatement) throws(SQLError) {
        let columns = Int(sqlite3_column_count(prepared.handle))
        let bytes = prepared.columnBytes
        try count(bytes: 8 * columns + bytes, memory: ResultMemory.column * columns + bytes)
    }

    /// Counts a part of the results: by its size if a client session keeps it, and otherwise by its memory.
    private func count(bytes: Int, memory: Int) throws(SQLError) {
        // No session keeps the rows of a transaction.
        let isKept = !rules.isQuery && !call.isInTransaction
        call.resultBytes += isKept ? bytes : memory
        var limit = isKept ? limits.commandBytes : rules.isQuery ? limits.queryBytes : limits.transactionBytes
        guard call.resultBytes > limit else { return }
        if rules.isQuery { throw SQLError(resultsExceed: limit, hasCursor: pager != nil) }
        if isKept, version.hasHeavyResults {
            guard call.budget == nil else { throw CommandBudget.exceeded }
            limit = limits.heavyCommandBytes
            guard call.resultBytes > limit else { return }
        }
        let advice = "read with a query; put many writes in BEGIN and COMMIT"
        throw SQLError(.limit, "the results have more than \(limit) bytes: \(advice)")
    }

    private func countWrittenRow(of table: UnsafePointer<CChar>?, isDeleted: Bool) {
        guard isGuarding else { return }
        // SQLite's own tables, such as sqlite_sequence, lose the rows about the dropped table.
        if let dropped = call.protectedDrop, let table, sqlite3_stricmp(table, dropped) != 0,
            sqlite3_strnicmp(table, "sqlite_", 7) != 0
        {
            stop(SQLError(.notAllowed, StatementRules.dropCascades))
        }
        let bytes = isDeleted ? 0 : writtenRows.bytes(on: handle)
        call.writtenBytes += bytes
        let limit = limits.writtenBytes * call.limitFactor
        if call.writtenBytes > limit {
            stop(SQLError(.limit, "the command writes more than \(limit) bytes: \(Self.limitAdvice)"))
        } else if call.budget?.admitsRow(of: table, bytes: bytes) == false {
            stop(CommandBudget.exceeded)
        } else {
            return
        }
        call.wasInterrupted = true
        sqlite3_interrupt(handle)
    }

    /// Lets an interrupt take effect that a statement has not noticed before its end.
    ///
    /// R-Tree keeps a statement open, and all later ones would fail until it ends. An interrupted write ends it,
    /// with the transaction.
    private func finishInterrupt(with prepared: PreparedStatement) {
        guard raw.statementHandles.contains(where: { sqlite3_stmt_busy($0) != 0 }) else { return }
        sqlite3_step(prepared.handle)
        prepared.reset()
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

    private var maximumSteps: Int { call.budget == nil ? Int(limits.commandSteps) * call.limitFactor : call.interval }
    /// Whether the steps of the running statement count. The size of its table bounds the build of an index, which
    /// cannot be split. Only the first builds are free, so that repeating them cannot hold the write lock for days.
    private var countsSteps: Bool { call.findings.builtIndexes.isEmpty || call.indexBuilds >= limits.freeIndexBuilds }
    private static let limitAdvice = "split it, or begin it with PRAGMA limit_factor = 10, or up to 100"

    /// Returns whether SQLite must abort the statement. For a command, it asks after each `call.interval`.
    private func handleProgress() -> Bool {
        if rules.isQuery { return mustStopQuery() }
        guard isGuarding else { return false }
        if isDraft, call.cancellation?.isCancelled == true { return stop(Draft.cancelled) }
        call.progressCalls += 1
        guard countsSteps else { return false }
        call.steps += call.interval
        return call.steps >= maximumSteps && stopForSteps()
    }

    private func stopForSteps() -> Bool {
        guard call.budget == nil else { return stop(CommandBudget.exceeded) }
        return stop(SQLError(.limit, "the command takes more than \(maximumSteps) steps: \(Self.limitAdvice)"))
    }

    private func mustStopQuery() -> Bool {
        guard let deadline = call.deadline else { return false }
        let now = ContinuousClock.now
        if now > deadline { return stop(SQLError(.limit, "the query takes more than \(limits.queryTime)")) }
        if call.cancellation?.isCancelled == true { return stop(SQLError(.limit, "the query was cancelled")) }
        let start = deadline - limits.queryTime
        if let slow = limits.slowQueries, !call.isSlowQuery, now >= start + slow.limit.time {
            call.isSlowQuery = true
            if let error = slow.admit(slot) { return stop(error) }
        }
        call.progressCalls += 1
        if let budget = call.budget, call.progressCalls * Self.queryInterval > budget.steps {
            return stop(CommandBudget.exceeded)
        }
        // Reading the memory takes a lock that all connections share.
        guard let memory = limits.memory, call.progressCalls % 20 == 1 else { return false }
        return sqlite3_memory_used() > memory / 2 && stop(Self.noMemory)
    }

    /// Records why the statement is refused. The first reason counts: what follows it may differ between members.
    @discardableResult
    private func stop(_ refusal: SQLError) -> Bool {
        call.findings.refusal = call.findings.refusal ?? refusal
        return true
    }

    static var noMemory: SQLError { SQLError(.limit, "SQLite's memory is used up: use smaller values") }

    static var noMemoryForCommand: StorageError {
        StorageError(.locked, "SQLite is out of memory: if this persists, raise its maximumMemory")
    }

    /// SQLite accepts some statements that it cannot read back, such as `CREATE TABLE main.if (a)`.
    private func lastErrorOfStep() -> any Error {
        let error = lastError()
        guard call.findings.changesSchema, let failure = error as? SQLiteFailure,
            failure.code & 0xff == SQLITE_CORRUPT, failure.description.hasPrefix("malformed database schema")
        else { return error }
        call.brokeSchema = true
        return SQLError(.invalid, "SQLite cannot store this statement; try quoting its names: \(failure)")
    }

    /// Returns the error for the call of SQLite that has just failed.
    private func lastError() -> any Error {
        let systemCode = errno
        let failure = SQLiteFailure(lastOf: handle)
        if let refusal = call.findings.refusal { return refusal }
        switch failure.code & 0xff {
        case SQLITE_CONSTRAINT: return SQLError(.constraint, failure.description)
        case SQLITE_AUTH: return SQLError(.notAllowed, failure.description)
        case SQLITE_TOOBIG: return SQLError(.limit, "a value or a row has more than \(limits.valueBytes) bytes")
        case SQLITE_NOMEM where rules.isQuery: return Self.noMemory
        case SQLITE_NOMEM: return Self.noMemoryForCommand
        // The same code means a full disk. These values show that no write has failed.
        case SQLITE_FULL where [0, ENOENT, EDOM, ERANGE].contains(systemCode):
            return SQLError(.limit, "a table with AUTOINCREMENT has used its largest row id, or FTS5 its segments")
        default: break
        }
        guard failure.isRefusal else { return failure }
        if let module = VirtualTables.modules.first(where: { failure.description == "no such module: \($0)" }) {
            // Other members may have it.
            return StorageError(.misuse, "this SQLite lacks the module \(module): use one that is built with it")
        }
        let reason = rules.reason(behind: failure.description, droppedModules: droppedModules)
        // SQLite quotes the name if only a column can stand there, or if it gives this advice itself.
        let isUnquoted = failure.description.hasPrefix("no such column") && !failure.description.contains("\"")
        let mayBeText = call.findings.changesSchema && isUnquoted
        let advice = mayBeText ? "; if that is a text, write it in single quotes" : ""
        return reason.map { SQLError(.notAllowed, $0) }
            ?? SQLError(.invalid, failure.description + advice, resultCode: failure.code & 0xff)
    }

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
        totals = Totals(
            frame: call.frame, limitFactor: call.limitFactor, steps: call.steps, writtenBytes: call.writtenBytes,
            indexBuilds: call.indexBuilds)
        return result ?? SQLResult(lastRowID: inputs.lastRowID)
    }

    func finishTransaction(_ totals: inout Totals) throws { try finish(&totals.frame) }

    /// Runs one query of a ``ReplicatedConnection``. A draft calls it within ``withRulesOfQueries(_:)``.
    func query(_ statement: SQLStatement, with inputs: SQLTransaction.Inputs) throws -> SQLResult {
        func run() throws -> SQLResult { try self.run([statement], in: .statement(Totals())).last ?? SQLResult() }
        // No member repeats a query, so any key serves.
        guard !isDraft else { return try with(inputs, key: .random(), run) }
        sqlite3_set_last_insert_rowid(handle, inputs.lastRowID)
        changesOfClient = inputs.changes
        defer {
            sqlite3_set_last_insert_rowid(handle, 0)
            changesOfClient = nil
        }
        return try run()
    }

    /// Runs the queries of a future command, and throws if they fail or exceed the steps of its budget.
    func runTrial(_ queries: [SQLStatement]) throws { _ = try run(queries, in: .budget(limits.budget)) }

    func withRulesOfQueries<Value>(_ body: () throws -> Value) rethrows -> Value {
        let former = rules
        rules = StatementRules(isQuery: true)
        defer { rules = former }
        return try body()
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
            if call.brokeSchema {
                if raw.isInTransaction { try raw.execute("ROLLBACK") }
                try raw.execute("SELECT count(*) FROM sqlite_master")
            }
            // Clears SQLite's last error, which has been judged here.
            try raw.run("SELECT 1")
            throw error
        }
    }
}

private func hooked(_ connection: UnsafeMutableRawPointer?) -> SQLConnection {
    Unmanaged<SQLConnection>.fromOpaque(connection.unsafelyUnwrapped).takeUnretainedValue()
}
#endif
