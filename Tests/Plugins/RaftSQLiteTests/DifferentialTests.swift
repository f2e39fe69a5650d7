#if SQLite
import GRDBSQLite
import RaftCore
import RaftTesting
import TestHelpers
import Testing

@testable import RaftSQLite

/// Compares a ``ReplicatedConnection`` with a connection of SQLite itself.
///
/// The comments name each difference that is allowed for. The guide *SQL from other languages* lists them all.
@Suite("Random scripts on a replicated and on a local connection")
struct DifferentialTests {
    @Test("Both give the same rows, errors and counts", arguments: 1...(isProving ? 400 : 24) as ClosedRange<UInt64>)
    func script(seed: UInt64) async throws {
        let directory = try TemporaryDirectory()
        let cluster = TestCluster(SQLiteMachine(at: directory.path + "/db"))
        defer { withExtendedLifetime(directory) { cluster.close() } }
        let local = try RawConnection(":memory:", isReadOnly: false)
        defer { local.close() }
        var connection = ReplicatedConnection(to: cluster)
        var history: [String] = []

        func compare(_ sql: String) async throws -> Outcome {
            history.append(sql)
            let expected = local.outcome(of: sql)
            let found = await connection.outcome(of: sql)
            try #require(found == expected, "seed \(seed):\n\(history.joined(separator: ";\n"))")
            // Difference: a failed COMMIT closes its transaction.
            if case .failure(SQLITE_CONSTRAINT, _) = expected, sql == "COMMIT" || sql.hasPrefix("RELEASE") {
                try local.execute("ROLLBACK")
            }
            try #require(await connection.isAutocommit == !local.isInTransaction, "seed \(seed), after \(sql)")
            // As with a baton, only the state lasts between two transactions.
            if !local.isInTransaction {
                connection = ReplicatedConnection(to: cluster, state: await connection.state)
            }
            return expected
        }

        /// A whole transaction commits exactly if all its statements succeed locally, and with the same results.
        func compare(transaction: [String]) async throws {
            history.append("/* whole */ " + transaction.joined(separator: "; "))
            let defers = try local.run("PRAGMA defer_foreign_keys")
            var expected: [Outcome] = []
            for sql in transaction {
                let outcome = local.outcome(of: sql)
                guard case .rows = outcome else { break }
                expected.append(outcome)
            }
            let found = try await connection.execute(transaction: transaction.map { SQLStatement($0) })
            let hasCommitted = expected.count == transaction.count
            try #require(
                found?.map(Outcome.init) == (hasCommitted ? expected : nil),
                "seed \(seed):\n\(history.joined(separator: ";\n"))")
            if hasCommitted {
                _ = try await compare("SELECT changes()")
            } else {
                try local.execute((local.isInTransaction ? "ROLLBACK;" : "") + "PRAGMA defer_foreign_keys = \(defers)")
            }
        }

        var script = RandomScript(seed: seed)
        for sql in script.start + (0..<120).flatMap({ _ in script.next() }) + ["COMMIT"] + RandomScript.queries {
            if sql.hasPrefix("BEGIN") || sql == "COMMIT", !local.isInTransaction {
                try await compare(transaction: script.wholeTransaction())
            }
            let wereCountsEqual = await connection.state.changes == sqlite3_changes64(local.handle)
            let outcome = try await compare(sql)
            if sql.hasPrefix("DROP"), case .rows = outcome, wereCountsEqual {
                _ = try await compare("SELECT changes()")
            }
            guard ["INSERT", "REPLACE", "UPDATE", "DELETE"].contains(where: sql.hasPrefix) else { continue }
            // Difference: failed statements leave the counters as they are.
            switch outcome {
            case .rows where sql.hasPrefix("INSERT") && sqlite3_changes(local.handle) > 0:
                _ = try await compare("SELECT changes(), last_insert_rowid()")
            case .rows, .failure(SQLITE_CONSTRAINT, _): _ = try await compare("SELECT changes()")
            case .failure: break
            }
        }
    }
}

extension DifferentialTests {
    private static let upsert = """
        CREATE TRIGGER r AFTER INSERT ON t BEGIN
            UPDATE n SET count = count + 1 WHERE a = new.a; INSERT INTO n SELECT new.a, 1 WHERE changes() = 0;
        END
        """

