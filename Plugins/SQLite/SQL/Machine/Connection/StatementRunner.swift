#if SQLite
import GRDBSQLite
import RaftCore

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The runner of the compiled statements of one call after another. It has the call's frame and meters, and the hooks
/// with which SQLite reports steps and rows to them.
///
/// SQLite calls a hook in the middle of a statement, also of one that the framework runs. So no code here runs SQL
/// while it mutates `work` in place.
final class StatementRunner {
    /// The state of a call, other than its frame and meters.
    private struct Call {
        /// The cancellation of a draft; nil on other connections, whose commands must not depend on one.
        var cancellation: QueryCancellation?
        /// The value of `PRAGMA defer_foreign_keys` that the statements of this call have set.
        var defersForeignKeys = false
        /// The table that the running statement drops, if that must leave other tables unchanged.
        var protectedDrop: String?
        var wasInterrupted = false
        var brokeSchema = false
    }

    var frame = Frame()
    /// The growth of the database since a draft has begun; nil on other connections.
    var growth: PeakGrowth?
    /// The number of statements that have begun to run and may change a virtual table. A draft resets it.
    var virtualTableChanges = 0
    /// The destination of the rows while a query fills a cursor.
    var pager: RowPager?
    private(set) var work: CommandMeter
    private var output: ResultMeter
    private var call = Call()
    /// It lasts only for the call, because it decides how many steps a change of the schema counts.
    private var schemaSummary: Expansion.SchemaSummary?
    /// Whether `PRAGMA defer_foreign_keys` may be on. SQLite also turns it off by itself, when a batch ends.
    private var mayBeDeferring = false

    private let connection: RawConnection
    private let authorizer: Authorizer
    private let schema: SchemaCache
    private let errors: StatementErrors
    private let watch: QueryWatch
    private let writtenRows: WrittenRows

    /// Creates the runner of a compiler's statements. Their connection must not write after it is gone.
    init(for compiler: StatementCompiler, watch: QueryWatch, limits: SQLConnection.Limits) throws {
        connection = compiler.connection
        authorizer = compiler.authorizer
        schema = compiler.schema
        errors = compiler.errors
        self.watch = watch
        writtenRows = try WrittenRows()
        work = CommandMeter(limits, isDraft: false)
        output = ResultMeter(limits, rules: compiler.authorizer.rules)
        guard !isQuery else { return }
        sqlite3_update_hook(
            connection.handle,
            { runner, _, _, _, row in
                if row == .max { hooked(runner).authorizer.refuse(SQLError(.notAllowed, StatementRules.largestRowID)) }
            }, pointer)
        _ = writtenRows.install(
            connection.handle,
            { runner, _, action, _, table, _, _ in
                hooked(runner).countWrittenRow(of: table, isDeleted: action == SQLITE_DELETE)
            }, pointer)
    }

    /// Whether a statement of the last call has stored a schema that SQLite cannot read.
    var brokeSchema: Bool { call.brokeSchema }
    private var isQuery: Bool { authorizer.rules.isQuery }
    private var version: SQLVersion { authorizer.rules.version }
    private var buildsIndex: Bool { !authorizer.findings.builtIndexes.isEmpty }
    private var pointer: UnsafeMutableRawPointer { Unmanaged.passUnretained(self).toOpaque() }

    // MARK: Calls

    /// - Parameter cancellation: Stops the writes of a draft.
    func beginCall(work: CommandMeter, output: ResultMeter, cancellation: QueryCancellation?) {
        self.work = work
        self.output = output
        call = Call(cancellation: cancellation)
        frame = Frame()
        schemaSummary = nil
    }

    /// Runs `body` with the progress handler, which counts the steps of a command, or watches a query.
    func countingSteps<Value>(_ body: () throws -> Value) rethrows -> Value {
        sqlite3_progress_handler(
            connection.handle, Int32(isQuery ? QueryWatch.interval : work.interval),
            { hooked($0).handleProgress() ? 1 : 0 }, pointer)
        defer { sqlite3_progress_handler(connection.handle, 0, nil, nil) }
        return try body()
    }

