#if SQLite
import Foundation
import RaftCrashRecorder
import RaftGRDB
import RaftTesting
import TestHelpers
import Testing

@Suite("The conformance of GRDBMachine")
struct ConformanceTests {
    private static func command(_ random: inout SeededRandom) -> Scripts.Command {
        let name = random.index(below: 6)
        let number = random.index(below: 8)
        let commands: [Scripts.Command] = [
            Scripts.Command(
                "INSERT INTO item (name, value) VALUES (\(name), randomblob(\(number * 500)));"
                    + "SELECT last_insert_rowid()"),
            "INSERT OR ROLLBACK INTO item (name) VALUES (\(name)), (\(number))",
            Scripts.Command(
                "UPDATE item SET value = datetime() WHERE name < \(name); SELECT changes(), total_changes()",
                at: number == 0 ? nil : Date(timeIntervalSince1970: Double(number))),
            "DELETE FROM item WHERE name = \(name)",
            "INSERT INTO part VALUES (\(number))",
            "REPLACE INTO alarm VALUES ($second + \(number))",
            "CREATE VIRTUAL TABLE IF NOT EXISTS words USING fts5(text); INSERT INTO words VALUES (\(name))",
        ]
        return commands[random.index(below: commands.count)]
    }

    @Test(
        "GRDBMachine keeps the contract, with power cuts and faults at every system call (C5, C13, C14, S11)",
        arguments: 1...(isProving ? 4 : 1) as ClosedRange<UInt64>)
    func conformance(seed: UInt64) async throws { try await check(seed: seed, writeAheadLimit: 256 << 20) }

    @Test(
        "GRDBMachine keeps the contract while checkpoints run in the background", .enabled(if: isProving),
        arguments: 1...4 as ClosedRange<UInt64>)
    func checkpoints(seed: UInt64) async throws { try await check(seed: seed, writeAheadLimit: 1 << 20) }

    private func check(seed: UInt64, writeAheadLimit: Int) async throws {
        var options = StoredStateMachineConformanceOptions()
        options.seed = seed
        options.recorder = .systemCalls
        let suite = StoredStateMachineConformance(
            options: options, make: { GRDBMachine(Scripts(), at: $0 + "/state", writeAheadLimit: writeAheadLimit) },
            command: Self.command,
            queries: ["SELECT count(*) FROM sqlite_schema"],
            state: { try $0.texts("SELECT * FROM item; SELECT * FROM part; SELECT * FROM alarm") })
        try await suite.check().requireConformance()
    }

    /// The application of `Examples/Notes`, which is a program that a test cannot import.
    private struct NotesOfTheGuide: GRDBApplication {
        static func migrate(_ db: Database, to version: Int) throws {
            try db.execute(sql: "CREATE TABLE note (text TEXT NOT NULL)")
        }
        func apply(_ text: String, in db: Database, at entry: EntryPosition) throws {
            try db.execute(sql: "INSERT INTO note VALUES (?)", arguments: [text])
        }
    }

    @Test("The notes of the guide conform", .slow)
    func notes() async throws {
        let suite = StoredStateMachineConformance<GRDBMachine<NotesOfTheGuide>>(
            make: { directory in GRDBMachine(NotesOfTheGuide(), at: directory + "/notes") },
            command: { random in "note \(random.index(below: 9))" },
            state: { db in try String.fetchAll(db, sql: "SELECT text FROM note ORDER BY rowid") })
        try await suite.check().requireConformance()
    }
}
#endif