    @Test(
        "Counters and pragmas have SQLite's values, in a transaction and outside",
        arguments: [
            ["DROP TABLE p", "SELECT changes()"],
            ["DELETE FROM p", "INSERT INTO t VALUES (1)", "DROP TABLE p", "SELECT changes()"],
            ["DROP TABLE c", "SELECT changes()", "DROP TABLE p", "SELECT changes()"],
            ["CREATE VIRTUAL TABLE v USING rtree (id, x, y)", "SELECT changes(), last_insert_rowid()"],
            ["CREATE VIRTUAL TABLE v USING fts5 (a)", "SELECT changes(), last_insert_rowid()"],
            ["ANALYZE", "SELECT changes()", "ALTER TABLE p RENAME TO q", "SELECT changes(), last_insert_rowid()"],
            [upsert, "INSERT INTO t VALUES (7), (8), (7)", "SELECT * FROM n", "SELECT last_insert_rowid()"],
            [upsert, "INSERT INTO t VALUES (changes()), (changes())", "SELECT * FROM t", "SELECT changes()"],
            ["SELECT count(*) FROM sqlite_master WHERE name = 'p' AND rootpage IS NOT NULL"],
            ["PRAGMA defer_foreign_keys = ON", "SELECT 1", "PRAGMA defer_foreign_keys"],
            ["PRAGMA defer_foreign_keys = ON", "; SELECT count(*) FROM p", "PRAGMA defer_foreign_keys"],
            ["PRAGMA defer_foreign_keys = ON", "PRAGMA user_version", "PRAGMA defer_foreign_keys"],
            ["PRAGMA threads = 0", "PRAGMA cache_size = 7"],
        ], [false, true])
    func values(script: [String], isInTransaction: Bool) async throws {
        let directory = try TemporaryDirectory()
        let cluster = TestCluster(SQLiteMachine(at: directory.path + "/db"))
        defer { withExtendedLifetime(directory) { cluster.close() } }
        let local = try RawConnection(":memory:", isReadOnly: false)
        let connection = ReplicatedConnection(to: cluster)
        let start = [
            "PRAGMA foreign_keys = ON", "CREATE TABLE p (id INTEGER PRIMARY KEY)", "CREATE TABLE c (p REFERENCES p)",
            "CREATE TABLE t (a)", "CREATE TABLE n (a, count)", "INSERT INTO p VALUES (1), (2), (3)",
            isInTransaction ? "BEGIN" : "SELECT 1", "INSERT INTO t VALUES (1), (2)",
        ]
        for sql in start + script + (isInTransaction ? ["COMMIT"] : []) + ["SELECT * FROM n"] {
            let expected = local.outcome(of: sql)
            if case .failure = expected { Issue.record("SQLite rejects \(sql): \(expected)") }
            #expect(await connection.outcome(of: sql) == expected, "\(sql)")
        }
    }
}

private enum Outcome: Equatable {
    case rows([[SQLValue]], columns: [String], types: [String?])
    case failure(Int32, String)

    init(_ result: SQLResult) {
        let types = result.columns.indices.map { result.declaredTypes.dropFirst($0).first ?? nil }
        self = .rows(result.rows, columns: result.columns, types: types)
    }
}

/// Statements on a parent, a child and a grandchild, with few values, so that constraints often fail.
private struct RandomScript {
    static let queries = ["p", "c", "g"].map { "SELECT * FROM \($0) ORDER BY id" }

    private var random: SeededRandom
    /// Whether the schema defers keys, or else the pragma does. Difference: the two kinds of violation do not cancel.
    private let hasDeferredKeys: Bool

    init(seed: UInt64) {
        random = SeededRandom(seed: seed)
        hasDeferredKeys = seed.isMultiple(of: 2)
    }

    /// Difference: without the pragma, foreign keys are on.
    var start: [String] {
        mutating get { ["PRAGMA foreign_keys = ON", create("p"), create("c"), create("g")] }
    }

    private mutating func create(_ table: String, as name: String? = nil) -> String {
        let actions = ["CASCADE", "CASCADE", "SET NULL", "RESTRICT", "NO ACTION"]
        let key =
            "REFERENCES \(table == "g" ? "c" : "p") ON DELETE \(random.pick(actions)) ON UPDATE \(random.pick(actions))"
            + (hasDeferredKeys ? random.pick(["", " DEFERRABLE INITIALLY DEFERRED"]) : "")
        let column = "a INT \(table == "p" ? "UNIQUE" : key)"
        return "CREATE TABLE IF NOT EXISTS \(name ?? table) (id INTEGER PRIMARY KEY, \(column))"
    }