    /// Sets `PRAGMA defer_foreign_keys`. As in SQLite, turning it off forgets the violations that it has deferred.
    ///
    /// SQLite keeps the flag until its transaction ends, and batches differ between members. So each command sets it
    /// at its start, in case an earlier one has failed, and turns it off at its end.
    func deferForeignKeys(_ isOn: Bool) throws {
        guard isOn || mayBeDeferring, !isQuery else { return }
        try connection.execute("PRAGMA defer_foreign_keys = \(isOn)")
        mayBeDeferring = isOn
    }

    /// Makes FTS5 store what it has in memory, so that its errors are judged as those of a statement.
    func flushVirtualTables() throws {
        guard !schema.virtualTables.isEmpty else { return }
        authorizer.findings = StatementRules.Findings()
        errno = 0
        guard sqlite3_exec(connection.handle, "SAVEPOINT raft_flush; RELEASE raft_flush", nil, nil, nil) == SQLITE_OK
        else { throw errors.last() }
    }

    // MARK: Statements

    /// Runs the statement that the authorizer's findings describe, and appends its result, if it has one.
    /// - Parameter positional: The values of positional parameters. It removes those that it uses.
    func run(
        _ prepared: PreparedStatement, _ positional: inout ArraySlice<SQLValue>, named: [String: SQLValue],
        into results: inout [SQLResult]
    ) throws {
        let found = authorizer.findings
        if let factor = found.limitFactor {
            work.usage.limitFactor = factor
            return
        }
        if case .deferForeignKeys(let isOn) = found.frame {
            call.defersForeignKeys = isOn
            return try deferForeignKeys(isOn)
        }
        if let statement = found.frame { return try frame.run(statement, on: isQuery ? nil : connection) }
        if prepared.changesVirtualTable {
            virtualTableChanges += 1
        }
        var result: SQLResult
        if found.changesSchema, !isQuery {
            result = try changeSchema(found, with: prepared) { try rows(of: prepared, &positional, named: named) }
        } else {
            try restoreChanges(for: prepared)
            let earlierChanges = sqlite3_total_changes64(connection.handle)
            result = try rows(of: prepared, &positional, named: named)
            if let pragma = found.emulatedPragma {
                result = try emulate(pragma)
            }
            if sqlite3_total_changes64(connection.handle) != earlierChanges {
                result.changes = Int(sqlite3_changes64(connection.handle))
            } else if sqlite3_stmt_readonly(prepared.handle) == 0 {
                // A write without rows also replaces the count with which the connection has begun the command.
                CommandInputs.current?.changes = 0
            }
        }
        if !isQuery {
            try growth?.measure(on: connection)
        }
        result.lastRowID = sqlite3_last_insert_rowid(connection.handle)
        // A result for each row of a dump would be too much.
        if frame.isOpen, result.columns.isEmpty, let last = results.last, last.columns.isEmpty {
            result.changes += last.changes
            results.removeLast()
        } else {
            try output.count(bytes: 16, memory: ResultMemory.result)
        }
        results.append(result)
    }

    private func restoreChanges(for prepared: PreparedStatement) throws {
        guard prepared.readsNestedChanges, !isQuery, version.hasExactCounters else { return }
        try CommandInputs.current?.restoreChanges(to: connection)
    }

    private func emulate(_ pragma: EmulatedPragma) throws -> SQLResult {
        var result = try pragma.result(in: frame, defersForeignKeys: call.defersForeignKeys, on: connection)
        let columns = result.columns.count
        try output.count(bytes: 32 * columns, memory: ResultMemory.row + ResultMemory.column * columns)
        result.declaredTypes = result.columns.map { _ in nil }
        return result
    }

