#if SQLite
import Foundation
public import GRDB
import RaftCoding
public import RaftCore
import RaftSQLite
public import RaftTracing
import Synchronization

/// The stored state machine that runs a ``GRDBApplication`` on a database file.
///
/// ```swift
/// let raft = try await Raft.start(GRDBMachine(Notes(), at: "data/notes.sqlite"), as: id, …)
/// let id = try await raft.propose("Buy milk")
/// let texts = try await raft.read { db in try String.fetchAll(db, sql: "SELECT text FROM note") }
/// ```
///
/// Only the node calls its methods.
///
/// `@unchecked Sendable`: reads and `health` use only constants, and the tracer, which is set before them. All other
/// calls come one at a time, as `StoredStateMachine` says.
public final class GRDBMachine<Machine: GRDBApplication>: SpaceAwareStateMachine, UpgradeAwareStateMachine,
    StateImporter, @unchecked Sendable
{
    public typealias Command = Machine.Command
    public typealias Output = Machine.Output
    public typealias Query = Machine.Query
    public typealias Answer = Machine.Answer
    public typealias Reader = Database

    /// The timer of the last commit.
    public private(set) var nextTimer: CommandTimer<Command>?
    private let machine: Machine
    private let database: ReplicatedDatabase<GRDBConnection>
    /// The version of the last entry; nil before the first one, and after a rollback or an install.
    private var versionInUse: Int?
    /// The key for random values of the entry at which each version began. A migration may run some entries later,
    /// when the key has been renewed on one member and not on another.
    private var migrationKeys: [Int: RandomKey?] = [:]
    /// The version of the last migration; nil if it must be read from the database.
    private var migratedVersion: Int?
    /// Whether a migration has run without foreign keys since the last commit.
    private var mayHaveViolations = false
    /// The duration of each migration since the last commit, by version. It is reported only if it is committed.
    private var migrations: [Int: Duration] = [:]
    private var tracer = RaftTracer.silent
    private let foreignKeys: ForeignKeyMonitor
    /// The reason why `usableVersion` is not the latest one.
    private let blockedUpgrade = Mutex<RaftProblem?>(nil)

    /// Creates the state machine. The node opens or creates the database and its folders when it starts.
    /// - Parameters:
    ///   - machine: The migrations and commands.
    ///   - path: The database file, on a local disk. Other files have names that begin with it.
    ///   - writeAheadLimit: The size of SQLite's write-ahead log, in bytes, at which long reads are interrupted.
    public convenience init(_ machine: Machine, at path: String, writeAheadLimit: Int = 256 << 20) {
        self.init(
            machine,
            in: ReplicatedDatabase(at: path, logLimit: writeAheadLimit) { uri, isReadOnly in
                try GRDBConnection(uri, isReadOnly: isReadOnly) { try Machine.prepare($0) }
            })
    }

    private init(_ machine: Machine, in database: ReplicatedDatabase<GRDBConnection>) {
        self.machine = machine
        self.database = database
        foreignKeys = ForeignKeyMonitor(database)
    }

    public static var name: String { Machine.name }
    public static var version: Int { Machine.version }
    public var library: String? { database.library }
    public var libraryFingerprint: UInt64? { database.libraryFingerprint }
    public static func traits(of command: Command) -> CommandTraits { Machine.traits(of: command) }
    public var metrics: [StateMachineMetric] { database.metrics }
    public var health: StateHealth {
        var health = database.health
        health.problems += [blockedUpgrade.withLock { $0 }, foreignKeys.problem()].compactMap { $0 }
        return health
    }

    // MARK: Commands

    public func advance(to entry: EntryPosition) {
        guard entry.version != versionInUse else { return }
        versionInUse = entry.version
        migrationKeys.updateValue(entry.randomKey, forKey: entry.version)
    }

    public func apply(_ command: Command, at entry: EntryPosition) throws -> Output {
        advance(to: entry)
        return try tracer.withSpan("sql.command", fields: [.sqlite, .index(entry.index.rawValue)]) {
            try run(command, at: entry)
        }
    }

    private func run(_ command: Command, at entry: EntryPosition) throws -> Output {
        try migrate(to: entry.version)
        do {
            return try database.runCommand(
                at: entry.index, randomKey: entry.randomKey, wallClock: Machine.date(of: command)?.sinceEpoch,
                checksForeignKeys: Machine.checksForeignKeys(in: command)
            ) { try $0.use { try apply(command, in: $0, at: entry) } }
        } catch {
            // The command may have rolled back the whole batch, with its migrations.
            if !migrations.isEmpty { migratedVersion = nil }
            throw error
        }
    }

    private func apply(_ command: Command, in db: Database, at entry: EntryPosition) throws -> Output {
        do {
            return try machine.apply(command, in: db, at: entry)
        } catch let error as DatabaseError where db.isErrorOfProgram(error) {
            throw StepFailed(
                description: "a statement of this program does not work with the schema of version "
                    + "\(entry.version): \(error.message ?? "")")
        }
    }

    public func beginNewCluster(timeSince1970 wallClock: Duration) throws {
        try migrate(to: versionInUse ?? 1)
        let date = Date(timeIntervalSince1970: wallClock / .seconds(1))
        // Only this host runs it, so any key serves.
        var generator = SystemRandomNumberGenerator()
        try database.runCommand(at: .zero, randomKey: RandomKey(using: &generator), wallClock: wallClock) {
            try $0.use { try machine.beginNewCluster(in: $0, at: date) }
        }
    }

    public func commit(_ changes: [StateRecord]) throws {
        let timer: CommandTimer<Command>?
        do {
            if let versionInUse { try migrate(to: versionInUse) }
            timer = try readTimer()
        } catch let error as StorageError where error.code == .corrupt {
            // This error would stop the node. A state machine that halts gets a snapshot instead (rule C18).
            throw StepFailed(description: error.message)
        }
        try database.commit(changes)
        try? database.inspect { $0.didCommit() }
        nextTimer = timer
        if !migrations.isEmpty { reportMigrations() }
        if mayHaveViolations { foreignKeys.suspect() }
        mayHaveViolations = false
    }

    public func rollback() {
        database.rollback()
        migrations = [:]
        versionInUse = nil
        migratedVersion = nil
        // An install on a full disk may not have been able to read it.
        if nextTimer == nil { loadTimer() }
    }

    private func readTimer() throws -> CommandTimer<Command>? {
        guard try (1...max(1, Machine.version)).contains(presentVersion()) else { return nil }
        return try database.inspect { connection in
            do {
                return try connection.use(machine.nextTimer)
            } catch let failure as SQLiteFailure where failure.isRefusal {
                throw StepFailed(description: "nextTimer(in:) failed: \(failure)")
            }
        }
    }

    /// Reads the timer of a state that this process has not written. At an error there is none: that must not keep
    /// the node from voting, and the next commit reports it.
    private func loadTimer() { nextTimer = try? readTimer() }

    // MARK: Migrations

    /// Runs the migrations that the database lacks. They wait for the next command or commit, which can throw.
    private func migrate(to version: Int) throws {
        while case let next = try presentVersion() + 1, next <= version {
            let checksForeignKeys = Machine.checksForeignKeys(inMigrationTo: next)
            // An entry may raise the version by several steps.
            let key = migrationKeys.filter { $0.key >= next }.min { $0.key < $1.key }?.value
            let start = ContinuousClock.now
            do {
                try database.runSetup(step: next, randomKey: key, checksForeignKeys: checksForeignKeys) { connection in
                    try connection.use { db in
                        if checksForeignKeys {
                            try MigrationKeyCheck.run(in: db) { try Machine.migrate(db, to: next) }
                        } else {
                            try Machine.migrate(db, to: next)
                        }
                        try db.setMigratedVersion(next)
                    }
                }
            } catch let error where !(error is StorageError) {
                throw StepFailed(description: "the migration to version \(next) failed: \(error)")
            }
            migratedVersion = next
            migrations[next] = start.duration(to: .now)
            if !checksForeignKeys { mayHaveViolations = true }
        }
    }

    private func reportMigrations() {
        for (version, duration) in exchange(&migrations, with: [:]).sorted(by: { $0.key < $1.key }) {
            tracer.notice(
                .schemaMigrated, "migrated the database to version \(version)",
                fields: [
                    TraceField("raft.version", .int(Int64(version))),
                    TraceField("raft.nanoseconds", .uint(UInt64(clamping: duration.attoseconds / 1_000_000_000))),
                ])
        }
    }

    /// Tries the migrations that the database lacks, and returns the version of the last one that works.
    ///
    /// They run as they will later, but in a temporary database that has the schema and no rows.
    public func usableVersion() -> Int {
        var usable = 1
        do {
            // A corrupt database will be replaced, so the node is like a new one.
            let readable = Result { try presentVersion() }
            let present = database.corruption == nil ? try readable.get() : 0
            usable = max(1, present)
            guard usable < Machine.version else { return Machine.version }
            let copy = makeTemporary()
            defer { copy.close() }
            _ = try copy.open()
            if present > 0 { try copy.createSchema(of: self) }
            for version in present + 1...Machine.version {
                copy.advance(to: EntryPosition(index: .zero, version: version))
                try copy.commit([])
                usable = version
            }
        } catch {
            let problem = RaftProblem(
                "the cluster cannot use version \(usable + 1), because its trial on an empty copy of the schema "
                    + "failed: \(error)",
                advice: error is StorageError
                    ? "remove the cause, and restart the node"
                    : "install a release in which the migration works, also on empty tables, or the previous release")
            blockedUpgrade.withLock { $0 = problem }
        }
        return usable
    }

    private func createSchema(of original: GRDBMachine) throws {
        let version = try original.presentVersion()
        let statements = try original.database.inspect { try $0.use { try $0.statementsOfSchema() } }
        try database.runSetup(step: 0, randomKey: nil) { connection in
            try connection.use { db in
                for statement in statements { try db.execute(sql: statement) }
                try db.setMigratedVersion(version)
            }
        }
        migratedVersion = version
    }

    private func presentVersion() throws -> Int {
        if let migratedVersion { return migratedVersion }
        let version = try database.inspect { try $0.use { try $0.migratedVersion() } }
        migratedVersion = version
        return version
    }

    // MARK: Reads

    public func withReader<Value>(_ body: (Database) throws -> Value) throws -> Value {
        try tracer.withSpan("sql.query", fields: [.sqlite]) { try database.read(body) }
    }

    public func answer(_ query: Query) throws -> Answer {
        do {
            return try withReader { try machine.answer(query, in: $0) }
        } catch let error as SQLError {
            // Only a refusal brings its value, such as the code of the quota, to a caller on another member.
            throw CommandRefused(error)
        }
    }

    // MARK: Files

    public func open() throws -> [StateRecord] {
        let records = try database.open()
        versionInUse = nil
        migratedVersion = nil
        loadTimer()
        foreignKeys.suspect()
        return records
    }

    public func install(_ source: SnapshotSource, records: [StateRecord]) throws {
        versionInUse = nil
        migratedVersion = nil
        try database.install(source, records: records)
        loadTimer()
        foreignKeys.suspect()
    }

    /// Returns whether a file is an SQLite database.
    public func canImport(_ path: String) -> Bool { ReplicatedDatabase<GRDBConnection>.canImport(path) }

    /// Returns a copy of an SQLite database, if it has everything that the migrations create.
    ///
    /// An export says which migrations it has. Any other file must have all of them.
    public func importedState(from path: String, at wallClock: Duration) throws -> ImportedState {
        var version = Machine.version
        return try database.importedState(from: path) { source, trial in
            let (recorded, parts) = try source.use { (try $0.migratedVersion(), Set(try $0.partsOfSchema())) }
            guard recorded <= version else {
                return ["it has version \(recorded), which this program does not know"]
            }
            if recorded > 0 { version = recorded }
            try GRDBMachine(machine, in: trial).migrate(to: version)
            return try trial.inspect { try $0.use { try $0.partsOfSchema() } }.filter { !parts.contains($0) }
                .map { "\($0) is missing, which the migrations create" }
        } finish: {
            Database.statements(toRecord: version)
        }
    }

    public func sync() throws -> @Sendable () throws -> Void {
        try database.sync()
        return {}
    }

    public func measureDisk() -> DiskSpace? { database.measureDisk() }
    public func useDiskReserve(_ bytes: Int) { database.useDiskReserve(bytes) }
    public func releaseSpace() { database.releaseSpace() }
    public func snapshot() throws -> (any SnapshotView)? { try database.snapshot() }
    public func makeTemporary() -> GRDBMachine { GRDBMachine(machine, in: database.makeTemporary()) }
    public func close() { database.close() }

    // MARK: Outputs

    public static func encodeOutput(_ output: Output, into bytes: inout [UInt8]) throws {
        guard Output.self != Void.self else { return }
        guard let output = output as? any Codable else { throw CommandRefused("a \(Output.self) is not Codable") }
        try BinaryCoder.append(output, to: &bytes)
    }

    public static func decodeOutput(_ bytes: UnsafeRawBufferPointer) throws -> Output {
        if let nothing = () as? Output, Output.self == Void.self { return nothing }
        guard let type = Output.self as? any Codable.Type,
            let output = try BinaryCoder.decode(type, from: bytes) as? Output
        else { throw CommandRefused("a \(Output.self) is not Codable") }
        return output
    }
}

extension GRDBMachine: TracedStateMachine {
    /// Records migrations, and a span for each traced command and read, with this tracer. Warns of an SQLite with known
    /// crashes.
    public func useTracer(_ tracer: RaftTracer) {
        self.tracer = tracer
        SQLiteMachine.warnIfLibraryIsOutdated(tracer)
    }
}

extension TraceField {
    fileprivate static var sqlite: TraceField { TraceField("db.system.name", .string("sqlite")) }
}

extension EventKind {
    fileprivate static var schemaMigrated: EventKind {
        EventKind(
            "sql.schema.migrated", id: "6e040e712092429e9cbc0bd635317adf", level: .notice,
            fields: "version nanoseconds",
            "This node has committed a migration of its database. Commands were blocked while it ran.")
    }
}

/// The error for user code that cannot work. It halts the state machine, and is never a refusal.
private struct StepFailed: Error, CustomStringConvertible {
    let description: String
}

extension Date {
    /// The time since 1970 in whole milliseconds, as SQLite counts it; nil if a client has sent an absurd date.
    fileprivate var sinceEpoch: Duration? {
        Int64(exactly: (timeIntervalSince1970 * 1000).rounded()).map { .milliseconds($0) }
    }
}
#endif
