#if SQLite
import GRDBSQLite
import RaftCore
import RaftMembership
import RaftTesting
import TestHelpers
import Testing

@testable import RaftSQLite

@Suite("FTS5 and R-Tree in the state machine sql")
struct VirtualTableTests {
    private static let schema = """
        CREATE VIRTUAL TABLE IF NOT EXISTS f USING fts5(a, b, prefix = '2');
        CREATE TABLE IF NOT EXISTS doc (id INTEGER PRIMARY KEY, body UNIQUE);
        CREATE VIRTUAL TABLE IF NOT EXISTS e USING fts5(
            body, content = doc, content_rowid = id, tokenize = trigram);
        CREATE TRIGGER IF NOT EXISTS added AFTER INSERT ON doc BEGIN
            INSERT INTO e (rowid, body) VALUES (new.id, new.body); END;
        CREATE TRIGGER IF NOT EXISTS removed AFTER DELETE ON doc BEGIN
            INSERT INTO e (e, rowid, body) VALUES ('delete', old.id, old.body); END;
        CREATE VIRTUAL TABLE IF NOT EXISTS words USING fts5vocab(f, row);
        CREATE VIRTUAL TABLE IF NOT EXISTS r USING rtree(id, x0, x1, +label)
        """

    @Test("Commands keep the indexes, and queries search and rank them")
    func search() throws {
        let bench = try Bench(Self.schema)
        try bench.execute(
            "INSERT INTO f VALUES ('raft log', ''), ('log log', '')",
            "INSERT INTO r VALUES (1, 0, 2, 'a'), (2, 5, 6, 'b')"
        )
        try bench.restart()
        let best: SQLStatement = "SELECT highlight(f, 0, '<', '>') FROM f WHERE f MATCH 'log' ORDER BY rank LIMIT 1"
        #expect(try bench.rows(best) == [["<log> <log>"]])
        #expect(try bench.rows("SELECT label, rtreecheck('r') FROM r WHERE x0 > 3") == [["b", "ok"]])
        try bench.execute("ALTER TABLE r RENAME TO s; ALTER TABLE f RENAME TO g; DROP TABLE s")
        #expect(try bench.rows("SELECT count(*) FROM g('raft')") == [[1]])
    }

    @Test(
        "Statements that could corrupt an index, halt the members or make them diverge are refused",
        arguments: [
            ("DELETE FROM f_data", "may not be modified"), ("DROP TABLE r_node", "may not be dropped"),
            ("CREATE TRIGGER x AFTER INSERT ON f_data BEGIN SELECT 1; END", "trigger"),
            ("CREATE UNIQUE INDEX x ON r_rowid (nodeno)", "belongs to a virtual table"),
            ("CREATE TABLE x (a REFERENCES F_DATA)", "belongs to a virtual table"),
            ("CREATE TABLE x_content (a); CREATE VIRTUAL TABLE x USING fts5(a, content = '')", "belongs to"),
            ("CREATE VIRTUAL TABLE temp.x USING fts5(a)", "temporary"),
            ("SELECT rank FROM f('a')", "only in a query"), ("SELECT bm25(f) FROM f('a')", "only in a query"),
            ("INSERT INTO doc (body) SELECT f FROM f", "only before MATCH"),
            ("UPDATE f SET b = F WHERE f MATCH 'a'", "only before MATCH"),
            (
                "CREATE TRIGGER x AFTER DELETE ON doc BEGIN SELECT 1 FROM f WHERE f > 5; END; DELETE FROM doc",
                "MATCH"
            ),
            ("CREATE VIRTUAL TABLE x USING fts5(a, tok = 'porter trigram case_sensitive')", "has no value"),
            (
                "CREATE VIEW v AS SELECT a FROM x; CREATE VIRTUAL TABLE x USING fts5(a, content = v)",
                "must not come"
            ),
            ("CREATE VIRTUAL TABLE x USING fts5(a, content = y); ALTER TABLE f RENAME TO y", "must not come"),
            ("PRAGMA data_version", "only in a query"), ("SELECT * FROM pragma_data_version", "with a query"),
            ("INSERT INTO e (e, rowid, body) VALUES ('delete', 1, 'never added')", "malformed"),
        ])
    func refusals(sql: String, reason: String) throws {
        let bench = try Bench(Self.schema)
        #expect(try bench.reason(sql).contains(reason))
        try bench.execute("INSERT INTO f VALUES ('a', 'b'); INSERT INTO r VALUES (1, 0, 1, '')")
    }

