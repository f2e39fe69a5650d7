#if SQLite
import RaftCore
import RaftSQLite

/// A stream of Hrana: a connection to the database, and the SQL that its client has stored.
///
/// It has one owner at a time: the ``StreamTable``, or the request that has presented its baton.
struct Stream {
    private enum Outcome { case succeeded, failed, skipped }

    /// The memory of a stored text beside its bytes.
    private static let overheadOfText = 64

    let connection: ReplicatedConnection
    private(set) var isClosed = false
    private var stored: [Int32: String] = [:]
    private let storedMemory: MemoryBudget.Share
    private let storedLimit: Int
    /// The role of the last request, which is the highest so far.
    private var role = ClientRole.read
    /// The bytes of stored SQL that the current request may still use.
    private var expandableBytes = 0
    /// The bytes of stored SQL that the current request may still search for whole transactions.
    private var searchableBytes = 0
    /// The error with which the current request has failed to begin a transaction, or has rolled one back.
    ///
    /// The client sent the writes that follow before it knew that, so they must not commit alone.
    private var interruption: HranaError?
    /// The error of all statements, if this stream only stands in for one that is missing or out of reach.
    var outage: HranaError?
    /// The outcome of the current request's statements that need the role `operate`; nil if none has run.
    private(set) var audited: AuditedOutcome?

    init(_ connection: ReplicatedConnection, storingUpTo limit: Int, in budget: MemoryBudget) {
        self.connection = connection
        storedMemory = MemoryBudget.Share(of: budget)
        storedLimit = limit
    }

    var hasStoredSQL: Bool { !stored.isEmpty }

    /// Begins a request. A lower role must not continue a stream: it could commit writes that it may not make.
    mutating func beginRequest(as role: ClientRole, expandingUpTo bytes: Int) throws(HranaError) {
        guard role >= self.role else {
            throw HranaError(.forbidden, "the stream belongs to the role \(self.role), not \(role): open a new one")
        }
        self.role = role
        expandableBytes = bytes
        searchableBytes = bytes
        audited = nil
        interruption = nil
    }

    /// Runs an operation, and writes its result or its error.
    mutating func run(_ operation: Request.Operation, into output: inout ResponseWriter) async {
        do throws(HranaError) {
            guard !isClosed else { throw HranaError(.streamClosed, "an earlier request has closed the stream") }
            switch operation {
            case .execute(let statement): try output.write(await execute(statement))
            case .batch(let steps):
                await withTaskExecutorPreference(connection.transactionExecutor) { await run(steps, into: &output) }
            case .sequence(let text):
                try await run(script: try await statements(in: text))
                output.writeDone("sequence")
            case .describe(let text):
                let sql = try sql(of: text)
                try output.write(await describe(sql))
            case .storeSQL(let id, let sql):
                if let outage { throw outage }
                try store(sql, as: id)
                output.writeDone("store_sql")
            case .closeSQL(let id):
                if let sql = stored.removeValue(forKey: id) { storedMemory.add(-sql.utf8.count - Self.overheadOfText) }
                output.writeDone("close_sql")
            case .getAutocommit: output.write(isAutocommit: await connection.isAutocommit)
            case .close:
                await close()
                output.writeDone("close")
            }
        } catch {
            output.write(error)
        }
    }

    /// Rolls back the open transaction, if there is one.
    mutating func close() async {
        isClosed = true
        await connection.close()
    }

    // MARK: Statements

    private mutating func execute(_ statement: Request.Statement) async throws(HranaError) -> SQLResult {
        let sql = try await sqlToRun(statement.text)
        var result = try await execute(SQLStatement(sql, statement.parameters, named: statement.named))
        if !statement.wantsRows {
            result.rows = []
            result.pages = 0..<0
        }
        return result
    }

    private mutating func execute(_ statement: SQLStatement) async throws(HranaError) -> SQLResult {
        try checkCancellation()
        let effect = ReplicatedConnection.effect(of: statement.sql)
        let wasInTransaction = await !connection.isAutocommit
        if let outage, effect != .rollback || !wasInTransaction {
            if effect == .commit {
                await connection.close()
            }
            throw outage
        }
        if effect == .commit || effect == .rollback {
            interruption = nil
        }
        if let interruption, effect != .read { throw interruption }
        do {
            let result = try await connection.execute(statement, as: role)
            if effect == .write { audit([statement], as: .done) }
            return result
        } catch {
            if effect == .write { audit([statement], as: AuditedOutcome(of: error)) }
            if effect == .begin || effect == .write && wasInTransaction, await connection.isAutocommit {
                interruption = HranaError(error)
            }
            throw HranaError(error)
        }
    }

