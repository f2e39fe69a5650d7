#if SQLite
import Foundation
import RaftCore
import RaftTesting
import TestHelpers
import Testing

@testable import RaftSQLite

@Suite("A corrupt database of the state machine sql")
struct CorruptDatabaseTests {
    private let bench: Bench
    private let path: String
    private let snapshot: [UInt8]

    init() throws {
        bench = try Bench("CREATE TABLE t (a); CREATE TABLE intact (a); INSERT INTO t VALUES ('needle')")
        path = bench.directory.path + "/db"
        let view = try bench.machine.snapshot()
        snapshot = try bytes { try view?.write(to: $0) }
    }

    /// Closes the database, and overwrites the header of the only page of `t`.
    private func corruptPage() throws {
        bench.machine.close()
        var file = try Data(contentsOf: URL(filePath: path))
        let start = try #require(file.range(of: Data("needle".utf8))).lowerBound / 4096 * 4096
        file.replaceSubrange(start..<start + 16, with: repeatElement(0xff, count: 16))
        try file.write(to: URL(filePath: path))
    }

    private func expectRepair() throws {
        #expect(bench.machine.health.corruption != nil)
        try bench.machine.install(source(of: snapshot), records: [])
        _ = bench.machine.measureDisk()
        #expect(try bench.rows("SELECT a FROM t") == [["needle"]])
        #expect(bench.machine.health.corruption == nil)
    }

    @Test("A query reports a corrupt page, commands continue, and an install repairs it (C18)")
    func query() throws {
        try corruptPage()
        try bench.restart()
        #expect(#expect(throws: StorageError.self) { try bench.rows("SELECT a FROM t") }?.code == .corrupt)
        try bench.execute("INSERT INTO intact VALUES (1)")
        try expectRepair()
    }

    @Test("The draft of a heavy command reports a corrupt page, and gives no result (C18)")
    func heavyCommand() throws {
        try corruptPage()
        try bench.restart()
        let command = SQLBatch(["UPDATE t SET a = 1"], time: 0)
        let payload = try SQLiteMachine.encoded(command)
        let error = #expect(throws: RaftError.self) {
            try bench.machine.prepare(encoded: payload, availableBytes: .max)
        }
        #expect(error.map { SQLError(ofWrite: $0).code } == .corrupt)
        #expect(throws: StorageError.self) { try bench.machine.prepare(heavy: command, availableBytes: .max) }
        try expectRepair()
    }

    @Test(
        "A driver gets SQLITE_CORRUPT, and not a lock (C18)",
        arguments: [
            ("SELECT 1", "SELECT a FROM t"), ("BEGIN", "SELECT a FROM t"), ("BEGIN IMMEDIATE", "SELECT a FROM t"),
            ("BEGIN", "UPDATE t SET a = 1"),
        ])
    func driver(first: String, second: String) async throws {
        try corruptPage()
        let machine = SQLiteMachine(at: path)
        let cluster = TestCluster(machine)
        defer { cluster.close() }
        let connection = ReplicatedConnection(to: cluster)
        _ = try await connection.execute(SQLStatement(first))
        let error = await #expect(throws: SQLError.self) { try await connection.execute(SQLStatement(second)) }
        #expect(error?.code == .corrupt)
        #expect(error?.resultCode == 11)
        #expect(machine.health.corruption != nil)
        await connection.close()
    }

    @Test("A deleted or replaced file is found without a query (C18)", arguments: ["", "-wal"], [false, true])
    func vanished(suffix: String, isReplaced: Bool) throws {
        try FileManager.default.removeItem(atPath: path + suffix)
        if isReplaced { try Data().write(to: URL(filePath: path + suffix)) }
        _ = bench.machine.measureDisk()
        #expect(bench.machine.health.corruption?.contains("was deleted or replaced") == true)
        #expect(#expect(throws: StorageError.self) { try bench.rows("SELECT a FROM t") }?.code == .corrupt)
        #expect(throws: StorageError.self) { try bench.machine.snapshot() }
        try expectRepair()
    }

    @Test("A client cannot make an intact file count as corrupt with an outdated full-text index (C18)")
    func outdatedIndex() throws {
        try bench.execute("CREATE VIRTUAL TABLE e USING fts5(a, content = intact)")
        try bench.execute("INSERT INTO e (rowid, a) VALUES (7, 'word')")
        _ = try? bench.rows("SELECT a FROM e WHERE e MATCH 'word'")
        #expect(bench.machine.health.corruption == nil)
    }
}
#endif
