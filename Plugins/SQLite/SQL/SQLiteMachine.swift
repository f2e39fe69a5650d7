#if SQLite
import GRDBSQLite
public import RaftCore
public import RaftTracing

/// The state machine `sql`: an SQLite database that runs the statements of clients.
///
/// ```swift
/// let database = client.machine(SQLiteMachine.self)
/// try await database.execute("INSERT INTO user VALUES (?, ?)", ["Ada", 36])
/// let names = try await database.query("SELECT name FROM user WHERE age > ?", [30]).rows
/// ```
///
/// A statement that could differ between members is made deterministic, or refused with an ``SQLError``. Only the node
/// calls the methods of this class. <doc:/RaftSQLite/ReplicatedSQL> is the guide.
///
/// `@unchecked Sendable`: reads and drafts use only constants, and the tracer, which is set before them. The node makes
/// all other calls one at a time.
public final class SQLiteMachine: SpaceAwareStateMachine, UpgradeAwareStateMachine, HeavyCommandStateMachine,
    StateImporter, @unchecked Sendable
{
    /// The settings of one member. They do not change what a command does.
    public struct Options: Sendable {
        /// The time after which a query times out.
        public var queryTimeout = Duration.seconds(30)
        /// The limit of SQLite's memory in bytes, for the whole process; nil for none. Queries get half of it.
        ///
        /// A command that needs more halts the state machine, until the node starts with a higher limit.
        public var maximumMemory: Int?
        /// The memory that the results of a query may take, in bytes. With an ``SQLCursor``, it limits each row.
        public var maximumResultBytes: Int {
            get { limits.queryBytes }
            set { limits.queryBytes = newValue }
        }
        /// The number of cursors that may have pages on this member. Each has a temporary file.
        public var maximumCursors = 64

        /// The number of transactions that may read from a snapshot before their first write, on this member.
        ///
        /// Each has a connection to the database. Transactions that wait for the write lock, or hold it, do not count.
        public var maximumTransactions = 64
        /// The number of open transactions that cannot write, because they are `READONLY` or have the role `read`.
        public var maximumReadOnlyTransactions = 64
        /// The time for which a transaction may hold the write lock while others wait. It may be idle for half of it.
        public var holdTimeout = WriteLockOptions().holdTimeout
        /// The time without a statement after which an interactive transaction is rolled back.
        public var transactionTimeout = Duration.seconds(60)
        /// The time for which an interactive transaction waits for the write lock.
        public var lockTimeout = Duration.seconds(15)

        // For tests.
        var limits = SQLConnection.Limits()
        var slowQueries = SlowQueries.Limit()
        var cursorTimeout = Duration.seconds(60)

        public init() {}
    }

    /// One commit of the database, for several queries that depend on each other. Valid only during its read.
    public struct Reader {
        let connection: SQLConnection
        let machine: SQLiteMachine

        /// Runs statements that only read.
        /// - Throws: ``SQLError``; another error if this member's disk fails.
        public func query(_ statements: [SQLStatement]) throws -> [SQLResult] {
            try machine.tracer.withSpan("sql.query", fields: statements.spanFields) { try connection.run(statements) }
        }

        func query(_ statement: SQLStatement, with inputs: SQLTransaction.Inputs) throws -> SQLResult {
            try machine.tracer.withSpan("sql.query", fields: [statement].spanFields) {
                try connection.query(statement, with: inputs)
            }
        }

        /// Returns the parameters and columns of the first statement of `sql`, without running it. It may be a write.
        /// - Throws: ``SQLError``; another error if this member's disk fails.
        public func describe(_ sql: String) throws -> SQLDescription { try connection.describe(sql) }
    }

    let database: ReplicatedDatabase<SQLConnection>
    let options: Options
    let draft: Draft
    let transactions = OpenTransactions()
    let cursors: OpenCursors
    /// The number of successful commands, with those of the open batch; nil until it is read from the database.
    private var commandCount: Int64?
    private var hasUncommittedCommands = false
    /// Whether the open batch has a command that a draft has prepared, so that it may have written much.
    private var hasDraftedCommand = false
    /// The records of commits that have given way to a draft, one for each key. The next commit or sync stores them.
    private var deferredRecords: [StateRecord] = []
    private var tracer = RaftTracer.silent
    /// The last command that lacked memory, and how often it did.
    private var attempts = (index: LogIndex.zero, count: 0)

    /// Creates the state machine. The node opens or creates the database when it starts.
    /// - Parameters:
    ///   - path: The database file, on a local disk. Other files have names that begin with it.
    ///   - options: The settings of this member.
    public convenience init(at path: String, options: Options = Options()) {
        var options = options
        options.limits.slowQueries = SlowQueries(options.slowQueries, timeout: options.queryTimeout)
        options.limits.queryTime = options.queryTimeout
        if let bytes = options.maximumMemory { options.limits.memory = Int64(bytes) }
        let database = ReplicatedDatabase(at: path) { [limits = options.limits] uri, isReadOnly in
            try SQLConnection(uri, isReadOnly: isReadOnly, limits: limits)
        }
        self.init(database, options)
    }

    private init(_ database: ReplicatedDatabase<SQLConnection>, _ options: Options) {
        self.database = database
        self.options = options
        draft = Draft(limits: options.limits, file: database.readers.openFile)
        cursors = OpenCursors(beside: database.path, quota: database.queryQuota, options: options)
        database.onLogLimit = transactions.abortSnapshots
    }

    deinit { close() }

    /// The name that a cluster records: `sql`.
    public static var name: String { "sql" }
    public static var version: Int { SQLVersion.latest.number }
    public var library: String? { database.library }
    public var libraryFingerprint: UInt64? { database.libraryFingerprint }
    public var metrics: [StateMachineMetric] { database.metrics + (options.limits.slowQueries?.metrics ?? []) }

    // MARK: Commands

    public func advance(to entry: EntryPosition) { draft.observe(entry) }

    /// Applies a command, and returns a result for each statement.
    ///
    /// - Throws: `CommandRefused` with an ``SQLError``. Nothing has changed then. It is `CommandRefused.heavy` for a
    ///   command that exceeds its budget, which the node then enlarges or passes to ``prepare(heavy:availableBytes:)``.
    public func apply(_ command: SQLBatch, at entry: EntryPosition) throws -> [SQLResult] {
        draft.observe(entry)
        draft.suspend()
        do {
            try database.inspect { $0.version = SQLVersion(entry.version) }
            let count = try commandCount ?? database.inspect { try RecordTable.commandCount(in: $0.raw) }
            let results = try tracer.withSpan(
                "sql.command", fields: command.statements.spanFields + [.index(entry.index.rawValue)]
            ) { try run(command, at: entry, after: count) }
            commandCount = count &+ 1
            hasUncommittedCommands = true
            return results
        } catch let error as StorageError where error == SQLConnection.noMemoryForCommand {
            throw errorAfterLackOfMemory(error, at: entry.index)
        }
    }

    private func run(_ command: SQLBatch, at entry: EntryPosition, after count: Int64) throws -> [SQLResult] {
        func run(seed: LogIndex, key: RandomKey?, budget: CommandBudget?) throws -> [SQLResult] {
            try database.runCommand(at: seed, randomKey: key, wallClock: .milliseconds(command.time)) {
                try $0.execute(command.statements, from: command.connection, budget: budget)
            }
        }
        /// Equal states give equal results, so this check alone makes drafts safe. The write lock only gives progress.
        func require(_ base: Int64, key: RandomKey?) throws {
            guard base == count else { throw CommandRefused(SQLError.conflict) }
            // A draft from just before the feature level was raised has predictable values (rule C23).
            guard key != nil || entry.randomKey == nil else { throw CommandRefused(SQLError.conflict) }
        }
        guard let outcome = command.draft else {
            return try run(seed: entry.index, key: entry.randomKey, budget: options.limits.budget)
        }
        hasDraftedCommand = hasDraftedCommand || outcome != .enlarged
        switch outcome {
        case .enlarged: return try run(seed: entry.index, key: entry.randomKey, budget: options.limits.budget.enlarged)
        case .rejected(let error): throw CommandRefused(error)
        case .fits(let base, let seed, let key):
            try require(base, key: key)
            return try run(seed: LogIndex(seed), key: key, budget: nil)
        case .transaction(let transaction):
            try require(transaction.base, key: transaction.key)
            try database.runCommand(at: entry.index, randomKey: entry.randomKey, wallClock: nil) {
                try $0.execute(command.statements, of: transaction)
            }
            return []
        }
    }

    /// Returns a heavy command with 16 times the budget of rows and bytes.
    ///
    /// - Returns: Nil if it rewrites tables or indexes, or has more inserts and definitions than that budget admits.
    ///   Every member would log and run it in vain.
    public static func enlargingBudget(of command: SQLBatch) -> SQLBatch? {
        var entries = CommandBudget().enlarged.entries
        func mayFit(_ verb: String) -> Bool {
            switch verb {
            case "insert", "replace": entries -= 1
            case "create", "drop": entries -= CommandBudget.entriesOfDefinition
            case "alter", "analyze", "reindex": return false
            default: break
            }
            return entries >= 0
        }
        for statement in command.statements {
            guard StatementOutline.allVerbs(in: statement.sql, satisfy: mayFit) else { return nil }
        }
        var enlarged = command
        enlarged.draft = .enlarged
        return enlarged
    }

    /// Runs a heavy command in a draft, and returns the command that applies it, or the one that refuses it.
    public func prepare(heavy command: SQLBatch, availableBytes: Int) throws -> (command: SQLBatch, writtenBytes: Int) {
        var prepared = command
        do {
            let randomness = Randomness(seed: .random(in: 0 ... .max), key: draft.makeKey())
            let (base, bytes) = try draft.measure(command, with: randomness, availableBytes: availableBytes)
            prepared.draft = .fits(base: base, seed: randomness.seed, key: randomness.key)
            return (prepared, bytes)
        } catch let error as SQLError where error != Draft.cancelled {
            prepared.draft = .rejected(error)
            return (prepared, 0)
        }
    }

    /// Returns a temporary error while queries may have the memory. Then the command counts as the cause, so that
    /// the status can say how to skip it.
    private func errorAfterLackOfMemory(_ error: StorageError, at index: LogIndex) -> any Error {
        struct CommandNeedsMemory: Error, CustomStringConvertible { let description: String }
        attempts = (index, attempts.index == index ? attempts.count + 1 : 1)
        let isMostlyFree = sqlite3_memory_used() < (options.maximumMemory ?? .max) / 4
        guard attempts.count >= (isMostlyFree ? 10 : 60) else { return error }
        return CommandNeedsMemory(description: "the command needs more memory than SQLite may use")
    }

    public func commit(_ changes: [StateRecord]) throws {
        // Each command suspends the draft. A batch without one, such as a pulse or a comparison, must neither wait for
        // a long statement nor undo a transaction (H5, P11). No reader or digest sees its records, and a crash may lose
        // any commit before its sync.
        guard draft.suspendIfIdle() else {
            let keys = Set(changes.map(\.key))
            deferredRecords = deferredRecords.filter { !keys.contains($0.key) } + changes
            return
        }
        let records = deferredRecords.isEmpty ? changes : deferredRecords + changes
        try database.commit(records, commandCount: hasUncommittedCommands ? commandCount : nil)
        try? database.inspect { $0.didCommit() }
        deferredRecords = []
        hasUncommittedCommands = false
        if hasDraftedCommand { trimLog() }
        draft.resume()
    }

    public func rollback() {
        database.rollback()
        commandCount = nil
        hasUncommittedCommands = false
        draft.resume()
    }

    /// Gives the space of a large write-ahead log back, so that it counts as free for the next draft.
    private func trimLog() {
        hasDraftedCommand = false
        let bytes = database.logBytes
        guard bytes > 1 << 20, bytes > min(32 << 20, (database.measureDisk()?.available ?? .max) / 8) else { return }
        database.releaseSpace()
    }

    /// Returns the traits of a batch. It frees space if all statements are `DELETE` or `DROP`.
    ///
    /// It needs the role `operate` if a statement may be `PRAGMA limit_factor`, which can delay all writes for minutes.
    public static func traits(of command: SQLBatch) -> CommandTraits {
        // Unlike a parser, a search for the two words cannot be misled by quotes or comments.
        let raisesLimits = command.statements.contains { statement in
            statement.sql.withCString { sqlite3_strlike("%pragma%limit!_factor%", $0, UInt32(UInt8(ascii: "!"))) == 0 }
        }
        let onlyDeletes = command.statements.allSatisfy { StatementOutline.onlyDeletes($0.sql) }
        var traits = CommandTraits(role: raisesLimits ? .operate : .write, freesSpace: onlyDeletes)
        switch command.draft {
        case nil: traits.maximumGrowth = CommandBudget.maximumGrowth
        case .enlarged:
            traits.maximumGrowth = CommandBudget.maximumGrowth * CommandBudget.largeFactor
            traits.needsWriteLock = true
        case .rejected:
            traits.freesSpace = true
            fallthrough
        case .fits, .transaction: traits.needsWriteLock = true
        }
        return traits
    }

    /// Returns the traits of an encoded batch, without decoding its values.
    public static func _traits(ofEncoded command: UnsafeRawBufferPointer) throws -> CommandTraits {
        traits(of: try SQLFormat.read(command) { try $0.readCommand(skippingValues: true) })
    }

    // MARK: Queries

    public func withReader<Value>(_ body: (Reader) throws -> Value) throws -> Value {
        try database.read { try body(Reader(connection: $0, machine: self)) }
    }

    /// Runs statements that only read, and returns a result for each.
    ///
    /// - Throws: `CommandRefused` with an ``SQLError``.
    public func answer(_ statements: [SQLStatement]) throws -> [SQLResult] {
        do {
            return try CursorRequest(statements)?.answer(from: self) ?? withReader { try $0.query(statements) }
        } catch let error as SQLError {
            throw CommandRefused(error)
        }
    }

    // MARK: Files

    public func open() throws -> [StateRecord] {
        if let bytes = options.maximumMemory { limitSQLiteHeap(to: Int64(bytes)) }
        return try database.open()
    }

    public func install(_ source: SnapshotSource, records: [StateRecord]) throws {
        transactions.abortAll(because: "this member has installed a snapshot")
        draft.close()
        defer { rollback() }
        try database.install(source, records: records)
        deferredRecords = []
    }

    /// Returns whether a file is an SQLite database.
    public func canImport(_ path: String) -> Bool { ReplicatedDatabase<SQLConnection>.canImport(path) }

    /// Returns a copy of an SQLite database, if its schema obeys the rules and its indexes are intact.
    public func importedState(from path: String, at wallClock: Duration) throws -> ImportedState {
        try database.importedState(from: path) { source, trial in
            try SchemaTrial(source: source.raw, trial: trial).problems(valueBytes: options.limits.valueBytes)
        }
    }

    public func sync() throws -> @Sendable () throws -> Void {
        draft.suspend()
        defer { draft.resume() }
        if !deferredRecords.isEmpty {
            defer { database.rollback() }
            do {
                try database.commit(deferredRecords)
            } catch let corruption as DatabaseCorruption {
                // The node keeps its log, and runs until a snapshot replaces the database (rule C18).
                throw StorageError(.locked, corruption.description)
            }
            deferredRecords = []
        }
        try database.sync()
        return {}
    }
    public var health: StateHealth {
        var health = database.health
        health.problems += options.limits.slowQueries?.problems ?? []
        health.progress &+= draft.progress
        return health
    }

    public func measureDisk() -> DiskSpace? {
        if draft.hasLeftLargeLog { draft.ifIdle(trimLog) }
        return database.measureDisk()
    }

    public func useDiskReserve(_ bytes: Int) { database.useDiskReserve(bytes) }

    public func releaseSpace() {
        cursors.closeAll(where: \.usesDisk)
        // A snapshot keeps the write-ahead log from being emptied.
        if database.logBytes > 2 * CommandBudget.maximumGrowth { transactions.abortSnapshots() }
        draft.ifIdle(database.releaseSpace)
    }

    public func snapshot() throws -> (any SnapshotView)? { try database.snapshot() }
    public func makeTemporary() -> SQLiteMachine { SQLiteMachine(database.makeTemporary(), options) }

    public func close() {
        transactions.abortAll(because: "this member is stopping")
        cursors.closeAll()
        draft.close()
        database.close()
        deferredRecords = []
        draft.resume()
    }

    // MARK: Codecs

    public static func encodeCommand(_ command: SQLBatch, into bytes: inout [UInt8]) {
        SQLFormat.append(to: &bytes) { $0.write(command) }
    }
    public static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> SQLBatch {
        try SQLFormat.read(bytes) { try $0.readCommand() }
    }
    public static func encodeOutput(_ output: [SQLResult], into bytes: inout [UInt8]) {
        SQLFormat.append(to: &bytes) { $0.write(output) }
    }
    public static func decodeOutput(_ bytes: UnsafeRawBufferPointer) throws -> [SQLResult] {
        try SQLFormat.read(bytes) { try $0.readResults() }
    }
    public static func encodeQuery(_ query: [SQLStatement], into bytes: inout [UInt8]) {
        SQLFormat.append(to: &bytes) { $0.write(query) }
    }
    public static func decodeQuery(_ bytes: UnsafeRawBufferPointer) throws -> [SQLStatement] {
        try SQLFormat.read(bytes) { try $0.readStatements() }
    }
    public static func encodeAnswer(_ answer: [SQLResult], into bytes: inout [UInt8]) {
        encodeOutput(answer, into: &bytes)
    }
    public static func decodeAnswer(_ bytes: UnsafeRawBufferPointer) throws -> [SQLResult] {
        try decodeOutput(bytes)
    }
}

