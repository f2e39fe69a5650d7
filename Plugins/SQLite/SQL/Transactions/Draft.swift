#if SQLite
import Dispatch
import GRDBSQLite
import RaftCore
import Synchronization

/// The leader's second writing connection, which never commits. It shows what writes would do, and what they cost.
///
/// SQLite has one writer at a time, and the batch writer has precedence: ``suspend()`` waits for the running statement
/// and rolls the draft back. The next statement of its transaction replays the earlier ones.
///
/// `@unchecked Sendable`: `isSuspended` belongs to the batch writer, and `open` to the holder of `gate`.
final class Draft: @unchecked Sendable {
    /// The writes of one interactive transaction so far. The draft is only a cache of them.
    struct Writes {
        /// A bound for the size of a command without its statements and their inputs.
        private static let headerBytes = 64

        let id = UInt64.random(in: 0 ... .max)
        private(set) var statements: [SQLStatement] = []
        private(set) var transaction: SQLTransaction
        /// The digest and the encoded size of the command after each write.
        private var history: [(digest: ResultDigest, bytes: Int)] = []
        private(set) var availableBytes = 0
        /// The name of each savepoint, with the number of writes before it. Only the last ones are ever removed.
        var savepoints: [(name: String, writes: Int)] = []

        init(foreignKeys: Bool?) { transaction = SQLTransaction(base: 0, foreignKeys: foreignKeys) }

        /// Records the state and the disk space at the grant of the write lock, and the key for random values.
        mutating func begin(base: Int64, availableBytes: Int, key: RandomKey? = nil) {
            transaction.key = key
            transaction.base = base
            self.availableBytes = availableBytes
        }

        var command: SQLBatch {
            var command = SQLBatch(statements, time: 0)
            command.draft = .transaction(transaction)
            return command
        }

        /// Returns an upper bound of the size of the command with one more statement.
        func bytes(with statement: SQLStatement, _ inputs: SQLTransaction.Inputs) -> Int {
            let before = history.last?.bytes ?? Self.headerBytes
            return before + transaction.encodedBytes(of: statement, with: inputs, after: statements.last?.sql ?? "")
        }

        fileprivate mutating func append(
            _ statement: SQLStatement, with inputs: SQLTransaction.Inputs, result: SQLResult
        ) {
            transaction.digest.add(result)
            history.append((transaction.digest, bytes(with: statement, inputs)))
            statements.append(statement)
            transaction.inputs.append(inputs)
        }

        /// Removes the writes and the savepoints after a savepoint. The draft follows before its next statement.
        mutating func rollback(toSavepointAt position: Int) {
            savepoints.removeSubrange((position + 1)...)
            let removed = statements.count - savepoints[position].writes
            statements.removeLast(removed)
            transaction.inputs.removeLast(removed)
            history.removeLast(removed)
            transaction.digest = history.last?.digest ?? ResultDigest()
        }
    }

    /// The error of a statement whose `ROLLBACK` clause has undone the whole transaction.
    struct RolledBack: Error {
        let cause: SQLError
    }

    /// The connection, and its SQLite transaction.
    private final class Open {
        let connection: SQLConnection
        /// Sets the connection up like that of the batch writer, and vetoes commits.
        let writer: BatchWriter
        var meter = WriteMeter(quota: .max)
        /// The id of the writes that the SQLite transaction has; nil if there is none.
        var writes: UInt64?
        var totals = SQLConnection.Totals()
        /// The number of those writes that have run. It exceeds theirs after `ROLLBACK TO`.
        var count = 0
        /// Whether a virtual table may remember a change that was undone.
        private var hasStaleVirtualTables = false
        /// SQLite's savepoints, oldest first, each with the state before a write that follows a client's savepoint.
        private var marks: [(count: Int, totals: SQLConnection.Totals, growth: PeakGrowth?, virtualTableChanges: Int)] =
            []

        init(_ file: FileIntegrity, limits: SQLConnection.Limits) throws {
            try file.checkFiles()
            let uri = file.uri(basedOn: CommandInputs.fileSystem)
            connection = try SQLConnection(uri, isReadOnly: false, limits: limits, isDraft: true)
            writer = BatchWriter(connection.handle, at: file.path, mayDeferForeignKeys: false, checker: connection)
            try writer.setUp()
        }

        deinit {
            writer.close()
            connection.close()
        }