    private func rows(
        of prepared: PreparedStatement, _ positional: inout ArraySlice<SQLValue>, named: [String: SQLValue]
    ) throws -> SQLResult {
        try authorizer.guarding {
            defer {
                prepared.reset()
                if call.wasInterrupted { finishInterrupt(with: prepared) }
            }
            guard try prepared.bind(&positional, named) else { throw errors.last() }
            // A step may compile the statement again.
            authorizer.findings.writes = 0
            work.beginStatement()
            var hasRow = try step(prepared)
            // The first step may compile the statement again, with other columns.
            try output.countColumns(of: prepared)
            var result = prepared.emptyResult
            if !isQuery, result.columns.contains(where: StatementRules.isRandom) {
                throw SQLError(.notAllowed, StatementRules.randomNames)
            }
            while hasRow {
                try addRow(of: prepared, to: &result)
                hasRow = try step(prepared)
            }
            try pager?.finishPage(of: &result)
            try refuse(isQuery ? watch.check() : work.finishStatement(steps: prepared.steps, buildsIndex: buildsIndex))
            return result
        }
    }

    /// Runs a statement up to its next row, and returns whether there is one.
    private func step(_ prepared: PreparedStatement) throws -> Bool {
        errno = 0
        let code = sqlite3_step(prepared.handle)
        guard code == SQLITE_ROW || code == SQLITE_DONE else { throw lastErrorOfStep() }
        if let refusal = authorizer.findings.refusal { throw refusal }
        return code == SQLITE_ROW
    }

    private func addRow(of prepared: PreparedStatement, to result: inout SQLResult) throws {
        let columns = result.columns.count
        let earlierTotal = output.total
        try output.count(bytes: 0, memory: ResultMemory.row)
        let refusesInvalidText = version.refusesInvalidText
        var row: [SQLValue] = []
        row.reserveCapacity(columns)
        for column in 0..<Int32(columns) {
            guard let (value, bytes) = try prepared.value(at: column, refusesInvalidText: refusesInvalidText) else {
                throw errors.last()
            }
            try output.count(bytes: 8 + bytes, memory: ResultMemory.bytes(of: value))
            row.append(value)
        }
        guard let pager else { return result.rows.append(row) }
        let memory = output.total - earlierTotal
        try pager.add(row, bytes: memory, to: &result)
        output.release(memory: memory)
    }

    /// Throws the first reason to refuse the statement, unless `reason` is nil.
    private func refuse(_ reason: SQLError?) throws(SQLError) {
        if let reason { throw authorizer.findings.refusal ?? reason }
    }

    /// SQLite accepts some statements that it cannot read back, such as `CREATE TABLE main.if (a)`.
    private func lastErrorOfStep() -> any Error {
        let error = errors.last()
        guard authorizer.findings.changesSchema, let failure = error as? SQLiteFailure,
            failure.code & 0xff == SQLITE_CORRUPT, failure.description.hasPrefix("malformed database schema")
        else { return error }
        call.brokeSchema = true
        return SQLError(.invalid, "SQLite cannot store this statement; try quoting its names: \(failure)")
    }

    // MARK: Changes of the schema

    private func changeSchema(
        _ found: StatementRules.Findings, with prepared: PreparedStatement, _ statement: () throws -> SQLResult
    ) throws -> SQLResult {
        // This comes first, so that a heavy command leaves the caches alone.
        if var budget = work.budget {
            guard try budget.admitsSchemaChange(found, under: version, on: connection) else {
                throw CommandBudget.exceeded
            }
            work.budget = budget
        }
        schema.willChange(under: version)
        // `ANALYZE` visits the tables in an order that depends on the history of the connection.
        if found.isAnalyze {
            try reloadStatistics()
        }
        try restoreChanges(for: prepared)
        let earlierChanges = sqlite3_total_changes64(connection.handle)
        let change = try SchemaChange(found, to: schema, on: connection)
        var result = try dropping(found.droppedTable, statement)
        let hasSetChanges =
            found.deletesFromDroppedTable > 1 || sqlite3_total_changes64(connection.handle) != earlierChanges
        if hasSetChanges, version.hasExactCounters {
            let changes = sqlite3_changes64(connection.handle)
            CommandInputs.current?.changes = changes
            result.implicitChanges = frame.isOfConnection ? changes : nil
        }
        work.usage.indexBuilds += found.builtIndexes.count
        try finish(change)
        guard var budget = work.budget else { return result }
        if version.budgetsSmallTables {
            budget.indexCounts = try schema.indexCounts()
        } else if let table = found.createdTable {
            try budget.indexCounts.addIndexes(of: table, on: connection)
        }
        work.budget = budget
        return result
    }