extension SQLiteMachine: TracedStateMachine {
    /// Records a span for each traced command and query with this tracer, and warns of an SQLite with known crashes.
    public func useTracer(_ tracer: RaftTracer) {
        self.tracer = tracer
        Self.warnIfLibraryIsOutdated(tracer)
    }

    /// Records a warning if this process has loaded a version of SQLite with known crashes.
    public static func warnIfLibraryIsOutdated(_ tracer: RaftTracer) {
        guard let warning = warning(aboutVersion: sqlite3_libversion_number()) else { return }
        tracer.warning(.libraryOutdated, warning)
    }

    /// Returns the warning for a version of SQLite in which valid statements are known to crash; nil for a later one.
    static func warning(aboutVersion number: Int32) -> String? {
        guard number < 3_042_000 else { return nil }
        return "SQLite \(number / 1_000_000).\(number / 1000 % 1000).\(number % 1000) has known bugs with which a "
            + "client's statement can crash this node: upgrade to 3.42 or later, beginning with raftctl switch-library"
    }
}

extension EventKind {
    fileprivate static var libraryOutdated: EventKind {
        EventKind(
            "sql.library.outdated", id: "fc9ac29bf003403993ff5a9edaee92c5", level: .warning, fields: "",
            "This node has started with a version of SQLite in which valid statements are known to crash.")
    }
}

extension [SQLStatement] {
    /// The fields of a span, by OpenTelemetry's conventions for databases. They have no values.
    fileprivate var spanFields: [TraceField] {
        let text = prefix(4).map { StatementOutline.withoutValues($0.sql, atMost: 500) }.joined(separator: "; ")
        let fields = [TraceField("db.system.name", .string("sqlite")), TraceField("db.query.text", .string(text))]
        return count > 1 ? fields + [TraceField("db.operation.batch.size", .int(Int64(count)))] : fields
    }
}
#endif