        /// Makes SQLite's savepoints match those of the client. Call it before each write.
        func updateSavepoints(for writes: Writes) throws {
            func isNeeded(_ count: Int) -> Bool { writes.savepoints.last { $0.writes <= count }?.writes == count }
            while let last = marks.last, !isNeeded(last.count) {
                try releaseMark()
            }
            guard isNeeded(count), marks.last?.count != count else { return }
            try connection.raw.run("SAVEPOINT raft_client")
            marks.append((count, totals, connection.growth, connection.virtualTableChanges))
        }

        /// Undoes the writes that the client has rolled back. Returns false if the others must be replayed instead.
        func rewind(to writes: Writes) throws -> Bool {
            let target = writes.statements.count
            guard target < count else { return true }
            return try WriteMeter.$current.withValue(meter) { try rewind(to: target, of: writes) }
        }

        private func rewind(to target: Int, of writes: Writes) throws -> Bool {
            // The meter cannot subtract undone writes, which must not use up the quota.
            guard meter.peak <= writes.availableBytes / 4 else { return false }
            while let last = marks.last, last.count > target {
                try releaseMark()
            }
            guard let mark = marks.last, mark.count == target,
                try undo(to: "raft_client", after: mark.virtualTableChanges)
            else { return false }
            count = target
            totals = mark.totals
            connection.growth = mark.growth
            // SQLite restores the count of deferred violations, but not the pragma that decides whether they stay.
            try connection.deferForeignKeys(writes.transaction.inputs.last?.defersForeignKeys ?? false)
            return true
        }

        /// Rolls back to a savepoint. Returns false if that does not suffice, because a virtual table would then differ
        /// from that in `apply`, which never sees what is undone.
        ///
        /// A virtual table may remember an undone change. And after a change of the schema, the rollback reconnects it,
        /// so that it forgets the changes that stay.
        /// - Parameter virtualTableChanges: The connection's count of them at the savepoint.
        func undo(to savepoint: String, after virtualTableChanges: Int) throws -> Bool {
            guard connection.virtualTableChanges == virtualTableChanges,
                virtualTableChanges == 0 || !connection.hasChangedSchema
            else { return false }
            try connection.raw.run("ROLLBACK TO \(savepoint)")
            if connection.hasChangedSchema {
                connection.clearSchemaCache()
                try connection.raw.reloadSchema()
            }
            return true
        }

        /// Undoes the whole transaction.
        func rollback() {
            writes = nil
            count = 0
            marks = []
            hasStaleVirtualTables = hasStaleVirtualTables || connection.virtualTableChanges > 0
            connection.virtualTableChanges = 0
            writer.rollback()
            if connection.hasChangedSchema {
                connection.clearSchemaCache()
            }
        }

        /// Makes the virtual tables forget the changes of earlier drafts. That reloads the whole schema, so only a
        /// transaction after one that has changed a virtual table pays for it.
        func refreshVirtualTables() throws {
            guard hasStaleVirtualTables else { return }
            try SchemaFacts.reconnectVirtualTables(on: connection.raw)
            hasStaleVirtualTables = false
        }

        private func releaseMark() throws {
            try connection.raw.run("RELEASE raft_client")
            marks.removeLast()
        }
    }

    static let cancelled = SQLError(aborted: "its statement was cancelled")

    private let limits: SQLConnection.Limits
    private let file: @Sendable () throws -> FileIntegrity
    private let gate = DispatchSemaphore(value: 1)
    private var isSuspended = false
    private var open: Open?
    /// The cancellation of the statement that runs.
    private let running = Mutex<QueryCancellation?>(nil)
    private let waits = Atomic<UInt64>(0)
    private let isLogLarge = Atomic(false)
    /// Whether the last applied entry had a key for random values, so that all members can read one in a command.
    private let usesKeys = Atomic(false)
    /// The version of the last applied entry, under which a draft begins. If a later version begins before its command,
    /// the later rules judge that command, and a transaction whose results then differ has a conflict.
    private let version = Atomic(SQLVersion.latest.number)

    /// - Parameter file: Returns the file of the database, or throws while it is not open.
    init(limits: SQLConnection.Limits, file: @escaping @Sendable () throws -> FileIntegrity) {
        self.limits = limits
        self.file = file
    }

    // MARK: For the batch writer

