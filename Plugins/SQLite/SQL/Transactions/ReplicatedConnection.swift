#if SQLite
public import RaftCore

/// A connection to the replicated database, with the interactive transactions of SQLite.
///
/// ```swift
/// let connection = ReplicatedConnection(to: node)
/// try await connection.transaction {
///     let rows = try await $0.execute("SELECT balance FROM account WHERE id = 1").rows
///     try await $0.execute(SQLStatement("INSERT INTO history VALUES (?)", rows[0]))
/// }
/// ```
///
/// Outside a transaction, a statement is a query or a command, on any member. Transactions are strictly serializable.
/// One at a time can write, and only on the leader. After a conflict or an abort, every statement fails until
/// `ROLLBACK` or `COMMIT`, so that the rest of the transaction cannot commit alone.
///
/// Use a connection from one task at a time. Cancelling that task during a statement aborts the transaction, and a
/// cancelled task submits no write. A write or `COMMIT` that was already submitted fails with `outcomeUnknown`.
public actor ReplicatedConnection {
    /// The state of a connection between transactions. A new connection on any member can continue with it.
    public struct State: Hashable, Sendable {
        /// The value of `last_insert_rowid()`.
        public var lastRowID: Int64 = 0
        /// The value of `changes()`.
        public var changes: Int64 = 0
        /// The value of `PRAGMA foreign_keys`; nil if the client has not set it.
        ///
        /// Foreign keys are on then, but `DROP TABLE` is refused if it would delete or change the rows of a child.
        public var foreignKeys: Bool?
        /// The value of `PRAGMA defer_foreign_keys`, which lasts until a transaction or a single write completes.
        public var defersForeignKeys = false
        /// Whether the client has begun a transaction that no longer exists, such as one on a former leader.
        ///
        /// Every statement then fails until `ROLLBACK` or `COMMIT`, as after an abort. But `COMMIT` has an unknown
        /// outcome, because the connection that had the transaction may have committed it.
        public var hasLostTransaction = false

        /// Creates the state of a new connection.
        public init() {}
    }

    /// The meaning of a statement for the transaction of its connection.
    public struct Effect: Hashable, Sendable {
        private let name: String

        /// `BEGIN` or `SAVEPOINT`, which can begin a transaction. Only the leader can write in one.
        public static let begin = Effect(name: "begin")
        /// `COMMIT`, which closes the transaction even if it fails.
        public static let commit = Effect(name: "commit")
        /// `RELEASE`, which commits a transaction that its savepoint has begun.
        public static let release = Effect(name: "release")
        /// `ROLLBACK` of the whole transaction.
        public static let rollback = Effect(name: "rollback")
        /// A statement that may write, and that commits by itself outside a transaction.
        public static let write = Effect(name: "write")
        /// A statement that cannot change the database.
        public static let read = Effect(name: "read")
    }

    /// The state from which another connection can continue, unless this one has a transaction of its own.
    public private(set) var state: State
    private let node: any RaftNode<SQLiteMachine>
    private let reads: ReadGuarantee
    private var open: OpenTransaction?
    /// Whether `SAVEPOINT` has begun the open transaction, so that releasing the savepoint commits it.
    private var beganWithSavepoint = false
    private var isExecuting = false
    private var cursor: SQLCursor?

    /// Whether no transaction is open. One that was aborted counts as open until `ROLLBACK` or `COMMIT`.
    public var isAutocommit: Bool { open == nil && !state.hasLostTransaction }

    /// The executor on which the open transaction runs its statements; nil if there is none.
    ///
    /// Two switches of threads cost more than a small write. To avoid them, run a series of statements within
    /// `withTaskExecutorPreference`.
    public var transactionExecutor: (any TaskExecutor)? { open?.taskExecutor }

    /// Creates a connection. It holds no resources outside a transaction.
    /// - Parameters:
    ///   - node: The member that serves the connection.
    ///   - state: The state of an earlier connection to continue with.
    ///   - reads: The guarantee of queries outside transactions. Transactions stay strictly serializable.
    public init(to node: any RaftNode<SQLiteMachine>, state: State = State(), reads: ReadGuarantee = .linearizable) {
        self.reads = reads
        self.node = node
        self.state = state
    }

    deinit { open?.abort(Draft.cancelled) }

    /// Makes further queries put their rows into a cursor, so that their size has no limit in memory; nil stops that.
    public func setCursor(_ cursor: SQLCursor?) { self.cursor = cursor }

    /// Runs one statement of any kind, including `BEGIN`, `COMMIT`, `ROLLBACK` and savepoints.
    ///
    /// `BEGIN TRANSACTION READONLY` begins a transaction that rejects writes. A failed `COMMIT` ends the transaction.
    /// - Parameters:
    ///   - statement: Exactly one statement.
    ///   - role: The rights of the client. Writes and the write lock need `write`.
    /// - Throws: ``SQLError``. The statement has changed nothing, unless the code is `outcomeUnknown`.
    @discardableResult
    public func execute(_ statement: SQLStatement, as role: ClientRole = .operate) async throws(SQLError) -> SQLResult {
        try await exclusively {
            let kind = try StatementKind(statement.sql)
            if state.hasLostTransaction { return try await continueLostTransaction(with: kind) }
            var result = try await run(statement, of: kind, as: role)
            result.lastRowID = state.lastRowID
            return result
        }
    }

    /// Commits a transaction that is known in advance as one command, on any member and without the write lock.
    ///
    /// It cannot conflict, and shares its round trip with other writes.
    /// - Parameters:
    ///   - statements: One statement each, from `BEGIN` to `COMMIT`.
    ///   - role: The rights of the client.
    /// - Returns: A result for each statement. Nil if nothing has changed, and the caller must run them one by one: if
    ///   they only read, do more than read and write rows, fail, have a slow query, or exceed the limits of commands.
    /// - Throws: ``SQLError``. After the code `outcomeUnknown`, the transaction must not be run again.
    public func execute(transaction statements: [SQLStatement], as role: ClientRole = .operate) async throws(SQLError)
        -> [SQLResult]?
    {
        try await exclusively {
            let body = Array(statements.dropFirst().dropLast())
            // Few statements are queries, so this is the only pass that must find the verb of each.
            let queries = body.filter { !StatementOutline.changesRows($0.sql) }
            guard isAutocommit, Self.isWritingTransaction(statements),
                queries.allSatisfy({ ["select", "values"].contains(StatementOutline.verb(of: $0.sql)) }),
                role >= SQLiteMachine.traits(of: SQLBatch(body, time: 0)).role
            else { return nil }
            // In a command, every member would repeat a slow query, and halt at one that runs out of memory.
            if !queries.isEmpty {
                do { try await node.read(.stale) { try $0.connection.runTrial(queries) } } catch { return nil }
            }
            let before = state
            guard let results = try await proposeOrRestoreState(body) else { return nil }
            if let last = body.lastIndex(where: { StatementOutline.changesRows($0.sql) }), last < results.count {
                state.lastRowID = results[last].lastRowID
                state.changes = Int64(results[last].changes)
            }
            return [SQLResult(lastRowID: before.lastRowID)] + results + [SQLResult(lastRowID: state.lastRowID)]
        }
    }

    /// Commits a transaction of a script that only writes, such as a dump, as one command without results.
    ///
    /// The command is no larger than the text, and skips what a dump writes to SQLite's own tables.
    /// - Parameters:
    ///   - statements: The part of ``statements(in:atMost:)`` from `BEGIN` to `COMMIT`.
    ///   - role: The rights of the client.
    /// - Returns: False if nothing has changed, and the caller must run them one by one: if they do more than write, or
    ///   fail.
    /// - Throws: ``SQLError``. After the code `outcomeUnknown`, the transaction must not be run again.
    public func execute(script statements: [String], as role: ClientRole = .operate) async throws(SQLError) -> Bool {
        func isOfDump(_ sql: String, _ kind: StatementKind) -> Bool {
            kind == .write || StatementOutline.words(of: sql, atMost: 2) == ["pragma", "writable_schema"]
        }
        return try await exclusively {
            // The statements of the frame share one result, which has only the sum of their changes.
            let command = [SQLStatement(statements.joined()), "SELECT changes()"]
            guard isAutocommit, let kinds = try? statements.map({ try StatementKind($0) }),
                Self.isWritingTransaction(kinds: kinds),
                zip(statements.dropFirst().dropLast(), kinds.dropFirst()).allSatisfy(isOfDump),
                role >= SQLiteMachine.traits(of: SQLBatch(command, time: 0)).role,
                let last = try await proposeOrRestoreState(command)?.last
            else { return false }
            state.lastRowID = last.lastRowID
            if case .integer(let changes)? = last.rows.first?.first {
                state.changes = changes
            }
            return true
        }
    }

    /// Returns whether statements are a transaction from `BEGIN` to `COMMIT` that writes. They are not compiled.
    public static func isWritingTransaction(_ statements: [SQLStatement]) -> Bool {
        guard let kinds = try? statements.map({ try StatementKind($0.sql) }) else { return false }
        return isWritingTransaction(kinds: kinds)
    }

    private static func isWritingTransaction(kinds: [StatementKind]) -> Bool {
        [.begin(.deferred), .begin(.immediate)].contains(kinds.first) && kinds.last == .commit
            && kinds.contains(.write)
    }

    /// Returns the parameters and columns of a statement without running it. It sees the transaction's own tables.
    public func describe(_ sql: String) async throws(SQLError) -> SQLDescription {
        try await exclusively {
            let kind = try StatementKind(sql)
            if let open { return try await open.describe(sql) }
            // Drivers describe a write before they run it, which must not fail for a stale schema.
            return try await node.read(kind == .write && reads != .lease ? .linearizable : reads) {
                try $0.describe(sql)
            }
        }
    }

    /// Runs `body` between `BEGIN IMMEDIATE` and `COMMIT`, and rolls back if it throws. Works only on the leader.
    nonisolated(nonsending) public func transaction<Value>(
        _ body: (ReplicatedConnection) async throws -> Value
    ) async throws -> Value {
        try await execute("BEGIN IMMEDIATE")
        do {
            let value = try await body(self)
            try await execute("COMMIT")
            return value
        } catch {
            await close()
            throw error
        }
    }

    /// Rolls back the open transaction, if there is one.
    public func close() async {
        if state.hasLostTransaction {
            state.hasLostTransaction = false
            state.defersForeignKeys = false
        }
        await takeTransaction()?.end(because: SQLError(aborted: "its connection was closed"))
    }

    /// Splits a script into its statements, and returns the first `limit` of them. Empty ones are left out.
    public static func statements(in script: String, atMost limit: Int = .max) -> [String] {
        StatementOutline.statements(in: script, atMost: limit)
    }

    /// Returns the effect of one statement, as far as its first words show it. It is not compiled.
    public static func effect(of sql: String) -> Effect {
        switch StatementOutline.firstWord(of: sql) {
        case "begin", "savepoint": .begin
        case "commit", "end": .commit
        case "release": .release
        case "rollback": (try? StatementKind(sql)) == .rollback ? .rollback : .read
        case "select", "values", "explain", nil: .read
        default: .write
        }
    }

    private func takeTransaction() -> OpenTransaction? {
        if open != nil {
            state.defersForeignKeys = false
        }
        return open.take()
    }

    private func exclusively<Value>(_ body: () async throws -> Value) async throws(SQLError) -> Value {
        guard !isExecuting else { throw SQLError(busy: "the connection is running another statement") }
        isExecuting = true
        defer { isExecuting = false }
        // Proposals report their own errors, so nothing has changed after any other one.
        do {
            return try await body()
        } catch let error as StorageError where error.code == .corrupt {
            throw SQLError(.corrupt, "the state of this node is corrupt, so ask another node: \(error)")
        } catch {
            throw error as? SQLError ?? SQLError(busy: "\(error)")
        }
    }

    // MARK: Statements

    private func run(_ statement: SQLStatement, of kind: StatementKind, as role: ClientRole) async throws -> SQLResult {
        switch kind {
        case .other:
            do { return try await query(statement) } catch let error as SQLError where error.code == .notReadOnly {
                return try await write(statement, as: role)
            }
        case .write: return try await write(statement, as: role)
        case .foreignKeys(nil):
            try await open?.touch()
            return SQLResult(flag: "foreign_keys", isOn: state.foreignKeys != false)
        case .foreignKeys(let areOn):
            // As in SQLite, it does nothing within a transaction.
            if let open { try await open.touch() } else { state.foreignKeys = areOn }
        case .deferForeignKeys(nil):
            try await open?.touch()
            return SQLResult(flag: "defer_foreign_keys", isOn: state.defersForeignKeys)
        case .deferForeignKeys(let isOn?):
            try await open?.touch()
            // Turning it off forgets the deferred violations, which every member must do at this point.
            if state.defersForeignKeys, !isOn, let open, await open.hasWrites {
                _ = try await open.write(statement, after: state)
            }
            state.defersForeignKeys = isOn
        case .begin(let mode):
            try await open?.touch()
            guard open == nil else { throw SQLError(.invalid, "cannot start a transaction within a transaction") }
            if mode == .immediate { try require(.write, has: role) }
            open = try await OpenTransaction.begin(mode, as: role, on: node, foreignKeys: state.foreignKeys)
            beganWithSavepoint = false
        case .commit:
            guard let transaction = takeTransaction() else { throw Self.noTransaction(to: "commit") }
            try await transaction.commit()
        case .rollback:
            guard let transaction = takeTransaction() else { throw Self.noTransaction(to: "rollback") }
            await transaction.end()
        case .savepoint(let name):
            if open == nil {
                open = try await OpenTransaction.begin(.deferred, as: role, on: node, foreignKeys: state.foreignKeys)
                beganWithSavepoint = true
            }
            try await open?.addSavepoint(name)
        case .rollbackTo(let name):
            guard let open else { throw SQLError(.invalid, "no such savepoint: \(name)") }
            try await open.rollback(to: name)
        case .release(let name):
            guard let open else { throw SQLError(.invalid, "no such savepoint: \(name)") }
            if try await open.releaseSavepoint(name), beganWithSavepoint {
                return try await run(statement, of: .commit, as: role)
            }
        }
        return SQLResult()
    }

    private func continueLostTransaction(with kind: StatementKind) async throws(SQLError) -> SQLResult {
        if kind == .commit || kind == .rollback {
            await close()
        }
        let reason = "its leader has changed, or its stream has expired"
        guard kind != .commit else {
            throw SQLError(
                .outcomeUnknown, "the transaction may or may not have committed: \(reason); check before you retry")
        }
        guard kind == .rollback else { throw SQLError(aborted: reason) }
        return SQLResult(lastRowID: state.lastRowID)
    }

    private func query(_ statement: SQLStatement) async throws -> SQLResult {
        if let open { return try await open.query(statement, after: state, into: cursor) }
        let inputs = SQLTransaction.Inputs(state)
        let (result, resetsDeferral) = try await node.read(reads) { [cursor] reader in
            let result = try reader.machine.cursors.fill(cursor, on: reader.connection) {
                try reader.query(statement, with: inputs)
            }
            // In SQLite, the query would have been a transaction of its own, whose end turns the pragma off.
            return (result, inputs.defersForeignKeys && reader.connection.beginsTransaction(statement.sql))
        }
        if resetsDeferral { state.defersForeignKeys = false }
        return result
    }

    private func write(_ statement: SQLStatement, as role: ClientRole) async throws -> SQLResult {
        if role < .operate { try require(SQLiteMachine.traits(of: SQLBatch([statement], time: 0)).role, has: role) }
        let countsRows = StatementOutline.changesRows(statement.sql)
        do {
            var result = try await writeOrRollBack(statement)
            state.lastRowID = result.lastRowID
            state.changes = countsRows ? Int64(result.changes) : result.implicitChanges.take() ?? state.changes
            return result
        } catch let error as SQLError where error.code == .constraint && countsRows {
            state.changes = 0
            throw error
        }
    }

    private func writeOrRollBack(_ statement: SQLStatement) async throws -> SQLResult {
        guard let open else { return try await propose([statement]).last ?? SQLResult(lastRowID: state.lastRowID) }
        do {
            return try await open.write(statement, after: state)
        } catch let error as Draft.RolledBack {
            await close()
            throw error.cause
        }
    }

    /// Proposes a whole transaction. Returns nil if it has failed and changed nothing.
    private func proposeOrRestoreState(_ statements: [SQLStatement]) async throws(SQLError) -> [SQLResult]? {
        let before = state
        do { return try await propose(statements) } catch {
            guard error.code != .outcomeUnknown else { throw error }
            state = before
            return nil
        }
    }

    private func propose(_ statements: [SQLStatement]) async throws(SQLError) -> [SQLResult] {
        var command = SQLBatch(statements)
        command.connection = state
        state.defersForeignKeys = false
        // On small disks, admission accepts only a few commands at a time (rule D15). Retry for about two seconds.
        var backoff = Duration.milliseconds(1)
        while true {
            // A trial, or the read that has found the statement to be a write, may have taken long.
            guard !Task.isCancelled else { throw Draft.cancelled }
            do { return try await node.propose(command) } catch {
                guard error.code == .overloaded, error.outcome == .rejected, backoff < .seconds(2),
                    (try? await Task.sleep(for: backoff)) != nil
                else { throw SQLError(ofWrite: error) }
                backoff *= 2
            }
        }
    }

    private func require(_ needed: ClientRole, has role: ClientRole) throws(SQLError) {
        guard role < needed else { return }
        throw SQLError(.notAllowed, "the statement needs the role \(needed), but the client has the role \(role)")
    }

    private static func noTransaction(to verb: String) -> SQLError {
        SQLError(.invalid, "cannot \(verb) - no transaction is active")
    }
}

extension SQLError {
    /// Creates the error for a proposal that has failed.
    init(ofWrite error: RaftError) {
        if let refusal = error.refusal(as: SQLError.self) {
            self = refusal
            statement = nil
        } else if error.outcome == .unknown || error.code == .outputLost {
            // Every other code promises that nothing has changed, so a client would repeat an applied write.
            self.init(.outcomeUnknown, "the write may or may not be applied: \(error)")
        } else if error.code == .diskFull {
            self.init(.full, "database or disk is full: \(error)")
        } else if error.code == .unconfirmed {
            // A write reads only in the trial of a heavy command, so that has met corruption (rule C18).
            self.init(.corrupt, error.message)
        } else if error.code == .tooLarge {
            self.init(.limit, error.message)
        } else if error.outcome == .committed, error.refusal(as: SwitchingLibrary.self) == nil {
            self.init(.invalid, error.message)
        } else {
            self.init(busy: error.message)
        }
    }
}
#endif
