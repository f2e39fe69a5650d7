#if SQLite
import GRDBSQLite

/// The compiler of clients' statements, with the checks of their text and their program.
struct StatementCompiler {
    let connection: RawConnection
    let authorizer: Authorizer
    let schema: SchemaCache
    let errors: StatementErrors

    private var rules: StatementRules { authorizer.rules }
    private var checksHiddenColumns: Bool { !rules.isQuery && schema.virtualTables.hasFullText }

    /// Forgets the findings of the last statement. Call it before each one, also one that is cached.
    func beginStatement() throws {
        authorizer.findings = StatementRules.Findings()
        try schema.loadVirtualTables()
        // The check clears SQLite's count of changes, but a member that has cached the statement skips it.
        if checksHiddenColumns {
            try CommandInputs.current?.takeChanges(from: connection)
        }
    }

    /// Compiles the first statement of `text`, and moves `text` behind it. Returns nil if there is none.
    func prepare(_ text: inout UnsafePointer<CChar>, _ outline: StatementOutline) throws
        -> PreparedStatement?
    {
        if rules.isQuery, StatementRules.writes(outline) {
            throw SQLError(.notReadOnly, StatementRules.queryWrites)
        }
        try schema.expansion.check(outline, on: connection)
        authorizer.findings.isPragma = outline.begins(with: "pragma")
        // The authorizer sees only the tables that are analysed, and there may be none.
        authorizer.findings.isAnalyze = outline.begins(with: "analyze")
        authorizer.findings.changesSchema = authorizer.findings.isAnalyze
        try checkNames(of: outline, in: text)
        if let reason = rules.obstacle(toJoinsOf: outline) { throw SQLError(.notAllowed, reason) }
        if outline.begins(with: "create", "virtual") { try VirtualTables.checkTokenizer(in: outline, text) }
        guard let (prepared, tail) = try compile(text) else { return nil }
        guard tail - text <= outline.length else { throw SQLError(.invalid, "a semicolon is in the wrong place") }
        defer { text = tail }
        prepared.readsNestedChanges = authorizer.findings.callsChanges && authorizer.findings.writes > 1
        prepared.changesVirtualTable = authorizer.findings.changesVirtualTable
        let explains = sqlite3_stmt_isexplain(prepared.handle)
        if explains == 1 || explains == 2 && !rules.isQuery { throw SQLError(.notAllowed, StatementRules.explain) }
        // The authorizer has decided about a pragma. SQLite thinks that some write although they only read.
        if rules.isQuery, explains == 0, !authorizer.findings.isPragma,
            sqlite3_stmt_readonly(prepared.handle) == 0 || authorizer.findings.changesSchema
        {
            throw SQLError(.notReadOnly, StatementRules.queryWrites)
        }
        if checksHiddenColumns, !authorizer.findings.isPragma, let start = outline.names.first?.range.lowerBound {
            let sql = UnsafeRawBufferPointer(start: text, count: tail - text).dropFirst(start)
            try schema.virtualTables.checkHiddenColumns(
                in: String(decoding: sql, as: UTF8.self), isNamed: authorizer.findings.namesTableColumn, on: connection)
        }
        // A cached statement would take some steps before it notices that the schema has changed.
        if authorizer.findings.changesSchema {
            schema.statements = StatementCache()
        }
        return prepared
    }

    /// Compiles the first statement of `sql` without running it. Even a read-only connection describes a write.
    func describe(_ sql: String, within results: inout ResultMeter) throws -> SQLDescription {
        try beginStatement()
        return try sql.withCString { text in
            try StatementOutline.checkIsNoShellCommand(text, in: text)
            let outline = StatementOutline(text, isOneStatement: true)
            let control = ["begin", "commit", "end", "rollback", "savepoint", "release"]
            if control.contains(where: { outline.begins(with: $0) }) { return SQLDescription() }
            try schema.expansion.check(outline, on: connection)
            authorizer.findings.isPragma = outline.begins(with: "pragma")
            do {
                guard let (prepared, _) = try compile(text) else { return SQLDescription() }
                try results.countColumns(of: prepared)
                return prepared.description
            } catch let error as SQLError where error.code == .notReadOnly {
                var description = SQLDescription()
                description.isReadOnly = false
                return description
            }
        }
    }

    /// Returns whether SQLite begins a transaction for a valid query. `SELECT 1` needs none.
    func beginsTransaction(_ sql: String) throws -> Bool {
        let outline = sql.withCString { StatementOutline($0, isOneStatement: true) }
        guard let start = outline.names.first?.range.lowerBound else { return false }
        let explanation = "EXPLAIN " + String(decoding: sql.utf8.dropFirst(start), as: UTF8.self)
        authorizer.findings = StatementRules.Findings()
        authorizer.findings.isPragma = outline.begins(with: "pragma")
        guard let program = try explanation.withCString({ try compile($0)?.0 }) else { return false }
        while sqlite3_step(program.handle) == SQLITE_ROW {
            if try program.value(at: 1, refusesInvalidText: false)?.0 == "Transaction" { return true }
        }
        return false
    }

    private func compile(_ text: UnsafePointer<CChar>) throws -> (PreparedStatement, tail: UnsafePointer<CChar>)? {
        var compiled: OpaquePointer?
        var tail: UnsafePointer<CChar>?
        let code = authorizer.guarding { sqlite3_prepare_v2(connection.handle, text, -1, &compiled, &tail) }
        guard code == SQLITE_OK else { throw errors.last() }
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
        let findings = authorizer.findings
        do {
            _ = try compile(trial)
        } catch let error as SQLError where error.message.hasPrefix(#"near "x''""#) {
            throw SQLError(.notAllowed, reason)
        }
        authorizer.findings = findings
    }
}
#endif