    /// A number that changes while the batch writer waits for a statement, which is not a hang.
    var progress: UInt64 { waits.load(ordering: .relaxed) }
    /// Whether a draft has enlarged the write-ahead log since the last ``ifIdle(_:)``.
    var hasLeftLargeLog: Bool { isLogLarge.load(ordering: .relaxed) }

    /// Waits for the running statement, rolls the draft back, and keeps statements waiting until ``resume()``.
    func suspend() {
        guard !isSuspended else { return }
        if gate.wait(timeout: .now()) == .timedOut {
            while gate.wait(timeout: .now() + .milliseconds(100)) == .timedOut { waits.add(1, ordering: .relaxed) }
        }
        isSuspended = true
        if open?.writes != nil { rollback() }
    }

    /// Suspends the draft unless that would wait for a statement or undo one. Returns whether it is suspended.
    func suspendIfIdle() -> Bool {
        if isSuspended { return true }
        guard gate.wait(timeout: .now()) == .success else { return false }
        isSuspended = true
        if open?.writes != nil {
            resume()
        }
        return isSuspended
    }

    func resume() {
        guard isSuspended else { return }
        isSuspended = false
        gate.signal()
    }

    /// Cancels the running statement, suspends the draft, and closes its connection.
    func close() {
        while !isSuspended {
            running.withLock { $0?.cancel() }
            isSuspended = gate.wait(timeout: .now() + .milliseconds(10)) == .success
        }
        open = nil
    }

    /// Runs `body` unless a draft is using the write-ahead log.
    func ifIdle(_ body: () -> Void) {
        let wasSuspended = isSuspended
        guard suspendIfIdle() else { return }
        defer { if !wasSuspended { resume() } }
        isLogLarge.store(false, ordering: .relaxed)
        body()
    }

    // MARK: Versions and random values

    /// Records the versions of an applied entry. A leader applies its term's first entry before any draft.
    func observe(_ entry: EntryPosition) {
        usesKeys.store(entry.randomKey != nil, ordering: .releasing)
        version.store(entry.version, ordering: .releasing)
    }

    /// Returns a key for the random values of a draft; nil while members of release 0.1.0 may apply its command.
    func makeKey() -> RandomKey? { usesKeys.load(ordering: .acquiring) ? .random() : nil }

    // MARK: Heavy commands

    /// Runs a command and undoes it. Returns the count of commands before it, and the disk space that it needs.
    /// - Throws: ``SQLError`` if the command fails or does not fit; another error for a problem of this member.
    func measure(_ command: SQLBatch, with randomness: Randomness, availableBytes: Int) throws
        -> (base: Int64, bytes: Int)
    {
        try use(availableBytes) { open in
            defer { rollback() }
            let base = try begin(open, availableBytes: availableBytes)
            return try WriteMeter.$current.withValue(open.meter) {
                var failure: SQLError?
                do {
                    try open.writer.run(
                        randomness, wallClock: .milliseconds(command.time), isSetup: false, checksForeignKeys: true
                    ) {
                        do { try open.connection.draft(command) } catch let error as SQLError {
                            failure = error
                            throw CommandRefused(error)
                        }
                    }
                } catch let refusal as CommandRefused {
                    throw failure ?? SQLError(.constraint, refusal.description)
                }
                return (base, try neededBytes(open, atMost: availableBytes))
            }
        }
    }

    // MARK: Interactive transactions

    /// Returns the count of commands in the last commit.
    func commandCount() throws -> Int64 {
        try use(.max) { open in
            rollback()
            return try RecordTable.commandCount(in: open.connection.raw)
        }
    }

    /// Runs a write, and appends it to `writes`. If it fails, it is undone whole.
    /// - Returns: Its result, and the factor of the transaction's limits.
    func write(_ statement: SQLStatement, with inputs: SQLTransaction.Inputs, to writes: inout Writes) throws
        -> (result: SQLResult, limitFactor: Int)
    {
        let (result, limitFactor) = try use(writes) { open in
            let raw = open.connection.raw
            try open.updateSavepoints(for: writes)
            try raw.run("SAVEPOINT raft_statement")
            let virtualTableChanges = open.connection.virtualTableChanges
            let changes = sqlite3_total_changes64(raw.handle)
            do {
                let result = try open.connection.write(
                    statement, with: inputs, key: writes.transaction.key, &open.totals)
                try raw.run("RELEASE raft_statement")
                open.count += 1
                return (result, open.totals.limitFactor)
            } catch let error as SQLError {
                let wasRolledBack = !raw.isInTransaction
                // A virtual table stores what it remembers with statements of its own, which SQLite counts. So a
                // duplicate key before the trigger of a search table need not repeat the whole transaction.
                if !wasRolledBack, sqlite3_total_changes64(raw.handle) == changes, !open.connection.hasChangedSchema {
                    open.connection.virtualTableChanges = virtualTableChanges
                }
                if try wasRolledBack || open.meter.isExceeded
                    || !open.undo(to: "raft_statement", after: virtualTableChanges)
                {
                    rollback()
                } else {
                    try raw.run("RELEASE raft_statement")
                }
                throw wasRolledBack && error.code == .constraint ? RolledBack(cause: error) : error
            }
        }
        writes.append(statement, with: inputs, result: result)
        return (result, limitFactor)
    }