    /// Runs a statement under the frame's rules for `DROP TABLE`, if `table` is not nil.
    private func dropping(_ table: String?, _ statement: () throws -> SQLResult) throws -> SQLResult {
        guard let table else { return try statement() }
        try frame.willDrop(table, on: connection)
        call.protectedDrop = frame.protectsChildRows ? table : nil
        defer {
            call.protectedDrop = nil
            frame.didDrop()
        }
        do {
            return try statement()
        } catch let error as SQLError where error.code == .constraint && call.protectedDrop != nil {
            throw SQLError(.constraint, "\(error.message); \(StatementRules.rebuildAdvice)")
        }
    }

    private func finish(_ change: SchemaChange) throws {
        do {
            let steps = try change.finish(summary: &schemaSummary)
            if change.concernsStatistics {
                if version.hasExactCounters, let inputs = CommandInputs.current {
                    try inputs.hideChanges(on: connection) { try Statistics.prune(on: connection) }
                } else {
                    try Statistics.prune(on: connection)
                }
                try reloadStatistics()
            } else if version.reloadsAfterDrops, try change.leavesStaleObjects() {
                try reloadStatistics()
            }
            try refuse(work.count(steps: steps))
        } catch {
            schema.clear()
            throw error
        }
    }

    private func reloadStatistics() throws {
        // The reload reconnects the virtual tables.
        let findings = authorizer.findings
        try flushVirtualTables()
        authorizer.findings = findings
        try Statistics.reload(on: connection)
        let steps = try SchemaChange.stepsOfParsing(on: connection)
        work.usage.steps += steps
    }

    // MARK: Hooks

    /// Returns whether SQLite must abort the statement.
    private func handleProgress() -> Bool {
        let reason: SQLError?
        if isQuery {
            reason = watch.check()
        } else if !authorizer.isGuarding {
            reason = nil
        } else if call.cancellation?.isCancelled == true {
            reason = Draft.cancelled
        } else {
            reason = work.countInterval(buildsIndex: buildsIndex)
        }
        guard let reason else { return false }
        authorizer.refuse(reason)
        return true
    }

    private func countWrittenRow(of table: UnsafePointer<CChar>?, isDeleted: Bool) {
        guard authorizer.isGuarding else { return }
        // SQLite's own tables, such as sqlite_sequence, lose the rows about the dropped table.
        if let dropped = call.protectedDrop, let table, sqlite3_stricmp(table, dropped) != 0,
            sqlite3_strnicmp(table, "sqlite_", 7) != 0
        {
            authorizer.refuse(SQLError(.notAllowed, StatementRules.dropCascades))
        }
        let bytes = isDeleted ? 0 : writtenRows.bytes(on: connection.handle)
        guard let reason = work.countRow(of: table, bytes: bytes) else { return }
        authorizer.refuse(reason)
        call.wasInterrupted = true
        sqlite3_interrupt(connection.handle)
    }

    /// Lets an interrupt take effect that a statement has not noticed before its end.
    ///
    /// R-Tree keeps a statement open, and all later ones would fail until it ends. An interrupted write ends it,
    /// with the transaction.
    private func finishInterrupt(with prepared: PreparedStatement) {
        guard connection.statementHandles.contains(where: { sqlite3_stmt_busy($0) != 0 }) else { return }
        sqlite3_step(prepared.handle)
        prepared.reset()
    }
}

private func hooked(_ runner: UnsafeMutableRawPointer?) -> StatementRunner {
    Unmanaged<StatementRunner>.fromOpaque(runner.unsafelyUnwrapped).takeUnretainedValue()
}
#endif
