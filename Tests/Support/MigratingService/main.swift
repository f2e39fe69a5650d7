// A node with several releases of one state machine on SQLite, for Tests/EndToEnd/sqlite/check-migration.py. It writes
// all the time, and prints the name of each author whose command was acknowledged.
//
// usage: MigratingService RELEASE NODE FOLDER

#if SQLite
import Foundation
import RaftGRDB
import RaftService

enum Release: String {
    case first
    /// Its migration names a table that does not exist.
    case typo
    /// It uses the new column before the migration has added it.
    case forgetful
    /// Its migration rebuilds the parent table, and loses the author with the id 1.
    case second

    static let running = Release(rawValue: CommandLine.arguments[1])
}

struct Library: GRDBApplication {
    static var version: Int { Release.running == .first ? 1 : 2 }
    static func checksForeignKeys(inMigrationTo version: Int) -> Bool { version != 2 }

    static func migrate(_ db: Database, to version: Int) throws {
        let first = """
            CREATE TABLE author (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE);
            CREATE TABLE book (author INTEGER NOT NULL REFERENCES author ON DELETE CASCADE, number INTEGER);
            INSERT INTO author VALUES (1, 'unknown'); INSERT INTO book VALUES (1, 0)
            """
        let second = """
            CREATE TABLE new (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, stars INTEGER NOT NULL);
            INSERT INTO new SELECT id, name, 0 FROM \(Release.running == .typo ? "autor" : "author") WHERE id > 1;
            DROP TABLE author; ALTER TABLE new RENAME TO author
            """
        try db.execute(sql: version == 1 ? first : second)
    }

    func apply(_ name: String, in db: Database, at entry: EntryPosition) throws {
        if entry.version >= 2 || Release.running == .forgetful {
            try db.execute(sql: "INSERT INTO author (name, stars) VALUES (?, 1)", arguments: [name])
        } else {
            try db.execute(sql: "INSERT INTO author (name) VALUES (?)", arguments: [name])
        }
        try db.execute(sql: "INSERT INTO book VALUES (?, random())", arguments: [db.lastInsertedRowID])
    }
}

guard CommandLine.arguments.count == 4, Release.running != nil, let node = UInt64(CommandLine.arguments[2]) else {
    print("usage: MigratingService first|typo|forgetful|second NODE FOLDER")
    exit(2)
}
let folder = CommandLine.arguments[3]
let members = Dictionary(uniqueKeysWithValues: (1...3).map { (NodeID($0), "unix:\(folder)/\($0).sock") })
let raft = try await Raft.start(
    GRDBMachine(Library(), at: "\(folder)/\(node).sqlite"), as: NodeID(node),
    storage: .lmdb(at: "\(folder)/\(node)"), transport: .unix(listeningOn: "unix:\(folder)/\(node).sock"))
for _ in 1...2 {
    Task.detached { [raft] in
        while (try? await Task.sleep(for: .milliseconds(10))) != nil {
            let name = UUID().uuidString
            guard (try? await raft.propose(name)) != nil else { continue }
            try FileHandle.standardOutput.write(contentsOf: Data("\(name)\n".utf8))
            // Every member must refuse this one.
            _ = try? await raft.propose(name)
        }
    }
}
let service = RaftService(raft, bootstrap: members, admin: "unix:\(folder)/\(node).admin.sock")
try await ServiceGroup(services: [service], gracefulShutdownSignals: [.sigterm]).run()
#else
print("this program needs the trait SQLite")
#endif