    @Test(
        "A command cannot compute a hidden column with a join, also in a view or a trigger",
        arguments: [
            "SELECT f FROM (SELECT 0 AS f WHERE 0) FULL JOIN f USING (f)",
            "SELECT rank FROM (SELECT 0 AS rank WHERE 0) FULL JOIN f('a') USING ('RANK')",
            "SELECT max(f || rank) FROM (SELECT 0 AS f WHERE 0) FULL JOIN f USING (f) "
                + "FULL JOIN (SELECT 0 AS rank WHERE 0) USING (rank) GROUP BY a",
            "SELECT 1 FROM f LEFT JOIN (SELECT 2 AS f UNION SELECT 3) USING (f)",
        ],
        [
            "/* first */; INSERT INTO doc (body) QUERY", "CREATE TABLE x AS QUERY", "UPDATE f SET b = (QUERY) FROM doc",
            "CREATE VIEW v AS QUERY; INSERT INTO doc (body) SELECT * FROM v",
            "CREATE TRIGGER x AFTER DELETE ON doc BEGIN QUERY; END; DELETE FROM doc",
        ])
    func hiddenColumnInJoin(query: String, form: String) throws {
        // FULL JOIN is new in 3.39.
        guard sqlite3_libversion_number() >= 3_039_000 else { return }
        let reason = try Bench(Self.schema).reason(form.replacing("QUERY", with: query))
        #expect(reason.hasSuffix(StatementRules.tableColumn) || reason.hasSuffix(StatementRules.rank))
    }

