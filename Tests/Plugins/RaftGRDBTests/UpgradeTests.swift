#if SQLite
import GRDBSQLite
import RaftGRDB
import RaftMemory
import RaftService
import RaftTesting
import RaftTracing
import TestHelpers
import Testing

/// The differences between the releases of ``Library``.
private protocol Release: Sendable {
    static var version: Int { get }
    /// The migration to version 2.
    static var migration: String { get }
    static var checksForeignKeys: Bool { get }
    /// Returns the statement that adds an author while this version is in use.
    static func insert(in version: Int) -> String
}

extension Release {
    static var version: Int { 2 }
    static var migration: String {
        """
        CREATE TABLE new (id INTEGER PRIMARY KEY, stars NOT NULL DEFAULT 0);
        INSERT INTO new (id) SELECT id FROM author; DROP TABLE author; ALTER TABLE new RENAME TO author
        """
    }
    static var checksForeignKeys: Bool { false }
    static func insert(in version: Int) -> String { "INSERT INTO author (id) VALUES (?)" }
}

private enum First: Release { static let version = 1 }
private enum Rebuilding: Release {}
private enum Unpaused: Release { static let checksForeignKeys = true }
private enum Orphaning: Release { static let migration = "DELETE FROM author WHERE id = 1" }
private enum Typo: Release { static let migration = "ALTER TABLE autor ADD stars" }
private enum Dated: Release { static let migration = "INSERT INTO author VALUES (strftime('%s'))" }
private enum Committing: Release { static let migration = "COMMIT" }
private enum Unique: Release { static let migration = "CREATE UNIQUE INDEX one ON book (author)" }
private enum Forgetful: Release {
    static func insert(in version: Int) -> String { "INSERT INTO author (id, stars) VALUES (?, 0)" }
}
private enum Impatient: Release {
    static func insert(in version: Int) -> String { "INSERT INTO author (id) VALUES (? + 1)" }
}

private enum LibraryCommand: Codable {
    /// Adds an author with two books.
    case add(Int)
    case run(String, checksForeignKeys: Bool = true)
    case rate
}

private struct Library<Kind: Release>: GRDBApplication {
    static var name: String { "Library" }
    static var version: Int { Kind.version }
    static func traits(of command: LibraryCommand) -> CommandTraits {
        if case .rate = command { CommandTraits(version: 2, role: .operate) } else { CommandTraits() }
    }
    static func checksForeignKeys(inMigrationTo version: Int) -> Bool { Kind.checksForeignKeys }

    static func checksForeignKeys(in command: LibraryCommand) -> Bool {
        if case .run(_, let checksForeignKeys) = command { checksForeignKeys } else { true }
    }

    static func migrate(_ db: Database, to version: Int) throws {
        let first = """
            CREATE TABLE author (id INTEGER PRIMARY KEY);
            CREATE TABLE book (id INTEGER PRIMARY KEY AUTOINCREMENT, author REFERENCES author ON DELETE CASCADE)
            """
        try db.execute(sql: version == 1 ? first : Kind.migration)
    }

    func apply(_ command: LibraryCommand, in db: Database, at entry: EntryPosition) throws {
        switch command {
        case .add(let id):
            try db.execute(sql: Kind.insert(in: entry.version), arguments: [id])
            try db.execute(sql: "INSERT INTO book (author) VALUES (?1), (?1)", arguments: [db.lastInsertedRowID])
        case .run(let sql, _): try db.execute(sql: sql)
        case .rate: try db.execute(sql: "UPDATE author SET stars = stars + 1")
        }
    }

    func answer(_ sql: String, in db: Database) throws -> [String] { try db.texts(sql) }
}

@Suite("Upgrades of a state machine on SQLite", .timeLimit(.minutes(2)))
struct UpgradeTests {
    private let directory: TemporaryDirectory
    private let books = "SELECT count(*) FROM book"

    init() throws { directory = try TemporaryDirectory() }

    private func store<Kind: Release>(_: Kind.Type) -> GRDBMachine<Library<Kind>> {
        GRDBMachine(Library(), at: directory.path + "/state")
    }