    /// Keeps the outcome of writes for the audit log, if they need the role `operate`. A denial has its own record.
    private mutating func audit(_ statements: [SQLStatement], as outcome: AuditedOutcome) {
        guard role == .operate, statements.needOperator else { return }
        if outcome.rawValue >= audited?.rawValue ?? 0 { audited = outcome }
    }

    private func describe(_ sql: String) async throws(HranaError) -> SQLDescription {
        try checkCancellation()
        if let outage { throw outage }
        do { return try await connection.describe(sql) } catch { throw HranaError(error) }
    }

    /// Stops a request without a client or rights. Above all, its `COMMIT` must not follow a cancelled statement.
    private func checkCancellation() throws(HranaError) {
        if Task.isCancelled { throw HranaError(.interrupted, "the request was cancelled") }
    }

    // MARK: Scripts

    private mutating func statements(in script: Request.Text) async throws(HranaError) -> [String] {
        try checkCancellation()
        let limit = Request.maximumOperations
        let statements = ReplicatedConnection.statements(in: try await sqlToRun(script), atMost: limit + 1)
        guard statements.count <= limit else {
            throw HranaError(.tooBig, "the script has more than \(limit) statements: split it")
        }
        return statements
    }

    /// Runs statements until the first one fails. A transaction among them that only writes is one command.
    private mutating func run(script: [String]) async throws(HranaError) {
        var rest = script[...]
        while let first = rest.first {
            var part = rest.prefix(1)
            if await !connection.isAutocommit || ReplicatedConnection.effect(of: first) == .begin {
                let end = rest.firstIndex { ReplicatedConnection.effect(of: $0) == .commit }
                part = end.map { rest[...$0] } ?? rest
            }
            rest = rest.dropFirst(part.count)
            if part.count > 1, await mayBeginWriting, try await commit(script: Array(part)) { continue }
            _ = try await execute(SQLStatement(first))
            try await run(oneByOne: part.dropFirst())
        }
    }

    /// Runs statements until one fails. Within a transaction, that takes no switch of threads for each.
    private mutating func run(oneByOne script: ArraySlice<String>) async throws(HranaError) {
        guard !script.isEmpty else { return }
        try await withTaskExecutorPreference(connection.transactionExecutor) { () async throws(HranaError) in
            for sql in script {
                _ = try await execute(SQLStatement(sql))
            }
        }
    }

    /// - Returns: False if nothing has changed, and the statements must run one by one.
    private mutating func commit(script: [String]) async throws(HranaError) -> Bool {
        let statements = [SQLStatement(script.joined())]
        do {
            guard try await connection.execute(script: script, as: role) else { return false }
        } catch {
            audit(statements, as: AuditedOutcome(of: error))
            interruption = HranaError(error)
            throw HranaError(error)
        }
        audit(statements, as: .done)
        return true
    }

    // MARK: Batches

    private mutating func run(_ steps: [Request.Step], into output: inout ResponseWriter) async {
        var outcomes: [Outcome] = []
        var searched = 0
        output.beginBatch()
        for (index, var step) in steps.enumerated() where index == outcomes.count {
            if let condition = step.condition,
                !Self.holds(condition, after: outcomes, isAutocommit: await connection.isAutocommit)
            {
                output.writeSkippedStep()
                outcomes.append(.skipped)
                continue
            }
            if index >= searched, await mayBeginWriting {
                let statements = transaction(atStartOf: steps[index...])
                searched = index + statements.count
                if ReplicatedConnection.isWritingTransaction(statements) {
                    let isDone = await commit(statements, of: steps[index..<searched], after: &outcomes, into: &output)
                    if isDone { continue }
                    // It does not wait for its client, so taking the lock at once costs little and avoids conflicts.
                    step.statement.text = .sql("BEGIN IMMEDIATE")
                }
            }
            do {
                try output.write(await execute(step.statement), ofStep: index)
                outcomes.append(.succeeded)
            } catch {
                output.write(error, ofStep: index)
                outcomes.append(.failed)
            }
        }
        output.endBatch()
    }

