#if SQLite
import Foundation
import GRDBSQLite
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import RaftSQLite
import RaftTesting
import TestHelpers
import Testing

extension RealProcesses {
    /// `SQL_FAULTS` is the number of faults, and `SQL_SEED` the seed of the statements and faults.
    @Suite("SQL under kills and power cuts")
    struct SQLCrashTests {
        @Test(
            "All members end with equal rows. Without time and chance, rows and results are those of plain SQLite")
        func randomStatements() async throws {
            let environment = ProcessInfo.processInfo.environment
            let seed = environment["SQL_SEED"].flatMap { UInt64($0) } ?? UInt64.random(in: 0..<1 << 32)
            let faults = environment["SQL_FAULTS"].flatMap { Int($0) } ?? 4
            print("replay with SQL_SEED=\(seed) SQL_FAULTS=\(faults); the timing of faults will differ")

            let cluster = try await start()
            let client = try cluster.client(timeout: .seconds(120))
            var load = try Load(client, seed: seed)
            try await load.send(RandomSQL.schema)
            var random = SeededRandom(seed: ~seed)
            var cuts = 0
            var lostWrites = 0
            // A power cut just after a sync loses nothing, so further ones follow until one has lost a write.
            for round in 0..<faults + 10 where round < faults || lostWrites == 0 {
                // The first faults are fixed, so that the shortest run has each kind.
                let victims = round == 1 || random.chance(150) ? cluster.ids : [random.pick(cluster.ids)]
                let isCut = round < 2 || round >= faults || random.chance(600)
                let count = round == 0 ? 100 : 10 + random.index(below: 100)
                let moment = try await cluster.wait(for: victims[0]).appliedIndex + 5 + random.index(below: 25)
                // The statements go on while the nodes are killed and started.
                let earlier = load
                async let sent = earlier.sending(count)
                try await cluster.wait(for: victims[0], "applies") { $0.appliedIndex >= moment }
                cluster.kill(victims)
                for id in victims where isCut {
                    lostWrites += try cutPower(of: id, in: cluster, keepsSome: round >= 2 && lostWrites > 0, &random)
                }
                cuts += isCut ? 1 : 0
                // A node that stays away for the whole round often needs a copy.
                if victims.count == 1, round == 0 || random.chance(500) { _ = try await sent }
                for id in victims { try cluster.start(id) }
                load = try await sent
            }
            // A transfer that a kill has interrupted can still pin the log (rule S13), so one attempt may not suffice.
            var attempts = 0
            repeat {
                load = try await forceCopy(in: cluster, load)
                try await cluster.settledLeader()
                attempts += 1
            } while installedSnapshots(in: cluster) == 0 && attempts < 5

            var states: [[SQLResult]] = []
            for id in cluster.ids {
                let member = try cluster.client([id], followsLeader: false).machine(SQLiteMachine.self)
                states.append(try await member.query(RandomSQL.plainTables + RandomSQL.noiseTables, .stale))
                #expect(try await member.query("PRAGMA integrity_check", guarantee: .stale).rows == [["ok"]])
            }
            #expect(states[0] == states[1] && states[0] == states[2])
            let expected = try load.plain.run(RandomSQL.plainTables).get()
            #expect(states[0].prefix(expected.count).map(\.rows) == expected.map(\.rows))

            let copies = installedSnapshots(in: cluster)
            let rows = states[0].reduce(0) { $0 + $1.rows.count }
            print(
                "\(load.compared) commands compared, \(load.refused) of them refused; \(load.noise) with time and "
                    + "chance; \(cuts) power cuts that lost \(lostWrites) writes; "
                    + "\(copies) snapshots installed after \(attempts) attempts; \(rows) rows")
            #expect(lostWrites > 0)
            #expect(copies > 0)
            #expect(load.refused > 0)
            #expect(load.noise > 0)
        }

        private func installedSnapshots(in cluster: ProcessCluster) -> Int {
            cluster.ids.reduce(0) { $0 + cluster.log(of: $1).ranges(of: "raft.snapshot.installed").count }
        }

        /// Has a node miss more entries than the others keep. The random faults do that only sometimes.
        private func forceCopy(in cluster: ProcessCluster, _ load: Load) async throws -> Load {
            cluster.kill([3])
            let load = try await load.sending(30)
            let end = try await cluster.wait(for: cluster.leader()).commitIndex
            for id in [1, 2] {
                try await cluster.wait(for: id, "applies") { $0.appliedIndex >= end }
                let member = try cluster.client([id], followsLeader: false, timeout: .seconds(120))
                _ = try await member.compact()
            }
            try cluster.start(3)
            return load
        }