    @Test("The application names the version and the role that a command needs (C10, N3)")
    func needs() throws {
        enum Plain: Release {}
        typealias Machine = GRDBMachine<Library<Plain>>
        let needs = try Machine.encoded(.rate).withUnsafeBytes { try Machine._traits(ofEncoded: $0) }
        #expect(needs.version == 2 && needs.role == .operate)
        #expect(Machine.traits(of: .add(1)).role == .write)
    }

    /// Returns a cluster that uses version 1, and has two authors.
    private func cluster<Kind: Release>(_ kind: Kind.Type) async throws -> TestCluster<GRDBMachine<Library<Kind>>> {
        let first = TestCluster(store(First.self))
        for id in [1, 2] { try await first.propose(.add(id)) }
        first.close()
        return TestCluster(store(kind), version: 1)
    }

    @Test("An outdated SQLite is an event, and so is a migration when it is committed, but not when tried or undone")
    func events() throws {
        let sink = MemorySink()
        let machine = store(Rebuilding.self)
        _ = try machine.open()
        defer { machine.close() }
        machine.useTracer(RaftTracer(sink: sink, level: .info))
        #expect(machine.usableVersion() == 2)
        try machine.apply(.add(1), at: EntryPosition(index: 1, version: 2))
        machine.rollback()
        machine.advance(to: EntryPosition(index: 1, version: 1))
        try machine.commit([])
        let warnings = sqlite3_libversion_number() < 3_042_000 ? ["sql.library.outdated"] : []
        #expect(sink.events.map(\.kind.name) == warnings + ["sql.schema.migrated"])
        #expect(sink.events.last?.fields.contains(TraceField("raft.version", .int(1))) == true)
    }

    // MARK: Foreign keys

    @Test("A migration that rebuilds a table keeps the rows of its children, and later commands check keys again")
    func rebuild() async throws {
        let cluster = try await cluster(Rebuilding.self)
        #expect(await #expect(throws: RaftError.self) { try await cluster.propose(.rate) }?.code == .notSupported)
        try cluster.raiseVersion()
        try await cluster.propose(.rate)
        #expect(try await cluster.query("\(books); SELECT sum(stars) FROM author") == ["4", "2"])
        try await cluster.propose(.run("DELETE FROM author WHERE id = 1"))
        #expect(try await cluster.query(books) == ["2"])
    }

    @Test("A rebuild of a parent with foreign keys on is found before its version is used (C10)")
    func unpaused() async throws { try await expectBlocked(Unpaused.self, by: "checksForeignKeys(inMigrationTo:)") }

    @Test("The violations of a migration are a problem, also after a restart, until they are repaired")
    func violations() async throws {
        let expected = [
            "a migration has left violations of foreign keys: 2 rows of book without a parent in author"
        ]
        let cluster = try await cluster(Orphaning.self)
        try cluster.raiseVersion()
        #expect(await eventually { cluster.machine.health.problems.map(\.message) == expected })
        cluster.close()
        let restarted = TestCluster(store(Orphaning.self))
        #expect(await eventually { restarted.machine.health.problems.map(\.message) == expected })
        try await restarted.propose(.run("INSERT INTO author VALUES (1)"))
        #expect(await eventually { restarted.machine.health.problems.isEmpty })
    }

