#if SQLite
import Dispatch
import RaftCore
import Synchronization

/// One interactive transaction, from `BEGIN` to `COMMIT` or `ROLLBACK`.
///
/// It reads from a snapshot until its first write. Then it takes the write lock, and continues in the ``Draft``.
///
/// Switching threads costs more than a small statement. So this actor never blocks, and runs on the thread of its
/// caller, such as an event loop. It passes only SQLite's work on: a query of the snapshot to the node's readers, and
/// everything else to a queue of its own. A savepoint needs neither.
///
/// Its connection makes one call at a time. Only an abort can arrive during a call: it cancels the statement, and the
/// queue releases the resources after that has returned.
actor OpenTransaction {
    private enum Phase {
        /// No statement has run yet, or the transaction waits for the write lock.
        case new
        case reading(TransactionSnapshot)
        case writing(WriteLock<SQLiteMachine>)
        /// Everything is released.
        case ended
    }

    private static let maximumSavepoints = 1000

    private let node: any RaftNode<SQLiteMachine>
    private let machine: SQLiteMachine
    private let isReadOnly: Bool
    /// The quota that counts this transaction while it needs a slot.
    private let quota: OpenTransactions.Quota
    private let queue = DispatchQueue(label: "raft.sql.transaction")
    private let cancellation = QueryCancellation()
    /// The first reason for which the transaction was aborted. Every later statement fails with it.
    private let failure = Mutex<SQLError?>(nil)
    private var phase = Phase.new
    /// The queue locks them throughout a statement, so the actor uses them only between statements.
    private let writes: Mutex<Draft.Writes>
    /// The time at which the last statement returned; nil during one.
    private var idleSince: ContinuousClock.Instant? = .now

    /// An executor on the transaction's queue, whose tasks write without a switch of threads.
    nonisolated var taskExecutor: any TaskExecutor { QueueExecutor(queue: queue) }

    private init(
        on node: any RaftNode<SQLiteMachine>, _ machine: SQLiteMachine, isReadOnly: Bool, quota: OpenTransactions.Quota,
        foreignKeys: Bool?
    ) {
        self.node = node
        self.machine = machine
        self.isReadOnly = isReadOnly
        self.quota = quota
        writes = Mutex(Draft.Writes(foreignKeys: foreignKeys))
    }

    static func begin(
        _ mode: StatementKind.Mode, as role: ClientRole, on node: any RaftNode<SQLiteMachine>, foreignKeys: Bool?
    ) async throws -> OpenTransaction {
        // The closures of reads in this file are `throws`, so that corruption stays a `StorageError` for the client.
        let machine = try await node.read(.stale) { reader throws in reader.machine }
        let quota: OpenTransactions.Quota = mode == .readOnly || role < .write ? .readOnly : .readWrite
        let transaction = OpenTransaction(
            on: node, machine, isReadOnly: mode == .readOnly, quota: quota, foreignKeys: foreignKeys)
        machine.transactions.add(transaction, idleTimeout: machine.options.transactionTimeout)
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
        if takingLock { _ = try await perform { try await acquireLock() } }
    }

    // MARK: Statements

    /// Whether a commit would propose anything.
    var hasWrites: Bool { writes.withLock { !$0.statements.isEmpty } }

    /// Runs a statement under the rules of queries.
    func query(_ statement: SQLStatement, after state: ReplicatedConnection.State, into cursor: SQLCursor?) async throws
        -> SQLResult
    {
        let inputs = SQLTransaction.Inputs(state)
        return try await read { [self] connection, snapshot in
            func run() throws -> SQLResult {
                try machine.cursors.fill(cursor, on: connection) { try connection.query(statement, with: inputs) }
            }
            guard let snapshot, !isReadOnly else { return try run() }
            do {
                let result = try run()
                // The validation repeats the query without a cursor, so it cannot check more than one reply.
                let whole = if let cursor { try cursor.whole(result) } else { Optional(result) }
                if let whole {
                    snapshot.record(statement, with: inputs, digest: ResultDigest(of: whole))
                } else {
                    snapshot.recordUnverifiableRead()
                }
                return result
            } catch let error as SQLError where error.code == .invalid {
                // The client has learnt something too, such as that a table is missing.
                snapshot.record(statement, with: inputs, digest: nil)
                throw error
            }
        }
    }

    func describe(_ sql: String) async throws -> SQLDescription {
        // A description alone must not pin a snapshot, which could only cause conflicts.
        if lock == nil, pinnedSnapshot == nil {
            return try await perform { try await node.read { try $0.describe(sql) } }
        }
        return try await read { connection, _ in try connection.describe(sql) }
    }

    /// Runs a statement under the rules of commands.
    /// - Throws: ``Draft/RolledBack`` if it has rolled the transaction back.
    func write(_ statement: SQLStatement, after state: ReplicatedConnection.State) async throws -> SQLResult {
        try await perform {
            guard !isReadOnly else { throw SQLError(.notAllowed, "a READONLY transaction must not write") }
            let lock = try await acquireLock()
            let inputs = SQLTransaction.Inputs(state)
            guard writes.withLock({ $0.bytes(with: statement, inputs) }) <= lock.maximumCommandBytes else {
                let limit = "raft.maximumCommandBytes (\(lock.maximumCommandBytes) bytes)"
                throw SQLError(.limit, "the writes of a transaction must fit in \(limit): commit more often")
            }
            let (result, limitFactor) = try await holding(lock) { [machine] writes in
                try machine.draft.write(statement, with: inputs, to: &writes)
            }
            let holdTimeout = machine.options.holdTimeout * limitFactor
            if holdTimeout > lock.options.holdTimeout { lock.options.holdTimeout = holdTimeout }
            return result
        }
    }

    /// - Parameter query: Gets a connection, and the snapshot that it shows; nil if it shows the draft.
    private func read<Value: Sendable>(
        _ query: @escaping @Sendable (SQLConnection, TransactionSnapshot?) throws -> Value
    ) async throws -> Value {
        try await perform {
            if case .new = phase {
                phase = .reading(TransactionSnapshot(of: machine.database))
            }
            switch phase {
            case .reading(let snapshot): return try await read(snapshot) { try query($0, snapshot) }
            case .writing(let lock):
                return try await holding(lock) { [self] in try readDraft(after: $0) { try query($0, nil) } }
            case .new, .ended: throw Draft.cancelled
            }
        }
    }

    /// Runs a query within a read of the node, because a node that was quarantined after the commit was pinned must
    /// answer nothing (rule H4).
    private func read<Value: Sendable>(
        _ snapshot: TransactionSnapshot, _ query: @escaping @Sendable (SQLConnection) throws -> Value
    ) async throws -> Value {
        let isFirst = !snapshot.hasCommit
        // The first query pins a commit that is at least as fresh as that of its read.
        let outcome = try await node.read(isFirst ? .linearizable : .stale) { [self] _ throws in
            // The error is not one of the node's own connection, which must not judge it.
            Result {
                if isFirst {
                    try machine.transactions.takeSlot(for: self, in: quota, machine.options)
                }
                return try machine.database.queryQuota.run {
                    try snapshot.read { connection in
                        defer {
                            if !connection.raw.isInTransaction { abort(SQLError(aborted: "its snapshot was lost")) }
                        }
                        return try cancellation.run { try query(connection) }
                    }
                }
            }
        }
        return try outcome.get()
    }

    private nonisolated func readDraft<Value>(after writes: Draft.Writes, _ query: (SQLConnection) throws -> Value)
        throws -> Value
    {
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
        if let loss = lock?.failure { abort(SQLError(lockLostBy: loss)) }
        if let failure = failure.withLock({ $0 }) { throw failure }
    }

    // MARK: The snapshot

    private var pinnedSnapshot: TransactionSnapshot? {
        if case .reading(let snapshot) = phase, snapshot.hasCommit { snapshot } else { nil }
    }

    /// Throws a conflict unless the reads of a snapshot give the same results in the draft.
    private nonisolated func validate(_ snapshot: TransactionSnapshot, before writes: Draft.Writes) throws {
        try snapshot.validate(at: writes.transaction.base) { statement, inputs in
            try readDraft(after: writes) { connection in
                do {
                    return ResultDigest(of: try connection.query(statement, with: inputs))
                } catch let error as SQLError where error.code == .invalid {
                    return nil
                }
            }
        }
    }

    // MARK: The write lock

    private var lock: WriteLock<SQLiteMachine>? { if case .writing(let lock) = phase { lock } else { nil } }

    /// Returns the write lock, after waiting for it if need be.
    ///
    /// The transaction gives up its snapshot and its slot first. So a failed wait aborts it, unless it has not read.
    private func acquireLock() async throws -> WriteLock<SQLiteMachine> {
        if let lock { return lock }
        let snapshot = pinnedSnapshot
        if let snapshot {
            queue.async { snapshot.release() }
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
            try await holding(lock) { [self] writes in
                writes.begin(
                    base: try machine.draft.commandCount(), availableBytes: lock.availableBytes,
                    key: machine.draft.makeKey())
                if let snapshot { try validate(snapshot, before: writes) }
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

    /// Runs work in the draft, on the queue. The holder does not count as idle meanwhile.
    private func holding<Value: Sendable>(
        _ lock: WriteLock<SQLiteMachine>, _ body: @escaping @Sendable (inout Draft.Writes) throws -> Value
    ) async throws -> Value {
        try await lock.perform {
            try await runOnQueue { [self] in
                Result {
                    // After an abort, the queue may have released the lock already.
                    guard !cancellation.isCancelled else { throw Draft.cancelled }
                    return try cancellation.run { try writes.withLock { try body(&$0) } }
                }
            }.get()
        }
    }

    /// Returns once `body` has run, also if the task is cancelled.
    private func runOnQueue<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
        await withCheckedContinuation { continuation in queue.async { continuation.resume(returning: body()) } }
    }

    // MARK: Savepoints

    func addSavepoint(_ name: String) async throws {
        try await touch()
        try writes.withLock { writes in
            guard writes.savepoints.count < Self.maximumSavepoints, name.utf8.count <= 1000 else {
                throw SQLError(.limit, "a transaction may have 1000 savepoints, with names of 1000 bytes: release some")
            }
            writes.savepoints.append((name, writes.statements.count))
        }
    }

    /// Undoes the writes since a savepoint.
    func rollback(to name: String) async throws {
        try await touch()
        try writes.withLock { $0.rollback(toSavepointAt: try Self.position(of: name, in: $0)) }
    }

    /// Removes a savepoint and all later ones. Returns whether none is left.
    func releaseSavepoint(_ name: String) async throws -> Bool {
        try await touch()
        return try writes.withLock { writes in
            writes.savepoints.removeSubrange(try Self.position(of: name, in: writes)...)
            return writes.savepoints.isEmpty
        }
    }

    private static func position(of name: String, in writes: Draft.Writes) throws -> Int {
        guard let position = writes.savepoints.lastIndex(where: { $0.name == name }) else {
            throw SQLError(.invalid, "no such savepoint: \(name)")
        }
        return position
    }

    /// Counts a statement that needs no database as activity, or throws if the transaction was aborted.
    func touch() async throws { try await perform { try await lock?.perform {} } }

    // MARK: Ending

    /// Proposes the writes that remain. The transaction ends in any case.
    func commit() async throws {
        do { try await proposeWrites() } catch {
            await end()
            throw error
        }
        await end()
    }

    private func proposeWrites() async throws {
        try checkIsAlive()
        guard let lock, hasWrites else { return }
        let (command, bytes) = try await perform {
            try await holding(lock) { [machine] in ($0.command, try machine.draft.finish($0)) }
        }
        // From here on only the proposal decides the outcome.
        phase = .ended
        do { try await lock.propose(command, writtenBytes: bytes) } catch { throw SQLError(ofWrite: error) }
    }

    /// Rolls back what is not committed.
    /// - Parameter reason: The error of the running statement and of all later ones; nil if no statement is running.
    func end(because reason: SQLError? = nil) async {
        if let reason { fail(because: reason) }
        defer { machine.transactions.remove(self) }
        switch exchange(&phase, with: .ended) {
        case .reading(let snapshot): await runOnQueue(snapshot.release)
        case .writing(let lock):
            await runOnQueue { [machine] in
                machine.draft.discard()
                lock.release()
            }
        case .new: break
        case .ended: return
        }
        // An aborted transaction stays with its connection until the client ends it.
        writes.withLock { $0 = Draft.Writes(foreignKeys: nil) }
    }

    /// Makes the running statement and all later ones fail, and rolls the transaction back soon.
    nonisolated func abort(_ reason: SQLError) {
        fail(because: reason)
        Task { await end() }
    }

    private nonisolated func fail(because reason: SQLError) {
        failure.withLock { $0 = $0 ?? reason }
        cancellation.cancel()
    }

    /// Aborts the transaction if it has pinned a snapshot.
    func abortSnapshot() async {
        guard pinnedSnapshot != nil else { return }
        await end(because: SQLError(aborted: "its snapshot has blocked truncation of the write-ahead log"))
    }

    /// Aborts the transaction if it has been idle for `timeout`.
    /// - Returns: The time at which it will have been; nil if it was aborted, or is running a statement.
    func expire(after timeout: Duration) -> ContinuousClock.Instant? {
        guard let idleSince else { return nil }
        guard idleSince + timeout <= .now else { return idleSince + timeout }
        abort(SQLError(aborted: "it was idle for \(timeout)"))
        return nil
    }
}

extension SQLError {
    /// Creates the error of a transaction that has lost the write lock.
    fileprivate init(lockLostBy loss: RaftError) {
        let advice = ", or for a migration raise the setting machine.sql.holdTimeout"
        self.init(.aborted, "the transaction was rolled back: \(loss.message)\(loss.code == .timedOut ? advice : "")")
    }
}

/// An executor whose tasks run on the queue of a transaction.
private final class QueueExecutor: TaskExecutor {
    private let queue: DispatchQueue

    init(queue: DispatchQueue) { self.queue = queue }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        queue.async { [self] in job.runSynchronously(on: asUnownedTaskExecutor()) }
    }
}
#endif
