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
/// A statement that could differ between members is made the same, or refused with an ``SQLError``. Only the node
/// calls the methods of this class. <doc:/RaftSQLite/ReplicatedSQL> is the guide.
///
/// `@unchecked Sendable`: reads use only constants, and the tracer, which is set before them. The node makes all other
/// calls one at a time.
public final class SQLiteMachine: SpaceAwareStateMachine, UpgradeAwareStateMachine, StateImporter, @unchecked Sendable {
    /// The settings of one member. Except for ``refusedEntries``, they do not change what a command does.
    public struct Options: Sendable {
        /// The time after which a query is refused.
        public var queryTimeout = Duration.seconds(30)
        /// The limit of SQLite's memory in bytes, for the whole process; nil for none. Queries get half of it.
        ///
        /// A command that needs more halts the state machine, until the node starts with a higher limit.
        public var maximumMemory: Int?

        /// The entries of the log whose statements are refused without being run, because they halt every member.
        ///
        /// All members must have the same entries, and none may have applied one. Otherwise their databases differ.
        public var refusedEntries: Set<LogIndex> = []

        // For tests.
        var limits = SQLConnection.Limits()

        public init() {}
    }

    /// One commit of the database, for several queries that depend on each other. Valid only during its read.
    public struct Reader {
        fileprivate let connection: SQLConnection
        fileprivate let tracer: RaftTracer

        /// Runs statements that only read.
        /// - Throws: ``SQLError``; another error if this member's disk fails.
        public func query(_ statements: [SQLStatement]) throws -> [SQLResult] {
            try tracer.withSpan("sql.query", fields: statements.spanFields) { try connection.run(statements) }
        }
    }

    private let database: ReplicatedDatabase<SQLConnection>
    private let options: Options
    private var tracer = RaftTracer.silent
    private var index = LogIndex.zero
    /// The last command that lacked memory, and how often it did.
    private var attempts = (index: LogIndex.zero, count: 0)

    /// Creates the state machine. The node opens or creates the database when it starts.
    /// - Parameters:
    ///   - path: The database file, on a local disk. Other files have names that begin with it.
    ///   - options: The settings of this member.
    public convenience init(at path: String, options: Options = Options()) {
        var limits = options.limits
        limits.queryTime = options.queryTimeout
        if let bytes = options.maximumMemory { limits.memory = Int64(bytes) }
        let database = ReplicatedDatabase(at: path) { [limits] uri, isReadOnly in
            try SQLConnection(uri, isReadOnly: isReadOnly, limits: limits)
        }
        self.init(database, options)
    }

    private init(_ database: ReplicatedDatabase<SQLConnection>, _ options: Options) {
        self.database = database
        self.options = options
    }

    /// The name that a cluster records: `sql`.
    public static var name: String { "sql" }
    public var library: String? { "SQLite \(String(cString: sqlite3_libversion()))" }
    public var metrics: [StateMachineMetric] { database.metrics }

    // MARK: Commands

    public func advance(to entry: EntryPosition) { index = entry.index }

    /// Applies a command, and returns a result for each statement.
    ///
    /// - Throws: `CommandRefused` with an ``SQLError``. Nothing has changed then.
    public func apply(_ command: SQLBatch) throws -> [SQLResult] {
        guard !options.refusedEntries.contains(index) else {
            throw CommandRefused(SQLError(.notAllowed, "an operator has refused this entry of the log"))
        }
        do {
            return try tracer.withSpan("sql.command", fields: command.statements.spanFields + [.index(index.rawValue)])
            {
                try database.runCommand(at: index, wallClock: .milliseconds(command.time)) {
                    try $0.execute(command.statements)
                }
            }
        } catch let error as StorageError where error.message == SQLConnection.noMemoryForCommand.message {
            throw errorAfterLackOfMemory(error)
        }
    }

    /// Returns a temporary error while queries may have the memory. Then the command counts as the cause, so that
    /// the status can say how to refuse it.
    private func errorAfterLackOfMemory(_ error: StorageError) -> any Error {
        struct CommandNeedsMemory: Error, CustomStringConvertible { let description: String }
        attempts = (index, attempts.index == index ? attempts.count + 1 : 1)
        let isMostlyFree = sqlite3_memory_used() < (options.maximumMemory ?? .max) / 4
        guard attempts.count >= (isMostlyFree ? 10 : 60) else { return error }
        return CommandNeedsMemory(description: "the command needs more memory than SQLite may use")
    }

    public func commit(_ changes: [StateRecord]) throws { try database.commit(changes) }
    public func rollback() { database.rollback() }

    /// Returns the traits of a batch. It frees space if all statements are `DELETE` or `DROP`.
    ///
    /// It needs the role `operate` if a statement may be `PRAGMA limit_factor`, which can delay all writes for minutes.
    public static func traits(of command: SQLBatch) -> CommandTraits {
        // Unlike a parser, a search for the two words cannot be misled by quotes or comments.
        let raisesLimits = command.statements.contains {
            sqlite3_strlike("%pragma%limit!_factor%", $0.sql, UInt32(UInt8(ascii: "!"))) == 0
        }
        let onlyDeletes = command.statements.allSatisfy { StatementOutline.onlyDeletes($0.sql) }
        return CommandTraits(role: raisesLimits ? .operate : .write, freesSpace: onlyDeletes)
    }

    // MARK: Queries

    public func withReader<Value>(_ body: (Reader) throws -> Value) throws -> Value {
        try database.read { try body(Reader(connection: $0, tracer: tracer)) }
    }

    /// Runs statements that only read, and returns a result for each.
    ///
    /// - Throws: `CommandRefused` with an ``SQLError``.
    public func answer(_ statements: [SQLStatement]) throws -> [SQLResult] {
        do { return try withReader { try $0.query(statements) } } catch let error as SQLError {
            throw CommandRefused(error)
        }
    }

    // MARK: Files

    public func open() throws -> [StateRecord] {
        if let bytes = options.maximumMemory { limitSQLiteHeap(to: Int64(bytes)) }
        return try database.open()
    }

    public func install(_ source: SnapshotSource, records: [StateRecord]) throws {
        try database.install(source, records: records)
    }

    /// Returns whether a file is an SQLite database.
    public func canImport(_ path: String) -> Bool { ReplicatedDatabase<SQLConnection>.canImport(path) }

    /// Returns a copy of an SQLite database, if its schema keeps the rules and its indexes are right.
    public func importedState(from path: String, at wallClock: Duration) throws -> ImportedState {
        let view = try database.importedState(from: path) { source, trial in
            try SchemaTrial(source: source.raw, trial: trial).problems(valueBytes: options.limits.valueBytes)
        }
        return ImportedState(view)
    }

    public func sync() throws -> @Sendable () throws -> Void {
        try database.sync()
        return {}
    }
    public var health: StateHealth { StateHealth(corruption: database.damage) }

    public func measureDisk() -> DiskSpace? { database.measureDisk() }
    public func releaseSpace() { database.releaseSpace() }
    public func snapshot() throws -> (any SnapshotView)? { try database.snapshot() }
    public func makeTemporary() -> SQLiteMachine { SQLiteMachine(database.makeTemporary(), options) }
    public func close() { database.close() }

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
    /// Records a span for each traced command and query with this tracer.
    public func useTracer(_ tracer: RaftTracer) { self.tracer = tracer }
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