    @Test("A command without foreign keys can rebuild a table, but must leave no violation")
    func command() async throws {
        let cluster = try await cluster(First.self)
        try await cluster.propose(.run(Rebuilding.migration, checksForeignKeys: false))
        let error = await #expect(throws: RaftError.self) {
            try await cluster.propose(.run(Orphaning.migration, checksForeignKeys: false))
        }
        #expect(error?.code == .refused)
        #expect(try await cluster.query("\(books); SELECT count(stars) FROM author") == ["4", "2"])
    }

    @Test("A command with foreign keys runs their actions when it drops a parent, as in SQLite")
    func cascadingCommand() async throws {
        let cluster = try await cluster(First.self)
        try await cluster.propose(.run(Rebuilding.migration))
        #expect(try await cluster.query(books) == ["0"])
    }

    // MARK: Trials of migrations

    private func expectBlocked(_ kind: (some Release).Type, by reason: String) async throws {
        let cluster = try await cluster(kind)
        let error = #expect(throws: RaftError.self) { try cluster.raiseVersion() }
        #expect(error?.code == .notSupported && error?.message.contains(reason) == true, "\(error as Any)")
        try await cluster.propose(.add(3))
        #expect(cluster.version == 1 && !directory.contents.contains { $0.contains("temporary") })
    }

    @Test("A migration with a typo is found before its version is used (C10)")
    func typo() async throws { try await expectBlocked(Typo.self, by: "version 2 failed: no such table: autor") }

    @Test("A migration that needs the time is found before its version is used (C10)")
    func dated() async throws { try await expectBlocked(Dated.self, by: "uses the current time") }

    @Test("A migration that ends its transaction is found before its version is used (C10)")
    func committing() async throws { try await expectBlocked(Committing.self, by: "version 2 failed") }

    @Test("The trial has every kind of object in the schema and no rows, so real rows can still halt (C10, C11)")
    func emptyCopy() async throws {
        let cluster = try await cluster(Unique.self)
        let objects = """
            CREATE VIRTUAL TABLE words USING fts5(text); CREATE VIEW names AS SELECT id FROM author;
            CREATE TRIGGER named INSTEAD OF INSERT ON names BEGIN INSERT INTO words VALUES (new.id); END;
            CREATE TABLE tag (name UNIQUE); CREATE INDEX tags ON tag (lower(name)); ANALYZE
            """
        try await cluster.propose(.run(objects))
        #expect(#expect(throws: RaftError.self) { try cluster.raiseVersion() }?.code == .halted)
    }

    @Test("A node does not offer a version whose migration fails, and the former release can return (C10)")
    func node() async throws {
        let sink = MemorySink()
        func live(_ kind: (some Release).Type, adding id: Int) async throws -> Int {
            let node = try await Raft.start(
                store(kind), as: 1, storage: .lmdb(at: directory.path + "/log"),
                transport: .memory("1", on: MemoryNetwork()), tracer: RaftTracer(sink: sink, level: .error))
            try await node.bootstrap([1: "memory:1"])
            try await node.wait(for: .role(.leader))
            try await node.propose(.add(id))
            // The leader raises the version before it answers this.
            _ = try? await node.change([.raiseVersion])
            let version = await node.status().membership.machineVersion
            await node.shutdown()
            return version
        }
        #expect(try await live(Typo.self, adding: 1) == 1)
        #expect(try await live(First.self, adding: 2) == 1)
        #expect(try await live(Typo.self, adding: 3) == 1)
        #expect(try await live(Rebuilding.self, adding: 4) == 2)
        #expect(sink.events(of: .upgradeBlocked).count == 2)
    }

    // MARK: Mistakes of a new release

    @Test("A release that uses a column before its migration halts, and does not skip the command (C7)")
    func missingColumn() async throws {
        let cluster = try await cluster(Forgetful.self)
        let error = await #expect(throws: RaftError.self) { try await cluster.propose(.add(3)) }
        #expect(error?.code == .halted && error?.message.contains("has no column named stars") == true)
    }

    private func finding<Kind: Release>(upgradingTo _: Kind.Type) async -> String? {
        let suite = StoredStateMachineConformance(
            make: { GRDBMachine(Library<Kind>(), at: $0 + "/state") },
            command: { $0.chance(200) ? .rate : .add($0.index(below: 20)) },
            state: { try $0.texts("SELECT * FROM author; SELECT * FROM book") }
        ).upgrading { GRDBMachine(Library<First>(), at: $0 + "/state") }
        do { try await suite.check(only: ["rolling-upgrade"]).requireConformance() } catch { return "\(error)" }
        return nil
    }

    @Test("The suite passes a correct upgrade, and finds a column or an effect that comes too early (C10)")
    func suite() async {
        #expect(await finding(upgradingTo: Rebuilding.self) == nil)
        #expect(await finding(upgradingTo: Forgetful.self)?.contains("has no column named stars") == true)
        #expect(await finding(upgradingTo: Impatient.self)?.contains("have different digests") == true)
    }
}
#endif