        private func start() async throws -> ProcessCluster {
            // A power cut also undoes the unsynced writes to a log in SQLite.
            let cluster = try ProcessCluster.make(storages: StorageMix.mixed)
            let library = cluster.path("power.so")
            let source = packageDirectory + "/Tests/Server/IntegrationTests/Faults/power.c"
            let compiler = try ChildProcess(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"])
            try #require(try await compiler.waitForExit() == 0, "the fault library compiles")
            cluster.set([
                "machine.module": "sql", "raft.snapshotEntries": "60", "raft.logRetained": "10",
                "raft.logPinned": "10", "raft.logPinnedBytes": "0", "raft.snapshotChunkBytes": "16KiB",
            ])
            for id in cluster.ids {
                let undo = cluster.path("undo-\(id)")
                try FileManager.default.createDirectory(atPath: undo, withIntermediateDirectories: true)
                cluster.set(environment: ["LD_PRELOAD": library, "RAFT_UNDO": undo], of: [id])
            }
            try cluster.startAll()
            return cluster
        }

        /// Undoes the writes to a killed node's database that were not synced: see `power.c`.
        /// - Parameter keepsSome: Whether the first of these writes may have reached the disk.
        /// - Returns: The number of lost writes.
        private func cutPower(
            of id: Int, in cluster: ProcessCluster, keepsSome: Bool, _ random: inout SeededRandom
        ) throws -> Int {
            var lost = 0
            for name in try FileManager.default.contentsOfDirectory(atPath: cluster.path("undo-\(id)")).sorted() {
                let log = try Data(contentsOf: URL(filePath: cluster.path("undo-\(id)/\(name)")))
                try FileManager.default.removeItem(atPath: cluster.path("undo-\(id)/\(name)"))
                var records: [(size: Int, offset: Int, bytes: Data)] = []
                var place = 0
                while place + 24 <= log.count {
                    let head = [0, 8, 16].map { field in
                        log.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: place + field, as: Int.self) }
                    }
                    place += 24 + head[2]
                    // The change of an incomplete record has not begun.
                    if place <= log.count { records.append((head[0], head[1], log[(place - head[2])..<place])) }
                }
                let file = try FileHandle(forUpdating: URL(filePath: cluster.path("\(id)/\(name)")))
                let kept = keepsSome && random.chance(500) ? random.index(below: records.count + 1) : 0
                for record in records.dropFirst(kept).reversed() {
                    try file.seek(toOffset: UInt64(record.offset))
                    try file.write(contentsOf: record.bytes)
                    try file.truncate(atOffset: UInt64(record.size))
                    lost += 1
                }
                try file.close()
            }
            return lost
        }
    }
}

/// Clients that send random statements, each exactly once.
private struct Load: Sendable {
    let plain: PlainSQLite
    private(set) var compared = 0
    private(set) var refused = 0
    private(set) var noise = 0
    private var statements: RandomSQL
    private let sessions: [RaftClientSession]

    init(_ client: RaftClient, seed: UInt64) throws {
        plain = try PlainSQLite()
        statements = RandomSQL(random: SeededRandom(seed: seed))
        sessions = (0..<3).map { _ in client.makeSession() }
    }

    /// Sends `count` commands that are compared. Two commands with time and chance go beside each, into the same
    /// batches of the log.
    func sending(_ count: Int) async throws -> Load {
        var load = self
        for _ in 0..<count {
            let first = load.statements.noise()
            let second = load.statements.noise()
            async let one = Self.outcome(of: first, in: sessions[1])
            async let two = Self.outcome(of: second, in: sessions[2])
            try await load.send(load.statements.batch())
            load.noise += try await [one, two].count { (try? $0.get()) != nil }
        }
        return load
    }

    /// Sends a batch to the cluster and to plain SQLite, and requires equal outcomes.
    mutating func send(_ batch: [SQLStatement]) async throws {
        let found: Outcome
        do {
            found = try await Self.outcome(of: batch, in: sessions[0])
        } catch let error as RaftError where error.code == .refused && error.message.contains("same heavy command") {
            // The leader was killed during the trial of a schema change, and leads again (rule C21). The
            // comparison of the schemas at the end shows that it was not applied.
            return
        }
        let expected = plain.run(batch)
        try #require(found == expected, "command \(compared): \(batch)")
        compared += 1
        if case .failure = found { refused += 1 }
    }

    private static func outcome(of batch: [SQLStatement], in session: RaftClientSession) async throws -> Outcome {
        do {
            return .success(try await session.machine(SQLiteMachine.self).execute(batch))
        } catch {
            guard let refusal = error.refusal(as: SQLError.self) else { throw error }
            // Plain SQLite does not give this advice.
            let advice = "; if that is a text, write it in single quotes"
            return .failure(Refusal(message: refusal.message.replacing(advice, with: "")))
        }
    }
}

