#if SQLite
import GRDB
import GRDBSQLite
import RaftCore

/// Refuses a migration that drops a table to which a foreign key of another table refers.
///
/// With foreign keys on, `DROP TABLE` first deletes all rows, so it deletes or changes child rows, or fails because of
/// them. Only the schema decides here: a refusal that depended on rows would pass the dry run, and halt every member.
///
/// A rebuild ends with the names that it began with, so the schema is compared around each statement that may drop a
/// table. GRDB owns the connection's authorizer, which leaves the trace callback to see the statements.
final class ParentDropCheck {
    private struct Reference: Equatable {
        let child: String
        let parent: String
    }

    private let db: Database
    /// The references whose parent existed before the last statement; empty if that cannot have dropped a table.
    private var intact: [Reference] = []
    /// The first refusal or error. The callback cannot throw it.
    private var failure: (any Error)?

    private init(_ db: Database) { self.db = db }

    /// Runs a migration, and throws `CommandRefused` if it has dropped a parent. The caller must undo it then.
    static func run(in db: Database, _ migration: () throws -> Void) throws {
        let check = ParentDropCheck(db)
        sqlite3_trace_v2(
            db.sqliteConnection, UInt32(SQLITE_TRACE_STMT),
            { _, context, statement, text in
                // Triggers and nested statements, such as the check's own, are reported with a comment as their text.
                guard let context, let sql = sqlite3_sql(OpaquePointer(statement)),
                    sqlite3_stricmp(sql, text?.assumingMemoryBound(to: CChar.self)) == 0
                else { return 0 }
                let check = Unmanaged<ParentDropCheck>.fromOpaque(context).takeUnretainedValue()
                check.checkLastStatement(nextMayDrop: sqlite3_strlike("%drop%table%", sql, 0) == 0)
                return 0
            },
            Unmanaged.passUnretained(check).toOpaque())
        let outcome = Result { try migration() }
        sqlite3_trace_v2(db.sqliteConnection, 0, nil, nil)
        if case .success = outcome {
            check.checkLastStatement(nextMayDrop: false)
        }
        if let failure = check.failure { throw failure }
        try outcome.get()
    }

    private func checkLastStatement(nextMayDrop: Bool) {
        guard failure == nil else { return }
        do {
            if !intact.isEmpty, let broken = try references(hasParent: false).first(where: intact.contains) {
                throw CommandRefused(
                    "DROP TABLE \(broken.parent) could delete, change or orphan rows of \(broken.child), whose foreign "
                        + "key refers to it: to rebuild the table, return false from "
                        + "checksForeignKeys(inMigrationTo:); to remove both, drop \(broken.child) first")
            }
            intact = nextMayDrop ? try references(hasParent: true) : []
        } catch {
            failure = error
        }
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
