#if SQLite
import GRDB
import GRDBSQLite

extension Database {
    /// Parts of the messages for a statement that does not compile because of the command's values: it exceeds a
    /// limit of SQLite, or creates a name twice.
    private static let commonFailures = [
        "too many ", "at most ", "Expression tree is too large", "parser stack overflow", "Recursion limit",
        "variable number must be between", " already exists", "duplicate column name",
    ]

    /// Returns whether an error means that the program's SQL does not fit the schema, for example because it names
    /// a missing column. Another release may not get this error, so it must not be a command's result (rule C7).
    ///
    /// The message alone cannot tell: a search with `MATCH` says "no such column" for a client's text too.
    func isErrorOfProgram(_ error: DatabaseError) -> Bool {
        guard error.resultCode == .SQLITE_ERROR, let message = error.message else { return false }
        let namesMissingObject = message.hasPrefix("no such ") || message.contains(" has no column named ")
        // GRDB has looked for the table of a record.
        guard let sql = error.sql else { return namesMissingObject }
        guard namesMissingObject || !Self.commonFailures.contains(where: { message.contains($0) }) else {
            return false
        }
        var statement: OpaquePointer?
        defer { sqlite3_finalize(statement) }
        return sqlite3_prepare_v2(sqliteConnection, sql, -1, &statement, nil) != SQLITE_OK
            && lastErrorMessage == message
    }
}
#endif
