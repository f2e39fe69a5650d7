#if SQLite
import RaftCore

/// The table in which the framework's records are stored (rule C5).
enum RecordTable {
    /// The name of the table. Commands must not use it.
    static let name = "_raft"

    /// Returns whether the database has the table; false if it is empty.
    /// - Throws: `StorageError` code `foreign` if it has only other tables. No other member would have their rows.
    static func exists(in connection: RawConnection, at path: String) throws -> Bool {
        if try connection.run("SELECT count(*) FROM sqlite_schema WHERE name = '_raft'") > 0 { return true }
        guard try connection.run("SELECT count(*) FROM sqlite_schema") > 0 else { return false }
        throw StorageError(
            .foreign,
            "the database \(path) has tables that were not replicated: choose a new path, and restore the "
                + "cluster from this file")
    }

    static let definition = "CREATE TABLE _raft (key INTEGER PRIMARY KEY, value BLOB NOT NULL)"

    static func create(in connection: RawConnection) throws { try connection.execute(definition) }

    static func read(from connection: RawConnection) throws -> [StateRecord] {
        try connection.withStatement("SELECT key, value FROM main._raft") { rows in
            var records: [StateRecord] = []
            while try rows.step() {
                records.append(StateRecord(key: rows.integer(at: 0), value: Array(rows.bytes(at: 1))))
            }
            return records
        }
    }

    static func store(_ changes: [StateRecord], in connection: RawConnection) throws {
        // An upsert overwrites the row in its page, where `REPLACE` would delete it first.
        let upsert = "INSERT INTO main._raft VALUES (?1, ?2) ON CONFLICT (key) DO UPDATE SET value = ?2"
        for change in changes {
            try connection.withStatement(change.value.isEmpty ? "DELETE FROM main._raft WHERE key = ?1" : upsert) {
                try $0.bind(change.key, at: 1)
                if !change.value.isEmpty { try $0.bind(change.value, at: 2) }
                try $0.step()
            }
        }
    }
}
#endif