    /// Lends out the connection for reading, in the state after `writes`.
    func read<Value>(after writes: Writes, _ body: (SQLConnection) throws -> Value) throws -> Value {
        try use(writes) { open in try open.connection.withRulesOfQueries { try body(open.connection) } }
    }

    /// Makes the checks of a commit, undoes the writes, and returns the disk space that they need.
    func finish(_ writes: Writes) throws -> Int {
        try use(writes) { open in
            defer { rollback() }
            try open.connection.finishTransaction(&open.totals)
            return try neededBytes(open, atMost: writes.availableBytes)
        }
    }

    /// Undoes the draft of a transaction that has ended. If the gate is taken, its holder does that.
    ///
    /// Should the draft be that of the next transaction already, that one replays it.
    func discard() {
        guard gate.wait(timeout: .now()) == .success else { return }
        defer { gate.signal() }
        rollback()
    }

    // MARK: The connection

    /// Runs `body` in the state after `writes`.
    private func use<Value>(_ writes: Writes, _ body: (Open) throws -> Value) throws -> Value {
        try use(writes.availableBytes) { open in
            let isCurrent = try open.writes == writes.id && open.writer.isInTransaction && open.rewind(to: writes)
            if !isCurrent {
                try replay(writes, on: open)
            }
            return try WriteMeter.$current.withValue(open.meter) { try body(open) }
        }
    }

    private func replay(_ writes: Writes, on open: Open) throws {
        let transaction = writes.transaction
        do {
            guard try begin(open, availableBytes: writes.availableBytes) == transaction.base else {
                throw SQLError.conflict
            }
            try WriteMeter.$current.withValue(open.meter) {
                try open.refreshVirtualTables()
                // `apply` has a savepoint too, for which SQLite keeps the old pages in a temporary file.
                try open.connection.raw.run("SAVEPOINT raft_command")
                open.totals = try open.connection.beginTransaction(foreignKeys: transaction.foreignKeys)
                var digest = ResultDigest()
                for (statement, inputs) in zip(writes.statements, transaction.inputs) {
                    try open.updateSavepoints(for: writes)
                    digest.add(try open.connection.write(statement, with: inputs, key: transaction.key, &open.totals))
                    open.count += 1
                }
                guard digest == transaction.digest else { throw SQLError.conflict }
            }
            open.writes = writes.id
        } catch {
            rollback()
            throw error
        }
    }

    /// Runs `body` while the batch writer waits, and turns a lack of disk space or memory into an ``SQLError``.
    private func use<Value>(_ availableBytes: Int, _ body: (Open) throws -> Value) throws -> Value {
        let cancellation = QueryCancellation.current ?? QueryCancellation()
        while gate.wait(timeout: .now() + .milliseconds(100)) == .timedOut {
            if cancellation.isCancelled { throw Self.cancelled }
        }
        running.withLock { $0 = cancellation }
        defer {
            running.withLock { $0 = nil }
            gate.signal()
        }
        let file = try file()
        do {
            let open =
                try open
                ?? WriteMeter.$current.withValue(WriteMeter(quota: .max)) {
                    try file.recordingCorruption { try Open(file, limits: limits) }
                }
            self.open = open
            if open.writes == nil { open.meter = WriteMeter(quota: .max) }
            return try cancellation.run {
                try withStorageErrors(at: file.path) { try file.recordingCorruption { try body(open) } }
            }
        } catch {
            let meter = open?.meter
            let size = open?.connection.growth?.bytesBefore
            if meter?.isExceeded != true, error is SQLError || error is RolledBack { throw error }
            // The state of the connection is unknown.
            rollback()
            open = nil
            if let meter, meter.isExceeded {
                throw SQLError(stoppedAt: availableBytes, databaseBytes: size)
            }
            guard let failure = error as? StorageError else { throw error }
            if failure == SQLConnection.noMemoryForCommand { throw SQLConnection.noMemory }
            guard failure.code == .full else { throw error }
            throw SQLError(stoppedAt: meter?.peak ?? 0, databaseBytes: size)
        }
    }

