// The state machines of a user, for the data that `scripts/keep-formats.py` keeps of each release. Their commands use
// every value that an entry provides. Kept logs have these commands, so their names, types and effects must not change.

import Foundation
import RaftDaemon
import RaftGRDB
import RaftService

/// Returns the name with the random values of its entry.
private func ticket(for name: String, at entry: EntryPosition) -> String {
    var plain = entry.randomNumberGenerator()
    var seeded = entry.randomNumberGenerator(seed: 7)
    return "\(name) \(entry.uuid()) \(entry.uuid(seed: 7)) \(plain.next()) \(plain.next()) \(seeded.next())"
}

/// A state in memory, with a ticket for each command.
struct Raffle: StateMachine, Codable {
    private var tickets: [String] = []
    private var counts: [String: Int] = [:]
    private var names: Set<String> = []

    mutating func apply(_ name: String, at entry: EntryPosition) throws -> String {
        guard !name.isEmpty else { throw CommandRefused("the name is empty") }
        tickets.append(ticket(for: name, at: entry))
        counts[name, default: 0] += 1
        names.insert(name)
        return tickets[tickets.count - 1]
    }

    func answer(_ prefix: String) -> [String] {
        (tickets + names.sorted().map { "count \($0) \(counts[$0, default: 0])" }).filter { $0.hasPrefix(prefix) }
    }
}

/// A later program for the logs of `Raffle`, which declares an error where that one throws `CommandRefused`.
struct DeclaringRaffle: StateMachine, Codable {
    struct EmptyName: Error, Codable {}

    static var name: String { Raffle.name }

    private var tickets: [String] = []
    private var counts: [String: Int] = [:]
    private var names: Set<String> = []

    mutating func apply(_ name: String, at entry: EntryPosition) throws(EmptyName) -> String {
        guard !name.isEmpty else { throw EmptyName() }
        tickets.append(ticket(for: name, at: entry))
        counts[name, default: 0] += 1
        names.insert(name)
        return tickets[tickets.count - 1]
    }
}

#if SQLite
/// A database in its second version, with a row for each command.
struct Ledger: GRDBApplication {
    static var version: Int { 2 }

    static func migrate(_ db: Database, to version: Int) throws {
        let first = """
            CREATE TABLE ticket (text TEXT NOT NULL, number DEFAULT (random()), token DEFAULT (hex(randomblob(12))));
            INSERT INTO ticket (text) VALUES ('deleted'), ('migrated');
            DELETE FROM ticket WHERE text = 'deleted'
            """
        try db.execute(sql: version == 1 ? first : "ALTER TABLE ticket ADD COLUMN time")
    }

    static func date(of name: String) -> Date? { Date(timeIntervalSince1970: 1_700_000_000.25) }

    func apply(_ name: String, in db: Database, at entry: EntryPosition) throws -> Int64 {
        try db.execute(
            sql: "INSERT INTO ticket (text, time) VALUES (?, strftime('%Y-%m-%d %H:%M:%f', 'now'))",
            arguments: [ticket(for: name, at: entry)])
        guard !name.isEmpty else { throw CommandRefused("the name is empty") }
        return db.lastInsertedRowID
    }

    func answer(_ sql: String, in db: Database) throws -> [String] { try String.fetchAll(db, sql: sql) }
}
#endif

@main struct KeptDaemon: Daemon {
    static var modules: [RaftModule] {
        let raffle = RaftModule.machine("raffle") { _ in Raffle() }
        let declaring = RaftModule.machine("declaring-raffle") { _ in DeclaringRaffle() }
        #if SQLite
        let ledger = RaftModule.machine("ledger") { context in
            GRDBMachine(Ledger(), at: try context.dataDirectory() + "/state.sqlite")
        }
        return [raffle, declaring, ledger]
        #else
        return [raffle, declaring]
        #endif
    }
}