private struct Refusal: Error, Equatable { var message: String }
private typealias Outcome = Result<[SQLResult], Refusal>

/// Makes statements. Only the tables `noise` and `echo` depend on time and chance.
private struct RandomSQL {
    var random: SeededRandom

    static let schema: [SQLStatement] = [
        """
        CREATE TABLE account (id INTEGER PRIMARY KEY, name TEXT UNIQUE, balance INT NOT NULL CHECK (balance >= 0))
        """,
        """
        CREATE TABLE item (id INTEGER PRIMARY KEY AUTOINCREMENT, data,
            owner REFERENCES account ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED)
        """,
        "CREATE TABLE tag (name TEXT PRIMARY KEY, uses INT, twice AS (2 * uses)) WITHOUT ROWID",
        "CREATE TABLE audit (account, change, inserted)",
        """
        CREATE TRIGGER moved AFTER UPDATE OF balance ON account BEGIN
            INSERT INTO audit VALUES (new.id, new.balance - old.balance, last_insert_rowid());
            SELECT RAISE(ROLLBACK, 'too rich') WHERE new.balance > 900;
            SELECT RAISE(FAIL, 'unlucky') WHERE new.balance % 13 = 7;
        END
        """,
        "CREATE TABLE noise (n UNIQUE, at DEFAULT CURRENT_TIMESTAMP, dice DEFAULT (random()), salt)",
        "CREATE TABLE echo (at, dice, counters)",
        """
        CREATE TRIGGER echoed AFTER INSERT ON noise BEGIN
            INSERT INTO echo VALUES (strftime('%H:%M:%f', 'now'), randomblob(8), changes() || total_changes());
            SELECT RAISE(ROLLBACK, 'bad luck') WHERE random() % 10 = 0;
        END
        """,
    ]
    static let plainTables: [SQLStatement] =
        ["account", "item", "tag", "audit", "sqlite_sequence"].map { SQLStatement("SELECT * FROM \($0)") }
        + ["SELECT name, sql FROM sqlite_master WHERE name NOT GLOB '*_raft*' ORDER BY name"]
    static let noiseTables: [SQLStatement] = ["SELECT rowid, * FROM noise", "SELECT rowid, * FROM echo"]

    mutating func batch() -> [SQLStatement] { (0...random.index(below: 3)).map { _ in statement() } }

    private mutating func statement() -> SQLStatement {
        let id = number(30)
        let other = number(30)
        let amount = number(400)
        let value = value()
        let name = SQLValue.text("n\(random.index(below: 40))")
        let or = random.pick(["", "", "OR IGNORE", "OR REPLACE", "OR FAIL", "OR ROLLBACK"])
        let extra = random.index(below: 3)
        return switch random.index(below: 22) {
        case 0...3: SQLStatement("INSERT \(or) INTO account VALUES (?, ?, ?)", [id, name, amount])
        case 4: SQLStatement("INSERT \(or) INTO account (name, balance) VALUES (?, 5) RETURNING id", [name])
        case 5, 6: SQLStatement("UPDATE \(or) account SET balance = balance + ? WHERE id = ?", [amount, id])
        case 7: SQLStatement("UPDATE \(or) account SET balance = balance - 40 WHERE id % 7 = ? % 7", [id])
        case 8: SQLStatement("DELETE FROM account WHERE id = ? RETURNING *", [id])
        case 9...11: SQLStatement("INSERT INTO item (data, owner) VALUES (?, ?)", [value, id])
        case 12: SQLStatement("UPDATE item SET owner = ? WHERE owner = ?", [id, other])
        case 13:
            SQLStatement(
                "INSERT INTO tag VALUES (?, 1) ON CONFLICT DO UPDATE SET uses = uses + 1 RETURNING twice", [name])
        case 14: "DELETE FROM audit WHERE rowid <= (SELECT max(rowid) - 50 FROM audit)"
        case 15: "SELECT owner, count(*), rank() OVER (ORDER BY sum(length(data))) FROM item GROUP BY owner"
        case 16: SQLStatement("SELECT * FROM account WHERE name LIKE ? || '%' AND balance > 9", [name])
        case 17:
            SQLStatement(
                random.pick([
                    "CREATE INDEX extra\(extra) ON account (balance, name)", "DROP INDEX extra\(extra)",
                    "CREATE TRIGGER extra\(extra) AFTER INSERT ON item BEGIN DELETE FROM tag WHERE uses > 3; END",
                    "DROP TRIGGER IF EXISTS extra\(extra)",
                ]))
        case 18:
            SQLStatement(
                random.pick([
                    "CREATE TABLE copy AS SELECT id, name FROM account", "DROP TABLE copy",
                    "ALTER TABLE copy ADD COLUMN c\(extra) DEFAULT 7 CHECK (id >= 0)",
                    "ALTER TABLE copy DROP COLUMN c\(extra)", "ALTER TABLE copy RENAME c\(extra) TO c0",
                ]))
        case 19: "SELECT * FROM copy"
        case 20: SQLStatement("SELECT last_insert_rowid(), value, ? FROM json_each('[1, 2.5, \"x\"]')", [value])
        default: SQLStatement("INSERT INTO account VALUES (?, 'mismatch', 1)", [value])
        }
    }

