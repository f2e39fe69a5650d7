#if SQLite
import RaftCore
import Testing

@testable import RaftSQLite

@Suite("Heavy SQL commands")
struct HeavyCommandTests {
    /// Returns a common table expression `n (i)` with the numbers from 1 to `count`.
    static func numbers(_ count: Int) -> String {
        "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(count))"
    }

    /// Returns a database of about 4 MiB.
    private func events() throws -> Bench {
        try Bench(
            """
            CREATE TABLE event (id INTEGER PRIMARY KEY, body); CREATE TABLE wide (a UNIQUE, b UNIQUE, c UNIQUE);
            \(Self.numbers(4000)) INSERT INTO event SELECT i, randomblob(900) FROM n
            """)
    }

    private func summary(of bench: Bench) throws -> [[SQLValue]] {
        try bench.rows(
            """
            SELECT count(*), sum(length(body)), min(body), (SELECT count(*) FROM wide) FROM event;
            SELECT sql FROM sqlite_master
            """)
    }

    @Test(
        "A command beyond the budget of steps, entries or bytes is heavy, and changes nothing (C21)",
        arguments: [
            ("UPDATE event SET body = 1 WHERE id <= 512", false), ("UPDATE event SET body = 1 WHERE id <= 513", true),
            ("DELETE FROM event WHERE id <= 512", false), ("DELETE FROM event", true),
            ("\(numbers(128)) INSERT INTO wide SELECT i, i, i FROM n", false),
            ("\(numbers(129)) INSERT INTO wide SELECT i, i, i FROM n", true),
            ("INSERT INTO event (body) VALUES (zeroblob(1000000))", false),
            ("INSERT INTO wide (a) VALUES (zeroblob(300000))", true),
            ("\(numbers(100_000)) SELECT max(i) FROM n", true),
            ("CREATE TABLE t (a UNIQUE); CREATE VIEW v AS SELECT 1; DROP VIEW v", false),
            ("CREATE TABLE t AS SELECT * FROM event LIMIT 1", true), ("CREATE INDEX i ON event (body)", true),
            ("ALTER TABLE event DROP COLUMN body", true), ("DROP TABLE event", true), ("REINDEX", true),
        ])
    func budget(sql: String, isHeavy: Bool) throws {
        let bench = try events()
        let before = try summary(of: bench)
        let reason = try refusal { try bench.machine.apply(SQLBatch([SQLStatement(sql)]), at: bench.entry) }
        #expect(reason == (isHeavy ? CommandRefused.heavy.description : ""))
        try bench.machine.commit([])
        #expect(try (summary(of: bench) == before) == isHeavy)
    }

