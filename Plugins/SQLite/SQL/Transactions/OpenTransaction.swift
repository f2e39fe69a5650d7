#if SQLite
import Dispatch
import RaftCore
import Synchronization

/// One interactive transaction, from `BEGIN` to `COMMIT` or `ROLLBACK`.
///
/// It reads from a snapshot until its first write. Then it takes the write lock, and continues in the ``Draft``.
/// SQLite blocks, so it runs on a queue of its own.
actor OpenTransaction {
    private enum Phase {
        /// No statement has run yet, or the transaction waits for the write lock.
        case new
        case reading(Snapshot)
        case writing(WriteLock<SQLiteMachine>)
        /// Everything is released.
        case ended
    }

    /// A pinned commit, and the reads that must give the same results when the transaction begins to write.
    private final class Snapshot {
        let loan: ReadConnections<SQLConnection>.Loan
        let base: Int64
        /// Nil if they are too large to keep. Any later command is a conflict then.
        var reads: [(statement: SQLStatement, inputs: SQLTransaction.Inputs, digest: ResultDigest?)]? = []
        var bytes = 0

        init(loan: ReadConnections<SQLConnection>.Loan, base: Int64) {
            self.loan = loan
            self.base = base
        }
    }

    private static let maximumReadBytes = 1 << 20
    private static let maximumSavepoints = 1000

    private let node: any RaftNode<SQLiteMachine>
    private let machine: SQLiteMachine
    private let isReadOnly: Bool
    /// The quota that counts this transaction while it needs a slot.
    private let quota: OpenTransactions.Quota
    private let executor = QueueExecutor()
    private let cancellation = QueryCancellation()
    /// The first reason for which the transaction was aborted. Every later statement fails with it.
    private let failure = Mutex<SQLError?>(nil)
    private var phase = Phase.new
    private var writes: Draft.Writes
    /// The time at which the last statement returned; nil during one.
    private var idleSince: ContinuousClock.Instant? = .now
    private var timer: Task<Void, Never>?

    nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }
    /// An executor on the same queue, whose tasks call this actor without a switch of threads.
    nonisolated var taskExecutor: any TaskExecutor { QueueTaskExecutor(queue: executor.queue) }

    private init(
        on node: any RaftNode<SQLiteMachine>, _ machine: SQLiteMachine, isReadOnly: Bool, quota: OpenTransactions.Quota,
        foreignKeys: Bool?
    ) {
        self.node = node
        self.machine = machine
        self.isReadOnly = isReadOnly
        self.quota = quota
        writes = Draft.Writes(foreignKeys: foreignKeys)
    }

    static func begin(
        _ mode: StatementKind.Mode, as role: ClientRole, on node: any RaftNode<SQLiteMachine>, foreignKeys: Bool?
    ) async throws -> OpenTransaction {
        // The closures of reads in this file are `throws`, so that corruption stays a `StorageError` for the client.
        let machine = try await node.read(.stale) { reader throws in reader.machine }
        let quota: OpenTransactions.Quota = mode == .readOnly || role < .write ? .readOnly : .readWrite
        let transaction = OpenTransaction(
            on: node, machine, isReadOnly: mode == .readOnly, quota: quota, foreignKeys: foreignKeys)
        machine.transactions.add(transaction)
        do { try await transaction.start(takingLock: mode == .immediate) } catch {
            await transaction.end()
            throw error
        }
        return transaction
    }

    private func start(takingLock: Bool) async throws {
        // Readers count from their start, so that they cannot fill a gateway's table of streams either.
        if quota == .readOnly {
            try machine.transactions.takeSlot(for: self, in: quota, machine.options)
        }
        timer = Task { await expireWhenIdle() }
        if takingLock { _ = try await perform { try await acquireLock() } }
    }

    // MARK: Statements

    /// Whether a commit would propose anything.
    var hasWrites: Bool { !writes.statements.isEmpty }

    /// Runs a statement under the rules of queries.
    func query(_ statement: SQLStatement, after state: ReplicatedConnection.State, into cursor: SQLCursor?) async throws
        -> SQLResult
    {
        let inputs = SQLTransaction.Inputs(state)
        return try await read { connection in
            func run() throws -> SQLResult {
                try machine.cursors.fill(cursor, on: connection) { try connection.query(statement, with: inputs) }
            }
            guard case .reading(let snapshot) = phase, !isReadOnly else { return try run() }
            do {
                let result = try run()
                // The validation repeats the query without a cursor, so it cannot check more than one reply.
                let whole = if let cursor { try cursor.whole(result) } else { Optional(result) }
                if let whole {
                    record(statement, with: inputs, digest: ResultDigest(of: whole), in: snapshot)
                } else {
                    snapshot.reads = nil
                }
                return result
            } catch let error as SQLError where error.code == .invalid {
                // The client has learnt something too, such as that a table is missing.
                record(statement, with: inputs, digest: nil, in: snapshot)
                throw error
            }
        }
    }

    func describe(_ sql: String) async throws -> SQLDescription {
        // A description alone must not pin a snapshot, which could only cause conflicts.
        guard case .new = phase else { return try await read { try $0.describe(sql) } }
        return try await perform { try await node.read { try $0.describe(sql) } }
    }

    /// Runs a statement under the rules of commands.
    /// - Throws: ``Draft/RolledBack`` if it has rolled the transaction back.
    func write(_ statement: SQLStatement, after state: ReplicatedConnection.State) async throws -> SQLResult {
        try await perform {
            guard !isReadOnly else { throw SQLError(.notAllowed, "a READONLY transaction must not write") }
            let lock = try await acquireLock()
            guard writes.bytes(with: statement) <= lock.maximumCommandBytes else {
                let limit = "raft.maximumCommandBytes (\(lock.maximumCommandBytes) bytes)"
                throw SQLError(.limit, "the writes of a transaction must fit in \(limit): commit more often")
            }
            let inputs = SQLTransaction.Inputs(state)
            let (result, limitFactor) = try await holding(lock) {
                try machine.draft.write(statement, with: inputs, to: &writes)
            }
            let holdTimeout = machine.options.holdTimeout * limitFactor
            if holdTimeout > lock.options.holdTimeout { lock.options.holdTimeout = holdTimeout }
            return result
        }
    }

    private func read<Value: Sendable>(_ query: (SQLConnection) throws -> Value) async throws -> Value {
        try await perform {
            if case .new = phase {
                try await pinSnapshot()
            } else if case .reading = phase {
                // The node may have been quarantined since, and the pinned commit must then answer nothing (rule H4).
                try await node.read(.stale) { _ throws in }
            }
            switch phase {
            case .writing(let lock): return try await holding(lock) { try readDraft(query) }
            case .reading(let snapshot):
                let connection = snapshot.loan.connection
                defer { if !connection.raw.isInTransaction { abort(SQLError(aborted: "its snapshot was lost")) } }
                return try machine.database.queryQuota.run {
                    try cancellation.run { try snapshot.loan.file.recordingCorruption { try query(connection) } }
                }
            default: throw Draft.cancelled
            }
        }
    }

    private func readDraft<Value>(_ query: (SQLConnection) throws -> Value) throws -> Value {
        try machine.draft.read(after: writes) { connection in
            try machine.database.queryQuota.run { try query(connection) }
        }
    }

    /// Runs one request of the client. After an abort, it throws the reason in place of any other outcome.
    private func perform<Value>(_ body: () async throws -> Value) async throws -> Value {
        try checkIsAlive()
        idleSince = nil
        defer { idleSince = .now }
        do {
            let value = try await withTaskCancellationHandler {
                try await body()
            } onCancel: {
                abort(Draft.cancelled)
            }
            try checkIsAlive()
            return value
        } catch {
            if let error = error as? SQLError, error.code == .conflict { abort(error) }
            try checkIsAlive()
            throw error
        }
    }

    private func checkIsAlive() throws {
        if case .writing(let lock) = phase, let loss = lock.failure { abort(SQLError(lockLostBy: loss)) }
        guard let failure = failure.withLock({ $0 }) else { return }
        release()
        throw failure
    }

    // MARK: The snapshot

    private func pinSnapshot() async throws {
        // A later commit than that of this read is at least as fresh.
        try await node.read { _ throws in }
        try checkIsAlive()
        try machine.transactions.takeSlot(for: self, in: quota, machine.options)
        let loan = try machine.database.readers.borrow()
        do {
            let base = try loan.file.recordingCorruption {
                try loan.connection.raw.pinLastCommit()
                try loan.connection.refreshSchema()
                return try RecordTable.commandCount(in: loan.connection.raw)
            }
            phase = .reading(Snapshot(loan: loan, base: base))
        } catch {
            checkIn(loan)
            throw error
        }
    }

    private func checkIn(_ loan: ReadConnections<SQLConnection>.Loan) {
        _ = try? loan.connection.raw.run("ROLLBACK")
        machine.database.readers.checkIn(loan)
    }

    private func record(
        _ statement: SQLStatement, with inputs: SQLTransaction.Inputs, digest: ResultDigest?, in snapshot: Snapshot
    ) {
        snapshot.bytes += statement.encodedBytes + 128
        if snapshot.bytes > Self.maximumReadBytes { snapshot.reads = nil }
        snapshot.reads?.append((statement, inputs, digest))
    }

    /// Throws a conflict unless the reads of a snapshot give the same results in the draft.
    private func validate(_ snapshot: Snapshot) throws {
        guard snapshot.base != writes.transaction.base else { return }
        guard let reads = snapshot.reads else { throw SQLError.conflict }
        for (statement, inputs, digest) in reads {
            let repeated = try readDraft { connection -> ResultDigest? in
                do { return ResultDigest(of: try connection.query(statement, with: inputs)) } catch let error
                    as SQLError where error.code == .invalid
                {
                    return nil
                }
            }
            guard repeated == digest else { throw SQLError.conflict }
        }
    }

    // MARK: The write lock

    /// Returns the write lock, after waiting for it if need be.
    ///
    /// The transaction gives up its snapshot and its slot first. So a failed wait aborts it, unless it has not read.
    private func acquireLock() async throws -> WriteLock<SQLiteMachine> {
        if case .writing(let lock) = phase { return lock }
        let snapshot: Snapshot? = if case .reading(let snapshot) = phase { snapshot } else { nil }
        if let snapshot {
            checkIn(snapshot.loan)
            phase = .new
        }
        machine.transactions.releaseSlot(of: self)
        var options = WriteLockOptions()
        options.waitTimeout = machine.options.lockTimeout
        options.holdTimeout = machine.options.holdTimeout
        options.idleTimeout = machine.options.holdTimeout / 2
        options.uncontendedIdleTimeout = machine.options.transactionTimeout
        let lock: WriteLock<SQLiteMachine>
        do {
            lock = try await node.acquireWriteLock(options)
        } catch {
            if snapshot != nil {
                abort(SQLError(busy: "\(error)"))
            }
            throw error
        }
        try checkIsAlive()
        phase = .writing(lock)
        Task { [weak self] in
            let loss = await lock.waitUntilReleased()
            // A lock that this transaction has released itself is no loss.
            if loss.code != .cancelled { self?.abort(SQLError(lockLostBy: loss)) }
        }
        do {
            try await holding(lock) {
                writes.begin(
                    base: try machine.draft.commandCount(), availableBytes: lock.availableBytes,
                    key: machine.draft.makeKey())
                if let snapshot { try validate(snapshot) }
            }
        } catch {
            // Without its snapshot, the transaction cannot go on.
            if lock.failure == nil {
                abort(error as? SQLError == .conflict ? .conflict : SQLError(aborted: "\(error)"))
            }
            throw error
        }
        return lock
    }

    /// Runs work in the draft, during which the holder does not count as idle.
    ///
    /// Here and in `read`, Swift 6.2 reports a data race on `body` unless `Value` is `Sendable`.
    private func holding<Value: Sendable>(_ lock: WriteLock<SQLiteMachine>, _ body: () throws -> Value) async throws
        -> Value
    {
        try await lock.perform { try cancellation.run(body) }
    }

    // MARK: Savepoints

    func addSavepoint(_ name: String) async throws {
        try await touch()
        guard writes.savepoints.count < Self.maximumSavepoints, name.utf8.count <= 1000 else {
            throw SQLError(.limit, "a transaction may have 1000 savepoints, with names of 1000 bytes: release some")
        }
        writes.savepoints.append((name, writes.statements.count))
    }

    /// Undoes the writes since a savepoint.
    func rollback(to name: String) async throws {
        try await touch()
        writes.rollback(toSavepointAt: try position(of: name))
    }

    /// Removes a savepoint and all later ones. Returns whether none is left.
    func releaseSavepoint(_ name: String) async throws -> Bool {
        try await touch()
        writes.savepoints.removeSubrange(try position(of: name)...)
        return writes.savepoints.isEmpty
    }

    private func position(of name: String) throws -> Int {
        guard let position = writes.savepoints.lastIndex(where: { $0.name == name }) else {
            throw SQLError(.invalid, "no such savepoint: \(name)")
        }
        return position
    }

    /// Counts a statement that needs no database as activity, or throws if the transaction was aborted.
    func touch() async throws {
        try await perform { if case .writing(let lock) = phase { try await holding(lock) {} } }
    }

    // MARK: Ending

    /// Proposes the writes that remain. The transaction ends in any case.
    func commit() async throws {
        defer { end() }
        try checkIsAlive()
        guard case .writing(let lock) = phase, !writes.statements.isEmpty else { return }
        let bytes = try await perform { try await holding(lock) { try machine.draft.finish(writes) } }
        // From here on only the proposal decides the outcome.
        phase = .ended
        do { try await lock.propose(writes.command, writtenBytes: bytes) } catch { throw SQLError(ofWrite: error) }
    }

    /// Rolls back what is not committed.
    func end() {
        release()
        timer?.cancel()
        machine.transactions.remove(self)
    }

    /// Rolls the transaction back, and makes its running statement and all later ones fail.
    nonisolated func abort(_ reason: SQLError) {
        failure.withLock { $0 = $0 ?? reason }
        cancellation.cancel()
        Task { await end() }
    }

    /// Aborts the transaction if it has pinned a snapshot.
    func abortSnapshot() {
        guard case .reading = phase else { return }
        abort(SQLError(aborted: "its snapshot has blocked truncation of the write-ahead log"))
        release()
    }

    private func release() {
        switch phase {
        case .reading(let snapshot): checkIn(snapshot.loan)
        case .writing(let lock):
            machine.draft.discard()
            lock.release()
        case .new, .ended: break
        }
        phase = .ended
        // An aborted transaction stays with its connection until the client ends it.
        if failure.withLock({ $0 != nil }) { writes = Draft.Writes(foreignKeys: nil) }
    }

    private func expireWhenIdle() async {
        let timeout = machine.options.transactionTimeout
        while (try? await Task.sleep(until: (idleSince ?? .now) + timeout)) != nil {
            guard let idleSince, idleSince + timeout <= .now else { continue }
            return abort(SQLError(aborted: "it was idle for \(timeout)"))
        }
    }
}

