#if SQLite
import Foundation
import RaftGRDB
import RaftTesting
import TestHelpers

/// A state machine whose commands and queries are SQL. The output has the rows of all statements as text.
struct Scripts: GRDBApplication {
    struct Command: Codable, Hashable, ExpressibleByStringInterpolation {
        enum Catching: Codable { case nothing, andGoOn, andRefuse }

        var sql: String
        var date: Date?
        var catching = Catching.nothing

        init(stringLiteral sql: String) { self.sql = sql }
        init(_ sql: String, at date: Date? = nil, catching: Catching = .nothing) {
            self.sql = sql
            self.date = date
            self.catching = catching
        }
    }

    static let version = 3
    static func date(of command: Command) -> Date? { command.date }

    static func migrate(_ db: Database, to version: Int) throws {
        switch version {
        case 1:
            try db.execute(
                sql: """
                    CREATE TABLE item (id INTEGER PRIMARY KEY AUTOINCREMENT, name UNIQUE, value);
                    CREATE TABLE part (item REFERENCES item DEFERRABLE INITIALLY DEFERRED);
                    CREATE TABLE alarm (second INTEGER PRIMARY KEY)
                    """)
        case 2: try db.execute(sql: "ALTER TABLE item ADD COLUMN color")
        default: try db.execute(sql: "UPDATE item SET color = random(); CREATE INDEX colors ON item (color)")
        }
    }

    func apply(_ command: Command, in db: Database, at entry: EntryPosition) throws -> [String] {
        do {
            return try db.texts(command.sql.replacing("$second", with: "\(entry.time.components.seconds)"))
        } catch is DatabaseError where command.catching != .nothing {
            if command.catching == .andRefuse { throw CommandRefused("caught") }
            return []
        }
    }

    func answer(_ sql: String, in db: Database) throws -> [String] { try db.texts(sql) }

    func nextTimer(in db: Database) throws -> CommandTimer<Command>? {
        try Int.fetchOne(db, sql: "SELECT min(second) FROM alarm").map {
            CommandTimer(at: .seconds($0), "DELETE FROM alarm WHERE second <= $second RETURNING second")
        }
    }

    func beginNewCluster(in db: Database, at date: Date) throws {
        try db.execute(sql: "UPDATE sqlite_sequence SET seq = seq + 1000")
    }
}

extension Database {
    func texts(_ sql: String) throws -> [String] {
        var texts: [String] = []
        let statements = try allStatements(sql: sql)
        while let statement = try statements.next() {
            texts += try Row.fetchAll(statement).map { row in
                row.databaseValues.map { value in
                    switch value.storage {
                    case .string(let text): text
                    case .blob(let data): data.base64EncodedString()
                    default: "\(value)"
                    }
                }.joined(separator: " ")
            }
        }
        return texts
    }
}

/// An open store that a test calls as a node does.
final class OpenStore {
    let directory: TemporaryDirectory
    let store: GRDBMachine<Scripts>
    var version = 1
    private var index = LogIndex.zero

    var path: String { directory.path + "/state" }

    init(writeAheadLimit: Int = 256 << 20) throws {
        directory = try TemporaryDirectory()
        store = GRDBMachine(Scripts(), at: directory.path + "/state", writeAheadLimit: writeAheadLimit)
        _ = try store.open()
    }

    deinit { store.close() }

    @discardableResult
    func apply(_ command: Scripts.Command) throws -> [String] {
        index = index.next
        return try store.apply(command, at: EntryPosition(index: index, version: version))
    }

    @discardableResult
    func commit(_ command: Scripts.Command) throws -> [String] {
        let output = try apply(command)
        try store.commit([])
        return output
    }

    func metric(_ name: String) -> Int { Int(store.metrics.first { $0.name == name }?.value ?? -1) }
    func snapshot() throws -> [UInt8] { try bytes { try store.snapshot()?.write(to: $0) } }
    func digest() throws -> [UInt8] { try bytes { try store.snapshot()?.writeForDigest(to: $0) } }
}

func bytes(_ write: (SnapshotSink) throws -> Void) throws -> [UInt8] {
    var bytes: [UInt8] = []
    let sink = SnapshotSink { bytes += $0 }
    try write(sink)
    try sink.flush()
    return bytes
}

func source(of bytes: [UInt8]) -> SnapshotSource {
    var rest = bytes[...]
    return SnapshotSource(count: UInt64(bytes.count)) { count in
        defer { rest = rest.dropFirst(count) }
        return Array(rest.prefix(count))
    }
}
#endif