    /// Begins an SQLite transaction on the last commit, and returns its count of commands.
    private func begin(_ open: Open, availableBytes: Int) throws -> Int64 {
        rollback()
        open.meter = WriteMeter(quota: availableBytes)
        open.connection.version = SQLVersion(version.load(ordering: .acquiring))
        // Resets the peaks of memory, which are older than this draft.
        try? open.connection.checkMemory()
        try open.writer.begin()
        // Only a read makes SQLite load a changed schema.
        try open.connection.raw.run("SELECT 1 FROM sqlite_master WHERE 0")
        try open.connection.refreshSchema()
        open.connection.growth = try PeakGrowth(on: open.connection.raw)
        return try RecordTable.commandCount(in: open.connection.raw)
    }

    private func rollback() {
        guard let open else { return }
        if open.meter.peak > 1 << 20 { isLogLarge.store(true, ordering: .relaxed) }
        open.rollback()
    }

    /// Returns the peak of the disk space that applying the draft takes, or throws if that is too much.
    ///
    /// The write-ahead log first shares the disk with temporary files, and then with the growth of the database.
    private func neededBytes(_ open: Open, atMost availableBytes: Int) throws -> Int {
        try open.connection.raw.flushCache()
        let growth = try open.connection.growth?.bytes(on: open.connection.raw) ?? 0
        let bytes = max(open.meter.peak, open.meter.logBytes(of: open.connection.raw) + growth)
        guard bytes <= availableBytes else { throw SQLError(needing: bytes, available: availableBytes) }
        return bytes
    }
}

/// The most that the used pages of a database have grown during a transaction.
///
/// The file keeps that size, also if a later statement frees pages, as when a table is rebuilt.
struct PeakGrowth {
    private let pageSize: Int64
    private let pagesBefore: Int64
    private let usedBefore: Int64
    private var fewestFreePages: Int64

    init(on connection: RawConnection) throws {
        pageSize = try connection.run("PRAGMA page_size")
        pagesBefore = try connection.run("PRAGMA page_count")
        fewestFreePages = try connection.run("PRAGMA freelist_count")
        usedBefore = pagesBefore - fewestFreePages
    }

    /// The size of the used pages before the transaction.
    var bytesBefore: Int { Int(usedBefore * pageSize) }

    /// Call it after each statement: another member may have fewer free pages than this one.
    mutating func measure(on connection: RawConnection) throws {
        guard fewestFreePages > 0 else { return }
        fewestFreePages = min(fewestFreePages, try connection.run("PRAGMA freelist_count"))
    }

    /// Returns the peak so far. The file never shrinks, so its size is read only here: SQLite compiles that pragma anew
    /// for each use.
    func bytes(on connection: RawConnection) throws -> Int {
        let pages = try connection.run("PRAGMA page_count")
        // The file grows only while all its pages are used.
        let used = pages > pagesBefore ? pages : pages - fewestFreePages
        return Int((used - usedBefore) * pageSize)
    }
}

extension SQLError {
    fileprivate init(needing need: Int, available: Int) {
        self.init(needing: "\(Self.size(need)), more than", available: available, hint: "")
    }

    /// The error of a draft that was stopped at its quota. Its whole need is unknown, so the message has an estimate.
    fileprivate init(stoppedAt available: Int, databaseBytes: Int?) {
        let rewrite = 2 * (databaseBytes ?? 0)
        let hint = rewrite > available ? " (about \(Self.size(rewrite)) if they change every page)" : ""
        self.init(needing: "more than", available: available, hint: hint)
    }

    private init(needing need: String, available: Int, hint: String) {
        self.init(
            .full,
            "database or disk is full: the writes need \(need) the \(Self.size(available)) of disk space that the "
                + "fullest voter can spare\(hint); write or delete in smaller parts, or enlarge the disks")
    }

    private static func size(_ bytes: Int) -> String { "\(bytes >> 20).\(((bytes & 0xfffff) * 10) >> 20) MiB" }
}
#endif
