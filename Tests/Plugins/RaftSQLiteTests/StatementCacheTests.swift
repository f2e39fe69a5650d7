#if SQLite
import GRDBSQLite
import RaftCore
import TestHelpers
import Testing

@testable import RaftSQLite

@Suite("The statement cache, with foreign keys on and off")
struct StatementCacheTests {
    /// The ways in which a write reaches the state machine.
    enum Sender: Equatable {
        case plain
        /// A plain command that begins with `PRAGMA foreign_keys = OFF`.
        case script
        case connection(foreignKeys: Bool)
        case transaction(foreignKeys: Bool)

        var cascades: Bool { [.plain, .connection(foreignKeys: true), .transaction(foreignKeys: true)].contains(self) }
    }

    private static let senders: [Sender] = [
        .plain, .script, .connection(foreignKeys: true), .connection(foreignKeys: false),
        .transaction(foreignKeys: true), .transaction(foreignKeys: false),
    ]
    private static let delete = "DELETE FROM p WHERE id = ?"

    /// Returns 100 parents with one child each. The key is deferred, so the batch writer checks its count too.
    private static func schema(with rest: String = "") -> String {
        """
        CREATE TABLE p (id INTEGER PRIMARY KEY);
        CREATE TABLE c (p REFERENCES p ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED);
        \(HeavyCommandTests.numbers(100)) INSERT INTO p SELECT i FROM n; INSERT INTO c SELECT id FROM p; \(rest)
        """
    }

    /// Deletes a parent. Returns the reason for which that is refused; an empty text if it succeeds.
    private func deleteParent(_ id: Int64, from sender: Sender, on bench: Bench) throws -> String {
        let statement = SQLStatement(Self.delete, [.integer(id)])
        var state = ReplicatedConnection.State()
        var command = SQLBatch([statement], time: 0)
        switch sender {
        case .plain: break
        case .script: command = SQLBatch(["PRAGMA foreign_keys = OFF", statement], time: 0)
        case .connection(let foreignKeys):
            state.foreignKeys = foreignKeys
            command.connection = state
        case .transaction(let foreignKeys):
            let draft = bench.machine.draft
            var writes = Draft.Writes(foreignKeys: foreignKeys)
            writes.begin(base: try draft.commandCount(), availableBytes: .max)
            _ = try draft.write(statement, with: SQLTransaction.Inputs(state), to: &writes)
            _ = try draft.finish(writes)
            command = writes.command
        }
        let reason = try refusal { try bench.apply(command, commits: false) }
        try bench.machine.commit([])
        return reason
    }

    @Test(
        "A repeated statement is compiled once, also with foreign keys off",
        arguments: [Sender.plain, .connection(foreignKeys: false), .transaction(foreignKeys: false)])
    func compiledOnce(sender: Sender) throws {
        let bench = try Bench(Self.schema())
        for id in Int64(1)...5 {
            #expect(try deleteParent(id, from: sender, on: bench) == "")
        }
        func counts(of counter: Int32) throws -> [Int32] {
            try bench.machine.database.inspect { connection in
                connection.raw.statementHandles.filter { String(cString: sqlite3_sql($0)) == Self.delete }
                    .map { sqlite3_stmt_status($0, counter, 0) }
            }
        }
        // A cascade counts as a run too.
        #expect(try counts(of: SQLITE_STMTSTATUS_RUN).map { $0 >= 5 } == [true])
        #expect(try counts(of: SQLITE_STMTSTATUS_REPREPARE) == [0])
    }

    @Test("A member with a warm cache and one that has restarted count equal steps, after any sender", .slow)
    func equalSteps() throws {
        let warm = try Bench(Self.schema())
        let restarted = try Bench(Self.schema())
        // Each sender follows each other one, and itself.
        let sequence = Self.senders.flatMap { first in Self.senders.flatMap { [first, $0] } }
        for (id, sender) in zip(Int64(1)..., sequence) {
            try restarted.restart()
            for bench in [warm, restarted] {
                let reason = try deleteParent(id, from: sender, on: bench)
                #expect(sender == .script ? reason.contains("missing row") : reason == "", "\(id), \(sender)")
                let children = try bench.rows(SQLStatement("SELECT p FROM c WHERE p = ?", [.integer(id)]))
                #expect(children.isEmpty == sender.cascades, "\(id), \(sender)")
            }
            let steps = try [warm, restarted].map { bench in try bench.machine.database.inspect { $0.countedSteps } }
            #expect(steps[0] > 0)
            #expect(steps[0] == steps[1], "\(id), \(sender)")
        }
    }

    @Test("A statement that was cached with foreign keys off is checked again, with the triggers of its cascade")
    func checkedAgain() throws {
        let trigger = """
            CREATE VIRTUAL TABLE f USING fts5(a); CREATE TABLE log (a);
            CREATE TRIGGER r AFTER DELETE ON c BEGIN INSERT INTO log SELECT f FROM f; END
            """
        let bench = try Bench(Self.schema(with: trigger))
        #expect(try deleteParent(1, from: .connection(foreignKeys: false), on: bench) == "")
        #expect(try deleteParent(2, from: .plain, on: bench).contains("only before MATCH"))
    }
}
#endif
