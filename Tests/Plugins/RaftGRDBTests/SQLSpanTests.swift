#if SQLite
import RaftCore
import RaftMemory
import RaftTracing
import TestHelpers
import Testing

@testable import RaftSQLite

@Suite("The spans of SQL", .timeLimit(.minutes(1)))
struct SQLSpanTests {
    @Test(
        "The text of a span has no values",
        arguments: [
            ("INSERT INTO t1 VALUES ('it''s', 1.5e9, 0xAF, x'00ff', ?2)", "INSERT INTO t1 VALUES (?, ?, ?, x?, ?2)"),
            ("SELECT a /* secret */ FROM t -- secret", "SELECT a FROM t"),
            (#"SELECT "t"."a" FROM "t" WHERE b = "secret""#, #"SELECT "t"."a" FROM "t" WHERE b = ?"#),
            (#"SELECT a IS DISTINCT FROM "secret", 'open"#, "SELECT a IS DISTINCT FROM ?, ?"),
        ])
    func text(sql: String, expected: String) {
        #expect(StatementOutline.withoutValues(sql, atMost: 100) == expected)
        #expect(StatementOutline.withoutValues(sql, atMost: 10) == String(expected.prefix(10)))
    }

    @Test("A command and a query have a span each, in the trace of their call")
    func spans() async throws {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        let exporter = MemorySpanExporter()
        let raft = try await Raft.start(
            SQLiteMachine(at: directory.path + "/state"), as: 1, storage: .memory,
            transport: .memory("1", on: MemoryNetwork()),
            tracer: RaftTracer(sink: MemorySink(), level: .info, spans: SpanRecorder(exporter: exporter, oneIn: 1)))
        try await raft.bootstrap([1: "memory:1"])
        try await raft.wait(for: .role(.leader))
        try await raft.execute("CREATE TABLE t (a DEFAULT 'secret')")
        _ = try await raft.query("SELECT a FROM t WHERE a = ?", ["secret"])
        _ = try? await raft.execute("INSERT 'secret'")
        await raft.shutdown()
        let all = exporter.spans
        let own = all.filter { $0.name.hasPrefix("sql.") }
        #expect(own.map(\.name) == ["sql.command", "sql.query", "sql.command"])
        let parents = own.compactMap { span in all.first { $0.context.span == span.parent }?.name }
        #expect(parents == ["raft.propose", "raft.read", "raft.propose"])
        #expect(own.last?.failure != nil && !"\(all)".contains("secret"))
    }
}
#endif