    @Test(
        "The large budget has more entries and bytes but no more steps, and stays within its declared growth (C21)",
        arguments: [
            ("UPDATE event SET body = randomblob(4000)", false), ("UPDATE event SET body = zeroblob(4200)", true),
            ("\(numbers(2048)) INSERT INTO wide SELECT random(), random(), random() FROM n", false),
            ("\(numbers(2049)) INSERT INTO wide SELECT i, i, i FROM n", true),
            ("\(numbers(8192)) INSERT INTO event (body) SELECT i FROM n", false),
            ("\(numbers(100_000)) SELECT max(i) FROM n", true),
        ])
    func largeBudget(sql: String, isHeavy: Bool) throws {
        let bench = try events()
        bench.machine.releaseSpace()
        let command = try #require(SQLiteMachine.enlargingBudget(of: SQLBatch([SQLStatement(sql)])))
        #expect(
            try refusal { try bench.machine.apply(command, at: bench.entry) }
                == (isHeavy ? CommandRefused.heavy.description : ""))
        try bench.machine.commit([])
        #expect(bench.machine.database.logBytes <= SQLiteMachine.traits(of: command).maximumGrowth)
        #expect(SQLiteMachine.enlargingBudget(of: SQLBatch([SQLStatement("\(sql); REINDEX")])) == nil)
    }

    @Test("A command with more inserts than the large budget has entries does not try it", arguments: [8192, 8193])
    func tooManyInserts(count: Int) {
        let inserts = Array(repeating: "INSERT INTO t VALUES (1);", count: count)
        let batch = SQLBatch(inserts.map { SQLStatement($0) })
        let script = SQLBatch([SQLStatement("BEGIN;\(inserts.joined())COMMIT")])
        #expect((SQLiteMachine.enlargingBudget(of: batch) != nil) == (count == 8192))
        #expect((SQLiteMachine.enlargingBudget(of: script) != nil) == (count == 8192))
    }

    @Test(
        "On a disk that is low on space, a command within the budget sorts in memory, with the same result (C21)",
        arguments: [
            "SELECT count(*) FROM (SELECT 1 FROM event GROUP BY hex(body) || hex(zeroblob(2000)))",
            "SELECT count(DISTINCT hex(body)) FROM event",
        ])
    func sorts(sql: String) throws {
        func run(minimumFreeBytes: Int) throws -> (rows: [[SQLValue]], diskBytes: Int) {
            let bench = try events()
            bench.options.limits.budget.minimumFreeBytes = minimumFreeBytes
            try bench.restart()
            let meter = WriteMeter(quota: .max)
            let results = try WriteMeter.$current.withValue(meter) {
                try bench.machine.apply(SQLBatch([SQLStatement(sql)]), at: bench.entry)
            }
            return (results[0].rows, meter.peak)
        }
        let onDisk = try run(minimumFreeBytes: 0)
        let inMemory = try run(minimumFreeBytes: .max)
        #expect(onDisk.diskBytes > 1 << 20 && inMemory.diskBytes == 0)
        #expect(onDisk.rows == inMemory.rows)
    }

    @Test(
        "A heavy command is applied only if it fits, and is otherwise rejected with the space it needs (C21)",
        arguments: [
            "UPDATE event SET body = randomblob(900)", "DELETE FROM event WHERE id % 2",
            "CREATE INDEX i ON event (body)", "CREATE TABLE copy AS SELECT * FROM event",
            "CREATE TABLE copy AS SELECT * FROM event; DROP TABLE event; ALTER TABLE copy RENAME TO event",
        ])
    func space(sql: String) throws {
        let bench = try events()
        let before = try summary(of: bench)
        let need = try bench.machine.prepare(heavy: SQLBatch([SQLStatement(sql)]), availableBytes: .max).writtenBytes
        #expect((6 << 20...12 << 20).contains(need))
        for available in [1 << 20, need - 100_000] {
            bench.availableBytes = available
            #expect(try bench.reason(sql).hasPrefix("database or disk is full: the writes need "))
        }
        bench.availableBytes = 1 << 20
        #expect(try bench.reason(sql).contains("MiB if they change every page)"))
        try bench.machine.commit([])
        #expect(try summary(of: bench) == before)
        bench.availableBytes = need + 100_000
        #expect(try bench.reason(sql) == "")
    }

    @Test(
        "A write is heavy if its index entries can be much larger than its row (C21)",
        arguments: [
            ("(n); CREATE INDEX i ON t (n, LOWER (trim(n)))", false), ("(n); CREATE INDEX i ON t (zeroblob(n))", true),
            ("(n); CREATE INDEX i ON t (\"zeroblob\"(n))", true),
            ("(n); CREATE INDEX i ON t (zeroblob -- lower\n(n))", true),
            ("(n UNIQUE, g AS (zeroblob(n)))", false), ("(n, g AS (zeroblob(n)) UNIQUE)", true),
            ("(n, g AS (zeroblob(n))); CREATE INDEX i ON t (lower(g))", true),
            ("(n, g AS (zeroblob(n)) STORED UNIQUE)", false),
        ])
    func computedIndexes(definition: String, isHeavy: Bool) throws {
        let (create, insert) = ("CREATE TABLE t \(definition)", "INSERT INTO t (n) VALUES (10)")
        let expected = isHeavy ? CommandRefused.heavy.description : ""
        let bench = try Bench(create)
        #expect(try refusal { try bench.machine.apply(SQLBatch([SQLStatement(insert)]), at: bench.entry) } == expected)
        guard !definition.contains("CREATE INDEX") else { return }
        let empty = try Bench()
        #expect(
            try refusal { try empty.machine.apply(SQLBatch([SQLStatement("\(create); \(insert)")]), at: empty.entry) }
                == expected)
    }

    @Test("Only the first index builds of a command are free of steps (C21)")
    func indexBuilds() throws {
        let fill = "\(Self.numbers(5000)) INSERT INTO t SELECT i FROM n"
        let bench = try Bench("PRAGMA limit_factor = 100; CREATE TABLE t (a); CREATE INDEX i ON t (a); \(fill)") {
            $0.limits.commandSteps = 10_000
            $0.limits.freeIndexBuilds = 2
        }
        #expect(try bench.reason("REINDEX i; REINDEX i") == "")
        #expect(try bench.reason("REINDEX i; REINDEX i; REINDEX i").contains("10000 steps"))
    }

    @Test("A draft stops at its quota, and dropping a table needs next to no space (C21)")
    func quota() throws {
        let bench = try events()
        bench.machine.releaseSpace()
        bench.availableBytes = 1 << 20
        let flood = SQLBatch([SQLStatement("\(Self.numbers(900)) INSERT INTO wide (a) SELECT randomblob(1e6) FROM n")])
        _ = try bench.machine.prepare(heavy: flood, availableBytes: 1 << 20)
        #expect(bench.machine.database.logBytes <= 1 << 20)
        #expect(try bench.reason("DROP TABLE event") == "")
    }

    @Test("A draft counts the free pages that it uses, also if a later statement frees them again (C21)")
    func freePages() throws {
        let bench = try events()
        try bench.execute("CREATE TABLE copy AS SELECT * FROM event; CREATE TABLE other AS SELECT * FROM event")
        try bench.execute("DROP TABLE copy; DROP TABLE other")
        let rebuild = SQLBatch(["CREATE TABLE copy AS SELECT * FROM event; DROP TABLE event"])
        let need = try bench.machine.prepare(heavy: rebuild, availableBytes: .max).writtenBytes
        #expect((7 << 20...9 << 20).contains(need))
    }

    @Test("A drafted command applies only to the state that its draft saw, also after a restart and a snapshot (C21)")
    func base() throws {
        let bench = try events()
        func drafted() throws -> SQLBatch {
            try bench.machine.prepare(heavy: SQLBatch(["UPDATE event SET body = 0"]), availableBytes: .max).command
        }
        let stale = try drafted()
        try bench.execute("DELETE FROM event WHERE id = 1")
        #expect(try refusal { try bench.apply(stale) } == SQLError.conflict.description)
        try bench.machine.commit([])

        // Neither a refused command counts, nor one whose batch is undone.
        let fresh = try drafted()
        #expect(try bench.reason("INSERT INTO event VALUES (2, 0)") != "")
        try bench.execute("DELETE FROM event WHERE id = 2", commits: false)
        bench.machine.rollback()
        try bench.restart()
        let replica = try Bench()
        let snapshot = try bytes { try bench.machine.snapshot()?.write(to: $0) }
        try replica.machine.install(source(of: snapshot), records: [])
        for member in [bench, replica] { #expect(try member.apply(fresh).map(\.changes) == [3999]) }
        #expect(try bench.machine.database.inspect { try RecordTable.read(from: $0.raw) }.isEmpty)
    }

    @Test("Only the lock's holder may propose a drafted command, which keeps its identity and its encoding (C21)")
    func traits() throws {
        let plain = SQLBatch(["DELETE FROM t"], time: 7)
        var error = SQLError(.full, "no space")
        error.statement = 2
        let inputs = SQLTransaction.Inputs(time: 1, seed: .max, lastRowID: -3, changes: 4, defersForeignKeys: true)
        var connection = ReplicatedConnection.State()
        connection.lastRowID = 11
        connection.changes = 2
        connection.foreignKeys = false
        connection.defersForeignKeys = true
        let transaction = SQLTransaction(base: 9, foreignKeys: false, inputs: [inputs])
        #expect(SQLiteMachine.traits(of: plain).maximumGrowth == CommandBudget.maximumGrowth)
        for outcome in [
            nil, .enlarged, DraftOutcome.fits(base: 5, seed: .max), .rejected(error), .transaction(transaction),
        ] {
            var command = plain
            command.draft = outcome
            if outcome == .transaction(transaction) { command.time = 0 } else { command.connection = connection }
            var encoded: [UInt8] = []
            SQLiteMachine.encodeCommand(command, into: &encoded)
            #expect(try encoded.withUnsafeBytes(SQLiteMachine.decodeCommand) == command)
            #expect(command.withoutVolatileParts == plain.withoutVolatileParts)
            #expect(SQLiteMachine.traits(of: command).needsWriteLock == (outcome != nil))
        }
    }
}
#endif