    @Test(
        "The copy that UPDATE … FROM makes of the hidden columns hides no other read of them",
        arguments: [
            "UPDATE f SET b = f + 0 * row_number() OVER () FROM doc", "UPDATE f SET b = f + 0 * count(*) FROM doc",
            "CREATE TRIGGER x AFTER INSERT ON doc BEGIN UPDATE f SET f = NULL FROM doc; END; "
                + "INSERT INTO doc (body) SELECT max(0, 0, 0, 0, 0, f) FROM f WHERE 1 AND a NOTNULL AND a NOTNULL",
        ])
    func hiddenColumnBesideCopy(sql: String) throws { #expect(try Bench(Self.schema).reason(sql) != "") }

    @Test("UPDATE … FROM is permitted beside a join with USING and the function rank")
    func updateBesideUsing() throws {
        let view = "CREATE VIEW v AS SELECT a.id FROM doc a JOIN doc b USING (id) ORDER BY rank() OVER ()"
        let bench = try Bench("\(Self.schema); \(view)")
        #expect(try bench.reason("UPDATE f SET b = body FROM doc WHERE id = f.rowid") == "")
    }

    @Test("The check for hidden columns permits other joins and updates, and runs no pragma")
    func harmlessStatements() throws {
        let bench = try Bench(Self.schema + "; INSERT INTO f VALUES ('a', 'b'); INSERT INTO doc VALUES (1, 'c')")
        #expect(try bench.execute("UPDATE f SET b = body FROM doc WHERE id = f.rowid")[0].changes == 1)
        #expect(try bench.reason("UPDATE f SET f = 1, b = f FROM doc") == StatementRules.tableColumn)
        let joins: SQLStatement = """
            -- The first statement is empty.
            ; SELECT b FROM f JOIN (SELECT 'a' AS a) USING (a) NATURAL JOIN (SELECT 'c' AS b);
            SELECT l.rank FROM (SELECT 1 AS rank) l JOIN (SELECT 1 AS rank) USING (rank), f('a')
            """
        #expect(try bench.execute(joins).flatMap(\.rows) == [["c"], [1]])
        try bench.execute("PRAGMA automatic_index = OFF")
        #expect(try bench.machine.database.inspect { try $0.raw.run("PRAGMA automatic_index") } == 1)
    }

    @Test("The value of changes() does not depend on whether a statement is checked or cached")
    func changesWithCache() throws {
        let trigger = "CREATE TRIGGER x AFTER INSERT ON t BEGIN INSERT INTO u VALUES (1); END"
        let bench = try Bench("\(Self.schema); CREATE TABLE t (a); CREATE TABLE u (a); \(trigger)")
        try bench.execute("INSERT INTO f VALUES ('a', 'b')")
        let outcomes = try (0..<2).map { _ in
            try bench.execute(
                "INSERT INTO u VALUES (1), (2), (3)",
                "INSERT INTO t VALUES (changes()), ((SELECT 1 FROM f WHERE f MATCH 'a')) RETURNING a, changes()"
            )[1].rows
        }
        #expect(outcomes[0] == outcomes[1])
        #expect(outcomes[0].first?.first == 3)
    }

    @Test("MATCH works in commands, also beside another virtual table")
    func matching() throws {
        let bench = try Bench(Self.schema + "; INSERT INTO f VALUES ('a', 'b')")
        #expect(try bench.execute("UPDATE f SET b = 'c' WHERE f MATCH 'a'")[0].changes == 1)
        let join: SQLStatement = #"; SELECT j.type FROM json_each('["c"]') j, f WHERE f MATCH j.value"#
        #expect(try bench.execute(join)[0].rows == [["text"]])
    }

    @Test("A write during a read of the vocabulary, and one over the limit after R-Tree, do not halt the member")
    func endedStatements() throws {
        let bench = try Bench(Self.schema + "; INSERT INTO r VALUES (1, 2, 3, '')") {
            $0.limits.writtenBytes = 20_000
        }
        try bench.execute("INSERT INTO f (f, rank) VALUES ('hashsize', 32); INSERT INTO f (a) VALUES ('x abc abc')")
        _ = try bench.reason("INSERT INTO f (a) SELECT term FROM words LIMIT 20")
        try bench.execute("CREATE TABLE plain (a)")
        let large = "INSERT INTO r VALUES (2, 2, 3, ''); INSERT INTO plain VALUES (zeroblob(20000))"
        #expect(try bench.reason(large).contains("writes more than"))
        try bench.execute("INSERT INTO plain VALUES (1)")
    }

    @Test(
        "A refusal beside an FTS5 table reloads the schema only if the command has changed something",
        arguments: [
            ("INSERT INTO t VALUES (1)", false), ("wrong", false),
            ("INSERT INTO f (f, rank) VALUES ('pgsz', 64); wrong", true), ("INSERT INTO f VALUES ('a'); wrong", true),
            ("CREATE VIEW v AS SELECT 1; wrong", true),
            // It is heavy, so only the draft runs it.
            ("ALTER TABLE f RENAME TO g; wrong", false),
        ])
    func reloadAfterRefusal(sql: String, reloads: Bool) throws {
        let bench = try Bench("CREATE TABLE t (a UNIQUE); CREATE VIRTUAL TABLE f USING fts5 (a)")
        /// Returns whether a reload has made SQLite compile a statement again since the last call.
        func hasReloaded() throws -> Bool {
            try bench.machine.database.inspect { connection in
                try connection.raw.withStatement("SELECT a FROM t") { statement in
                    try statement.step()
                    return sqlite3_stmt_status(statement.handle, SQLITE_STMTSTATUS_REPREPARE, 1) > 0
                }
            }
        }
        try bench.execute("INSERT INTO t VALUES (1)")
        _ = try hasReloaded()
        #expect(try bench.reason(sql) != "")
        try bench.execute("INSERT INTO t VALUES (2)")
        #expect(try hasReloaded() == reloads)
    }

    @Test("The steps of a module's own statements do not add up from one command to the next")
    func steps() throws {
        let bench = try Bench("PRAGMA limit_factor = 10; \(Self.schema)") { $0.limits.commandSteps = 2000 }
        for _ in 0..<300 { try bench.execute("INSERT INTO f VALUES ('a', 'b')", commits: false) }
    }

    @Test(
        "Members with other batches and restarts have the same results and the same state",
        arguments: 1...(isProving ? 20 : 2))
    func sameOnEveryMember(seed: Int) throws {
        var random = SeededRandom(seed: UInt64(seed))
        let log =
            [Self.schema]
            + (0..<500).map { _ in
                (0...random.index(below: 3)).map { _ in Self.statement(&random) }.joined(separator: "; ")
            }
        let first = try Self.apply(log, batch: 1, restarts: 0, &random)
        #expect(first.outcomes.count { $0.hasPrefix("[") } > 200, "most commands succeed")
        for (batch, restarts) in [(1, 500), (7, 300), (300, 0)] as [(Int, UInt64)] {
            let other = try Self.apply(log, batch: batch, restarts: restarts, &random)
            if let index = log.indices.first(where: { first.outcomes[$0] != other.outcomes[$0] }) {
                Issue.record(
                    "batches of \(batch), \(log[index]): \(first.outcomes[index]), \(other.outcomes[index])")
            }
            #expect(first.digest == other.digest, "batches of \(batch)")
        }
    }

    /// Applies a log as a node does. `restarts` is the chance of one after each batch, in thousandths.
    private static func apply(_ log: [String], batch: Int, restarts: UInt64, _ random: inout SeededRandom) throws
        -> (
            outcomes: [String], digest: Int
        )
    {
        let bench = try Bench()
        var outcomes: [String] = []
        var end = min(batch, log.count)
        while outcomes.count < log.count {
            let start = outcomes.count
            do {
                for index in start..<end {
                    let entry = EntryPosition(index: LogIndex(UInt64(index + 2)))
                    var command = SQLBatch([SQLStatement(log[index])], time: 0)
                    do {
                        do {
                            outcomes.append("\(try bench.machine.apply(command, at: entry))")
                        } catch let refusal as CommandRefused where refusal == .heavy {
                            command.draft = .fits(base: Int64(1 + outcomes.count { $0.hasPrefix("[") }), seed: 0)
                            outcomes.append("\(try bench.machine.apply(command, at: entry)), heavy")
                        }
                    } catch let refusal as CommandRefused {
                        outcomes.append(refusal.description)
                    }
                }
            } catch is TransactionLost {
                bench.machine.rollback()
                end = outcomes.count
                outcomes.removeSubrange(start...)
                continue
            }
            try bench.machine.commit([])
            if random.chance(restarts) { try bench.restart() }
            end = min(end + batch, log.count)
        }
        return (outcomes, try bytes { try bench.machine.snapshot()?.writeForDigest(to: $0) }.hashValue)
    }

    private static func statement(_ random: inout SeededRandom) -> String {
        let id = random.index(below: 200)
        let word = "w\(random.index(below: 30))"
        let text =
            "'" + (0...random.index(below: 12)).map { _ in "w\(random.index(below: 30))" }.joined(separator: " ")
            + "'"
        let many = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 40)"
        let usual = [
            "INSERT INTO f VALUES (\(text), hex(randomblob(3)))",
            "REPLACE INTO f (rowid, a) VALUES (\(id), \(text))",
            "\(many) INSERT INTO f (a) SELECT \(text) || i FROM n", "UPDATE f SET b = \(text) WHERE rowid = \(id)",
            "DELETE FROM f WHERE f MATCH '\(word) AND w1'", "INSERT INTO doc (body) VALUES (\(text))",
            "DELETE FROM doc WHERE id % 50 = \(id)", "REPLACE INTO r VALUES (\(id), \(id) / 7.0, \(id), \(text))",
            "\(many) INSERT INTO r (x0, x1) SELECT abs(random() % 90), 90 + i FROM n",
            "DELETE FROM r WHERE x0 BETWEEN \(id) AND \(id + 3)", "UPDATE r SET x1 = x1 + 1 WHERE id = \(id)",
            "SELECT rowid, a FROM f('\(word)') LIMIT 2",
            "SELECT id FROM r WHERE x0 > \(id) LIMIT 3",
            "SELECT count(*) FROM e('\(word) w')", "SELECT * FROM words WHERE term = '\(word)'",
            "SELECT changes(), total_changes(), last_insert_rowid(), (SELECT sum(length(block)) FROM f_data)",
        ]
        let settings = [
            "'pgsz', 64", "'pgsz', 1000", "'automerge', 0", "'automerge', 2", "'crisismerge', 3", "'merge', 5",
            "'hashsize', 99",
        ]
        let rare = [
            "wrong", "INSERT INTO f (rowid) VALUES (\(id))", "INSERT OR ROLLBACK INTO doc VALUES (\(id), \(text))",
            "INSERT OR FAIL INTO r VALUES (\(id + 900), 0, 1, ''), (\(id), 1, 0, '')",
            "INSERT INTO r (x0, x1) SELECT x0, x1 FROM r LIMIT 2",
            "UPDATE r SET x1 = x1 + (SELECT count(*) FROM r s WHERE s.x0 < r.x0) WHERE id < 5",
            "INSERT INTO f (f) VALUES ('\(random.pick(["optimize", "rebuild", "integrity-check"]))')",
            "INSERT INTO e (e) VALUES ('\(random.pick(["delete-all", "rebuild", "rebuild"]))')",
            "INSERT INTO e (e, rank) VALUES ('integrity-check', 1)",
            "INSERT INTO e (e, rowid, body) VALUES ('delete', \(id), \(text))",
            "INSERT INTO f (f, rank) VALUES (\(random.pick(settings)))\(random.pick(["", "; wrong"]))",
            "CREATE TABLE x (a UNIQUE); CREATE INDEX y ON x (a); DROP INDEX y; DROP TABLE x",
            "ALTER TABLE \(random.pick(["f", "r"])) RENAME TO x; wrong",
            "ALTER TABLE r RENAME TO x; ALTER TABLE x RENAME TO r",
            "DROP TABLE \(random.pick(["f", "r"])); \(random.pick([schema, "wrong", "wrong"]))",
            "PRAGMA foreign_keys = OFF",
        ]
        return random.pick(random.chance(150) ? rare : usual)
    }
}
#endif
