#if SQLite
import Foundation
import GRDBSQLite
import RaftCore
import RaftProcesses
import Testing

extension RealProcesses {
    @Suite("raftctl sql")
    struct SQLCommandLineTests {
        @Test("It writes, prints tables and JSON, reads files, refuses with the reason, and exports")
        func commands() async throws {
            // No pulse may lengthen the log.
            let cluster = try await ProcessCluster.started(
                size: 1, ["machine.module": "sql", "raft.healthLimit": "24h"])
            func sql(_ arguments: String..., input: String = "") async throws -> Ran {
                try await cluster.raftctl(["sql"] + arguments, input: input)
            }
            let script = "CREATE TABLE t (name UNIQUE, v);\nINSERT INTO t VALUES ('a', ?), ('b', ?), ('c', :c);\n"
            try script.write(toFile: cluster.path("script.sql"), atomically: false, encoding: .utf8)
            let created = try await sql("--file", cluster.path("script.sql"), "007", "x'00ff'", "--named", "c=2.5")
            #expect(created.output == "3 rows changed, last row id 3\n", "\(created.error)")

            let refused = try await sql("-", input: "DELETE FROM t; SELECT sqlite_source_id()")
            #expect(refused.code == 4 && refused.complains(of: "statement 2", "sqlite_source_id()"))
            let first = try await sql("-", input: "-- again\nSELECT ,;\nSELECT 1;\n")
            #expect(first.complains(of: "line 2 of standard input", "syntax error"), "\(first.error)")
            let pasted = try await sql("CREATE TABLE n(id\u{A0}INTEGER)")
            #expect(pasted.complains(of: "line 1 of the statements has an invisible no-break space"))
            #expect(try await sql("SELECT 1; -- c\rDELETE FROM t").complains(of: "ends in CR alone"))

            let last = try await cluster.wait(for: 1).lastIndex
            #expect(try await sql("SELECT * FROM t").output == "name  v\na     007\nb     x'00ff'\nc     2.5\n")
            #expect(
                try await sql("--output", "json", "SELECT ? a, ? b, ? c", "7", "'7'", "NULL").output == """
                    {"index":null,"results":[{"changes":0,"columns":["a","b","c"],"lastRowID":0,\
                    "rows":[[7,"7",null]]}]}

                    """)
            #expect(try await cluster.wait(for: 1).lastIndex == last, "a query adds nothing to the log")

            let version = String(cString: sqlite3_libversion())
            #expect(try await cluster.raftctl(["switch-library", "SQLite 3.99.0"]).code == 0)
            let paused = try await sql("DELETE FROM t")
            #expect(paused.code == 4 && paused.error.contains("switching to SQLite 3.99.0"))
            #expect(try await cluster.raftctl(["switch-library", "--cancel"]).code == 0)
            #expect(try await cluster.raftctl(["status"]).output.contains("SQLite \(version): node 1\n"))

            let export = cluster.path("export.db")
            try Data().write(to: URL(filePath: export + "-wal"))
            #expect(try await sql("--export", export).complains(of: "export.db-wal exists"))
            try FileManager.default.removeItem(atPath: export + "-wal")
            #expect(try await sql("--export", export).code == 0)
            #expect(try await sql("--export", export).code == 4)
            let names =
                "SELECT group_concat(name) FROM (SELECT name FROM t UNION SELECT tbl_name FROM sqlite_schema)"
            #expect(Self.text(of: names, in: export) == "a,b,c,t")
        }

        @Test("It streams a result beyond the limit of a reply, and closes its cursor")
        func largeResult() async throws {
            let settings = [
                "machine.module": "sql", "machine.sql.maximumResultBytes": "1MiB", "machine.sql.maximumCursors": "1",
            ]
            let cluster = try await ProcessCluster.started(size: 1, settings)
            let sql = """
                WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 30000) SELECT i FROM n
                """
            let numbers = (1...30_000).map(String.init)
            let table = try await cluster.raftctl(["sql", sql])
            #expect(table.output == "i\n" + numbers.joined(separator: "\n") + "\n", "\(table.error)")
            let json = try await cluster.raftctl(["sql", "--output", "json", sql])
            #expect(json.output.hasSuffix(#""rows":[[\#(numbers.joined(separator: "],["))]]}]}\#n"#), "\(json.error)")
        }

        @Test("A database survives raftd recover, and a backup or an export raftd restore (Q1)")
        func recovery() async throws {
            let cluster = try await ProcessCluster.started(size: 1, ["machine.module": "sql"])
            func raftd(_ arguments: String...) async throws {
                let settings = ["--config", cluster.path("1.yaml"), "--set", "machine.module=sql"]
                let ran = try await Ran.program("raftd", arguments + settings)
                try #require(ran.code == 0, "\(ran.error)")
            }
            func add(_ number: Int) async throws -> String {
                try cluster.start(1)
                let sql = "INSERT INTO t VALUES (\(number)); SELECT sum(a) s FROM t"
                let ran = try await cluster.raftctl(["sql", "--timeout", "30s", sql])
                try await cluster.stop(1)
                return String(ran.output.split(separator: "\n").dropFirst().first ?? ran.error[...])
            }
            #expect(try await cluster.raftctl(["sql", "CREATE TABLE t AS SELECT 1 a"]).code == 0)
            #expect(try await cluster.raftctl(["backup", cluster.path("backup")]).code == 0)
            let identity = try #require(try await cluster.wait(for: 1).cluster)
            try await cluster.stop(1)

            try await raftd("check")
            #expect(try await Ran.program("raftd", ["inspect", "--config", cluster.path("1.yaml")]).code == 0)
            try await raftd("recover", "--survivor", "1", "--confirm", "\(identity)")
            #expect(try await add(10) == "11")
            try cluster.moveData("1", to: "old")
            try await raftd("restore", cluster.path("backup"))
            #expect(try await add(100) == "101")

            try cluster.start(1)
            #expect(
                try await cluster.raftctl(["sql", "--timeout", "30s", "--export", cluster.path("export")]).code == 0
            )
            try await cluster.stop(1)
            try cluster.moveData("1", to: "older")
            try await raftd("restore", cluster.path("export"))
            #expect(try await add(1000) == "1101")
        }

        /// Opens a file with plain SQLite, and returns the first value of a query.
        private static func text(of query: String, in path: String) -> String? {
            var (db, statement): (OpaquePointer?, OpaquePointer?)
            sqlite3_open_v2(path, &db, SQLITE_OPEN_READONLY, nil)
            defer { sqlite3_close(db) }
            sqlite3_prepare_v2(db, query, -1, &statement, nil)
            defer { sqlite3_finalize(statement) }
            guard sqlite3_step(statement) == SQLITE_ROW else { return nil }
            return sqlite3_column_text(statement, 0).map { String(cString: $0) }
        }
    }
}
#endif
