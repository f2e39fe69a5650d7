#if SQLite
import GRDB
import GRDBSQLite
import RaftCore

/// Refuses the changes of the schema that, with foreign keys on, would harm valid rows or fail because of them.
///
/// With foreign keys on, `DROP TABLE` first deletes all rows, so it deletes or changes child rows, or fails because of
/// them. Only the schema decides here: a refusal that depended on rows would pass the dry run, and halt every member.
/// The same holds for a new column with a foreign key and a default, which SQLite rejects unless the table is empty.
///
/// A rebuild ends with the names that it began with, so the schema is compared around each statement that may drop a
/// table or add a key. GRDB owns the connection's authorizer, which leaves the trace callback to see them.
final class MigrationKeyCheck {
    private struct Reference: Equatable {
        let child: String
        let parent: String
    }

    private struct Keys: Decodable, FetchableRecord {
        let name: String
        /// The number of their columns with a default other than NULL.
        let defaults: Int
        /// Whether one refers to the table itself with `ON DELETE RESTRICT`.
        let restrictsItself: Bool
    }

    private let db: Database
    /// The references whose parent existed before the last statement; empty if that cannot have dropped a table.
    private var intact: [Reference] = []
    /// The foreign keys of each table before the last statement; empty if that cannot have dropped or added one.
    private var keys: [Keys] = []
    /// The first refusal or error. The callback cannot throw it.
    private var failure: (any Error)?

    private init(_ db: Database) { self.db = db }

    /// Runs a migration, and throws `CommandRefused` if it has made such a change. The caller must undo it then.
    static func run(in db: Database, _ migration: () throws -> Void) throws {
        let check = MigrationKeyCheck(db)
        sqlite3_trace_v2(
            db.sqliteConnection, UInt32(SQLITE_TRACE_STMT),
            { _, context, statement, text in
                // Triggers and nested statements, such as the check's own, are reported with a comment as their text.
                guard let context, let sql = sqlite3_sql(OpaquePointer(statement)),
                    sqlite3_stricmp(sql, text?.assumingMemoryBound(to: CChar.self)) == 0
                else { return 0 }
                let check = Unmanaged<MigrationKeyCheck>.fromOpaque(context).takeUnretainedValue()
                check.checkLastStatement(before: sql)
                return 0
            },
            Unmanaged.passUnretained(check).toOpaque())
        let outcome = Result { try migration() }
        sqlite3_trace_v2(db.sqliteConnection, 0, nil, nil)
        if case .success = outcome {
            check.checkLastStatement(before: "")
        }
        if let failure = check.failure { throw failure }
        try outcome.get()
    }

    private func checkLastStatement(before next: UnsafePointer<CChar>) {
        guard failure == nil else { return }
        do {
            if !intact.isEmpty, let broken = try references(hasParent: false).first(where: intact.contains) {
                throw CommandRefused(
                    "DROP TABLE \(broken.parent) could delete, change or orphan rows of \(broken.child), whose foreign "
                        + "key refers to it: to rebuild the table, return false from "
                        + "checksForeignKeys(inMigrationTo:); to remove both, drop \(broken.child) first")
            }
            try checkKeys()
            let mayDrop = sqlite3_strlike("%drop%table%", next, 0) == 0
            intact = mayDrop ? try references(hasParent: true) : []
            keys = mayDrop || sqlite3_strlike("%alter%add%references%", next, 0) == 0 ? try currentKeys() : []
        } catch {
            failure = error
        }
    }

    private func checkKeys() throws {
        guard !keys.isEmpty else { return }
        let current = try currentKeys()
        let advice = "fails if the table has rows: return false from checksForeignKeys(inMigrationTo:)"
        for before in keys {
            if let after = current.first(where: { $0.name == before.name }) {
                guard after.defaults > before.defaults else { continue }
                throw CommandRefused("adding a foreign key with a default to \(before.name) \(advice)")
            } else if before.restrictsItself, current.count < keys.count {
                throw CommandRefused("dropping \(before.name), which refers to itself with RESTRICT, \(advice)")
            }
        }
    }

    private func currentKeys() throws -> [Keys] {
        let sql = """
            SELECT m.name,
                (SELECT count(*) FROM pragma_foreign_key_list(m.name) k, pragma_table_info(m.name) c
                    WHERE c.name = k."from" AND upper(c.dflt_value) <> 'NULL') AS defaults,
                EXISTS (SELECT 1 FROM pragma_foreign_key_list(m.name) k
                    WHERE lower(k."table") = lower(m.name) AND k.on_delete = 'RESTRICT') AS restrictsItself
            FROM main.sqlite_master m WHERE m.type = 'table' AND m.rootpage > 0 ORDER BY 1
            """
        return try Keys.fetchAll(db, sql: sql)
    }

    private func references(hasParent: Bool) throws -> [Reference] {
        let sql = """
            SELECT m.name, k."table" FROM main.sqlite_master m, pragma_foreign_key_list(m.name) k
            WHERE m.type = 'table'
            AND (lower(k."table") IN (SELECT lower(name) FROM main.sqlite_master WHERE type = 'table')) = ?
            ORDER BY 1, 2
            """
        return try Row.fetchAll(db, sql: sql, arguments: [hasParent]).map { Reference(child: $0[0], parent: $0[1]) }
    }
}
#endif
