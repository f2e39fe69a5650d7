#if SQLite
import Foundation
import RaftCore
import Testing

@testable import RaftSQLite

@Suite("The formats of the state machine sql")
struct SQLFormatTests {
    private static let values: [SQLValue] = [.null, -2, 1.5, "é", .blob([0, 255])]
    private static let command = SQLBatch([SQLStatement("S", values, named: ["b": 64, "a": .null])], time: 300)

    @Test("The description of a command has all its statements, and no values")
    func description() {
        let insert = SQLStatement("INSERT INTO t\nVALUES ('secret', 12, ?) -- secret", ["secret"])
        let batch = SQLBatch([insert, #"DROP TABLE IF EXISTS "t""#])
        #expect("\(batch)" == #"INSERT INTO t VALUES (?, ?, ?); DROP TABLE IF EXISTS "t""#)
    }

    @Test("The bytes of a command stay the same, because logs keep them; no part of them is a command")
    func command() throws {
        var bytes: [UInt8] = []
        SQLiteMachine.encodeCommand(Self.command, into: &bytes)
        #expect(
            bytes == [
                1, 216, 4, 1, 1, 83, 5, 0, 1, 3, 2, 0, 0, 0, 0, 0, 0, 248, 63, 3, 2, 195, 169, 4, 2, 0, 255,
                2, 1, 97, 0, 1, 98, 1, 128, 1,
            ])
        #expect(try bytes.withUnsafeBytes(SQLiteMachine.decodeCommand) == Self.command)
        for wrong in bytes.indices.map({ Array(bytes[..<$0]) }) + [bytes + [0]] {
            #expect(throws: SQLError.self) { try wrong.withUnsafeBytes(SQLiteMachine.decodeCommand) }
        }
    }

    @Test("The traits of an encoded command are those of the decoded one, and both fail for the same bytes (C9)")
    func traits() {
        let statements = [SQLStatement("DELETE", Self.values + ["ascii"]), SQLStatement("DELETE", ["x"]), "DROP"]
        var bytes: [UInt8] = []
        SQLiteMachine.encodeCommand(SQLBatch(statements, time: 0), into: &bytes)
        #expect((try? bytes.withUnsafeBytes(SQLiteMachine.decodeCommand))?.statements == statements)
        for position in bytes.indices {
            for byte in [bytes[position], 3, 0xff] {
                var changed = bytes
                changed[position] = byte
                let expected = (try? changed.withUnsafeBytes(SQLiteMachine.decodeCommand)).map(SQLiteMachine.traits)
                #expect((try? changed.withUnsafeBytes(SQLiteMachine._traits)) == expected, "\(byte) at \(position)")
            }
        }
    }

    @Test(
        "Only a transaction with a key stores a short repeated text once, and its size is known in advance (L13)",
        arguments: [(size: 1024, hasKey: true, copies: 2), (1025, true, 4), (1024, false, 4)])
    func repeatedText(size: Int, hasKey: Bool, copies: Int) throws {
        let text = String(repeating: "x", count: size)
        let statements = [text, text, text, "\u{E9}", "e\u{301}", text].map { SQLStatement($0, Self.values) }
        let inputs = SQLTransaction.Inputs(time: 300, seed: 1, lastRowID: 2, changes: 3)
        var transaction = SQLTransaction(base: 0, inputs: statements.map { _ in inputs })
        transaction.key = hasKey ? .random() : nil
        var command = SQLBatch(statements, time: 0)
        command.draft = .transaction(transaction)
        var bytes: [UInt8] = []
        SQLiteMachine.encodeCommand(command, into: &bytes)
        #expect(bytes.count / size == copies)
        let decoded = try bytes.withUnsafeBytes(SQLiteMachine.decodeCommand)
        #expect(decoded == command)
        #expect(decoded.statements.map(\.sql.utf8.count) == [size, size, size, 2, 3, size])
        let sizes = zip(statements, [""] + statements.map(\.sql)).map {
            transaction.encodedBytes(of: $0, with: inputs, after: $1)
        }
        #expect(bytes.count == sizes.reduce(hasKey ? 44 : 12, +))
    }

    @Test("Results survive their codec, with the extreme numbers")
    func results() throws {
        var typed = SQLResult(columns: ["a", "b"])
        typed.declaredTypes = [nil, "TEXT"]
        let results = [
            typed,
            SQLResult(columns: ["a"], rows: (Self.values + [.integer(.min)]).map { [$0] }, lastRowID: .max),
            SQLResult(changes: 7),
        ]
        var bytes: [UInt8] = []
        SQLiteMachine.encodeOutput(results, into: &bytes)
        #expect(try bytes.withUnsafeBytes(SQLiteMachine.decodeOutput) == results)
    }

    @Test("JSON has plain values, and a statement may be a string")
    func json() throws {
        let text = String(decoding: try JSONEncoder().encode(Self.values + [.real(.infinity)]), as: UTF8.self)
        #expect(text == #"[null,-2,1.5,"é",{"blob":"00ff"},{"real":"inf"}]"#)
        #expect(try JSONDecoder().decode(SQLBatch.self, from: JSONEncoder().encode(Self.command)) == Self.command)
        let short = try JSONDecoder().decode(SQLBatch.self, from: Data(#"{"statements":["S"],"time":1}"#.utf8))
        #expect(short == SQLBatch(["S"], time: 1))
        #expect(throws: DecodingError.self) {
            try JSONDecoder().decode(SQLValue.self, from: Data(#"{"blob":"0"}"#.utf8))
        }
    }
}
#endif