    private mutating func write() -> String {
        let table = random.pick(["p", "p", "c", "c", "g"])
        let id = random.pick([1, 2, 3, 4])
        let value = random.pick(["1", "2", "3", "4", "NULL"])
        let rows = [
            "INSERT INTO \(table) VALUES (\(id), \(value))", "INSERT INTO \(table) VALUES (\(id), \(id)) RETURNING *",
            "INSERT OR \(random.pick(["IGNORE", "ROLLBACK"])) INTO \(table) VALUES (\(id), \(value))",
            "INSERT INTO \(table) (a) VALUES (\(value))", "REPLACE INTO \(table) VALUES (\(id), \(value))",
            "UPDATE \(table) SET a = \(value) WHERE id = \(id) RETURNING a, id + 1",
            "UPDATE \(table) SET id = \(id) WHERE a = \(value)", "DELETE FROM \(table) WHERE id % 4 = \(id) - 1",
        ]
        return random.pick(rows)
    }

    mutating func wholeTransaction() -> [String] {
        let body = (0..<random.pick([1, 2, 3])).flatMap { _ in [random.pick(Self.queries), write(), "SELECT changes()"]
        }
        return [random.pick(["BEGIN", "BEGIN IMMEDIATE"])] + body + ["COMMIT"]
    }

    mutating func next() -> [String] {
        let table = random.pick(["p", "p", "c", "c", "g"])
        let id = random.pick([1, 2, 3, 4])
        let savepoint = random.pick(["x", "y"])
        let switched = random.pick(["ON", "ON", "OFF"])
        let rebuild = [
            create(table, as: "new"), "INSERT INTO new SELECT * FROM \(table) WHERE id <> \(id + 2)",
            "DROP TABLE \(table)",
            "ALTER TABLE new RENAME TO \(table)", "DROP TABLE IF EXISTS new",
        ]
        let query = random.pick(["SELECT 1", "SELECT 1", "SELECT count(*) FROM p"])
        let deferral = hasDeferredKeys ? [] : ["PRAGMA defer_foreign_keys = \(switched)", query, "BEGIN"]
        let nested = [
            "SAVEPOINT x", write(), "SAVEPOINT y", write(), "ROLLBACK TO \(savepoint)",
            write(), random.pick(["RELEASE x", "RELEASE y", "ROLLBACK TO x"]),
        ]
        let others = [
            ["BEGIN"], ["BEGIN IMMEDIATE"], ["COMMIT"], ["COMMIT"], ["COMMIT"], ["ROLLBACK"],
            ["SAVEPOINT \(savepoint)"],
            ["RELEASE \(savepoint)"], ["ROLLBACK TO \(savepoint)"], ["PRAGMA foreign_keys = \(switched)"],
            ["PRAGMA foreign_keys", "PRAGMA defer_foreign_keys"], deferral, rebuild, nested,
            ["DROP TABLE \(table)", create(table)], ["CREATE TABLE IF NOT EXISTS other\(id) (a)"],
            ["CREATE INDEX IF NOT EXISTS i\(table) ON \(table) (a)"], Self.queries, Self.queries,
        ]
        return random.pick([true, false]) ? [write()] : random.pick(others)
    }
}

extension ReplicatedConnection {
    fileprivate func outcome(of sql: String) async -> Outcome {
        do {
            return Outcome(try await execute(SQLStatement(sql)))
        } catch {
            return .failure(error.resultCode, error.message)
        }
    }
}

extension RawConnection {
    /// Runs a statement whose values are integers or NULL.
    fileprivate func outcome(of sql: String) -> Outcome {
        var failure: Outcome { .failure(sqlite3_errcode(handle) & 0xff, String(cString: sqlite3_errmsg(handle))) }
        var statement: OpaquePointer?
        guard sqlite3_prepare_v2(handle, sql, -1, &statement, nil) == SQLITE_OK else { return failure }
        defer { sqlite3_finalize(statement) }
        let columns = 0..<sqlite3_column_count(statement)
        var rows: [[SQLValue]] = []
        while case let code = sqlite3_step(statement), code != SQLITE_DONE {
            guard code == SQLITE_ROW else { return failure }
            rows.append(
                columns.map {
                    sqlite3_column_type(statement, $0) == SQLITE_NULL
                        ? .null : .integer(sqlite3_column_int64(statement, $0))
                })
        }
        return .rows(
            rows, columns: columns.map { String(cString: sqlite3_column_name(statement, $0)) },
            types: columns.map { sqlite3_column_decltype(statement, $0).map { String(cString: $0) } })
    }
}
#endif