    private static func holds(_ condition: Request.Condition, after outcomes: [Outcome], isAutocommit: Bool) -> Bool {
        func holds(_ condition: Request.Condition) -> Bool {
            switch condition {
            case .succeeded(let step): outcomes.indices.contains(step) && outcomes[step] == .succeeded
            case .failed(let step): outcomes.indices.contains(step) && outcomes[step] == .failed
            case .not(let operand): !holds(operand)
            case .all(let operands): operands.allSatisfy(holds)
            case .any(let operands): operands.contains(where: holds)
            case .isAutocommit: isAutocommit
            }
        }
        return holds(condition)
    }

    // MARK: Whole transactions

    private var mayBeginWriting: Bool {
        get async {
            await connection.isAutocommit && role >= .write && outage == nil && interruption == nil && !Task.isCancelled
        }
    }

    /// Returns the statements up to the next `COMMIT`, as far as they are known; none unless the first may be `BEGIN`.
    private mutating func transaction(atStartOf steps: ArraySlice<Request.Step>) -> [SQLStatement] {
        var statements: [SQLStatement] = []
        for step in steps {
            let sql: String
            switch step.statement.text {
            case .sql(let text): sql = text
            case .stored(let id):
                guard let text = stored[id], text.utf8.count <= searchableBytes else { return statements }
                searchableBytes -= text.utf8.count
                sql = text
            }
            let effect = ReplicatedConnection.effect(of: sql)
            guard effect == .begin || !statements.isEmpty else { break }
            statements.append(SQLStatement(sql, step.statement.parameters, named: step.statement.named))
            if effect == .commit { break }
        }
        return statements
    }

    /// Runs the steps of a transaction as one command, if each runs exactly when the one before has succeeded.
    /// - Returns: False if nothing has changed, and the steps must run one by one.
    private mutating func commit(
        _ statements: [SQLStatement], of steps: ArraySlice<Request.Step>, after outcomes: inout [Outcome],
        into output: inout ResponseWriter
    ) async -> Bool {
        guard steps.indices.dropFirst().allSatisfy({ steps[$0].condition?.isSuccess(of: $0 - 1) == true }) else {
            return false
        }
        let results: [SQLResult]?
        do {
            results = try await connection.execute(transaction: statements, as: role)
        } catch {
            audit(statements, as: AuditedOutcome(of: error))
            // No step has a result, so the first one gets the error. Their conditions then skip the others.
            interruption = HranaError(error)
            output.write(HranaError(error), ofStep: steps.startIndex)
            outcomes.append(.failed)
            return true
        }
        guard let results else { return false }
        audit(statements, as: .done)
        for (index, var result) in zip(steps.indices, results) {
            if !steps[index].statement.wantsRows {
                result.rows = []
            }
            do {
                try output.write(result, ofStep: index)
            } catch {
                // After any other code, a client would repeat the transaction.
                let reason = "the transaction has committed, but this result is lost: \(error.message)"
                output.write(HranaError(.outcomeUnknown, reason), ofStep: index)
            }
            outcomes.append(.succeeded)
        }
        return true
    }

    // MARK: Stored SQL

    /// Returns a text that the client wants to run. If it is missing, it may have been the `BEGIN` of later writes.
    private mutating func sqlToRun(_ text: Request.Text) async throws(HranaError) -> String {
        do {
            return try sql(of: text)
        } catch {
            if await connection.isAutocommit {
                interruption = error
            }
            throw error
        }
    }

    private mutating func sql(of text: Request.Text) throws(HranaError) -> String {
        switch text {
        case .sql(let sql): return sql
        case .stored(let id):
            guard let sql = stored[id] else { throw outage ?? HranaError(.invalidSQLID, "no SQL is stored as \(id)") }
            guard sql.utf8.count <= expandableBytes else {
                throw HranaError(.tooBig, "the request uses too much stored SQL: split it")
            }
            expandableBytes -= sql.utf8.count
            return sql
        }
    }

    private mutating func store(_ sql: String, as id: Int32) throws(HranaError) {
        guard stored[id] == nil else { throw HranaError(.invalidSQLID, "\(id) is in use: send close_sql first") }
        let bytes = sql.utf8.count + Self.overheadOfText
        guard storedMemory.bytes + bytes <= storedLimit else {
            throw HranaError(.tooBig, "a stream may store \(storedLimit) bytes of SQL: send close_sql first")
        }
        guard storedMemory.reserve(bytes) else { throw HranaError(busy: "the gateway is out of memory for stored SQL") }
        stored[id] = sql
    }
}
#endif