extension SQLError {
    /// Creates the error of a transaction that has lost the write lock.
    fileprivate init(lockLostBy loss: RaftError) {
        let advice = ", or for a migration raise the setting machine.sql.holdTimeout"
        self.init(.aborted, "the transaction was rolled back: \(loss.message)\(loss.code == .timedOut ? advice : "")")
    }
}

/// The open transactions of one member, and their quotas. Any thread may use it.
final class OpenTransactions: Sendable {
    enum Quota { case readOnly, readWrite }

    /// Each transaction, with the quota in which it has a slot.
    private let all = Mutex<[ObjectIdentifier: (transaction: OpenTransaction, slot: Quota?)]>([:])

    private var transactions: [OpenTransaction] { all.withLock { $0.values.map(\.transaction) } }

    fileprivate func add(_ transaction: OpenTransaction) {
        all.withLock { $0[ObjectIdentifier(transaction)] = (transaction, nil) }
    }

    fileprivate func remove(_ transaction: OpenTransaction) { all.withLock { $0[ObjectIdentifier(transaction)] = nil } }

    /// Counts a transaction towards a quota, or throws if that is used up. Idempotent.
    fileprivate func takeSlot(for transaction: OpenTransaction, in quota: Quota, _ options: SQLiteMachine.Options)
        throws(SQLError)
    {
        let (limit, setting) =
            quota == .readOnly
            ? (options.maximumReadOnlyTransactions, "maximumReadOnlyTransactions")
            : (options.maximumTransactions, "maximumTransactions")
        let id = ObjectIdentifier(transaction)
        try all.withLock { all throws(SQLError) in
            guard all[id]?.slot == quota || all.values.count(where: { $0.slot == quota }) < limit else {
                throw SQLError(busy: "\(limit) transactions are reading: retry later, or raise machine.sql.\(setting)")
            }
            all[id]?.slot = quota
        }
    }

    fileprivate func releaseSlot(of transaction: OpenTransaction) {
        all.withLock { $0[ObjectIdentifier(transaction)]?.slot = nil }
    }

    func abortAll(because reason: String) {
        for transaction in transactions { transaction.abort(SQLError(aborted: reason)) }
    }

    func abortSnapshots() {
        for transaction in transactions { Task { await transaction.abortSnapshot() } }
    }
}

/// An executor whose jobs may block.
private final class QueueExecutor: SerialExecutor {
    let queue = DispatchQueue(label: "raft.sql.transaction")

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        queue.async { [self] in job.runSynchronously(on: asUnownedSerialExecutor()) }
    }
}

/// An executor for the tasks that call an actor on a ``QueueExecutor``.
private final class QueueTaskExecutor: TaskExecutor {
    private let queue: DispatchQueue

    init(queue: DispatchQueue) { self.queue = queue }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        queue.async { [self] in job.runSynchronously(on: asUnownedTaskExecutor()) }
    }
}
#endif