    mutating func noise() -> [SQLStatement] {
        switch random.index(below: 8) {
        case 0: ["DELETE FROM noise WHERE random() % 4 = 0", "DELETE FROM echo WHERE random() % 4 = 0"]
        case 1: ["UPDATE OR ROLLBACK noise SET n = random() % 300, at = julianday() WHERE random() % 9 = 0"]
        default:
            [SQLStatement("INSERT INTO noise (n, salt) VALUES (random() % 300, randomblob(?))", [number(3000)])]
        }
    }

    private mutating func number(_ limit: Int) -> SQLValue { .integer(Int64(random.index(below: limit))) }

    private mutating func value() -> SQLValue {
        let blob = [UInt8](repeating: UInt8(random.index(below: 256)), count: random.index(below: 6000))
        let choices = [.null, number(1000), .real(Double(random.next()) / 7e9), "", "é\0'", .blob([]), .blob(blob)]
        return random.pick(choices)
    }
}

/// A database in memory that shares no code with the state machine.
///
/// `@unchecked Sendable`: one task at a time uses it.
private final class PlainSQLite: @unchecked Sendable {
    private var db: OpaquePointer?

    init() throws {
        try #require(sqlite3_open(":memory:", &db) == SQLITE_OK)
        sqlite3_exec(db, "PRAGMA foreign_keys = ON", nil, nil, nil)
    }

    deinit { sqlite3_close(db) }

    /// Runs statements as one transaction.
    func run(_ statements: [SQLStatement]) -> Outcome {
        sqlite3_set_last_insert_rowid(db, 0)
        do {
            return .success(Array(try (["BEGIN"] + statements + ["COMMIT"]).map(run).dropFirst().dropLast()))
        } catch {
            sqlite3_exec(db, "ROLLBACK", nil, nil, nil)
            return .failure(error)
        }
    }

    private func run(_ statement: SQLStatement) throws(Refusal) -> SQLResult {
        var refusal: Refusal { Refusal(message: String(cString: sqlite3_errmsg(db))) }
        var prepared: OpaquePointer?
        guard sqlite3_prepare_v2(db, statement.sql, -1, &prepared, nil) == SQLITE_OK else { throw refusal }
        defer { sqlite3_finalize(prepared) }
        let copy = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        for (number, value) in zip(Int32(1)..., statement.parameters) {
            switch value {
            case .null: break
            case .integer(let value): sqlite3_bind_int64(prepared, number, value)
            case .real(let value): sqlite3_bind_double(prepared, number, value)
            case .text(let text): sqlite3_bind_text(prepared, number, text, Int32(text.utf8.count), copy)
            case .blob(let bytes): sqlite3_bind_blob(prepared, number, bytes + [0], Int32(bytes.count), copy)
            }
        }
        let columns = 0..<sqlite3_column_count(prepared)
        var result = SQLResult(columns: columns.map { String(cString: sqlite3_column_name(prepared, $0)) })
        result.declaredTypes = columns.map { sqlite3_column_decltype(prepared, $0).map { String(cString: $0) } }
        while case let code = sqlite3_step(prepared), code != SQLITE_DONE {
            guard code == SQLITE_ROW else { throw refusal }
            result.rows.append(columns.map { value(of: $0, in: prepared) })
        }
        if ["INSERT", "UPDATE", "DELETE"].contains(where: statement.sql.hasPrefix) {
            result.changes = Int(sqlite3_changes(db))
        }
        result.lastRowID = sqlite3_last_insert_rowid(db)
        return result
    }

    private func value(of column: Int32, in row: OpaquePointer?) -> SQLValue {
        var bytes: [UInt8] {
            let start = sqlite3_column_blob(row, column)
            return [UInt8](UnsafeRawBufferPointer(start: start, count: Int(sqlite3_column_bytes(row, column))))
        }
        return switch sqlite3_column_type(row, column) {
        case SQLITE_INTEGER: .integer(sqlite3_column_int64(row, column))
        case SQLITE_FLOAT: .real(sqlite3_column_double(row, column))
        case SQLITE_TEXT: .text(String(decoding: bytes, as: UTF8.self))
        case SQLITE_BLOB: .blob(bytes)
        default: .null
        }
    }
}
#endif
