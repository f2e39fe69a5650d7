#if SQLite
import GRDBSQLite

/// A pragma whose result the connection computes, because SQLite's would be wrong or differ between members.
enum EmulatedPragma {
    /// `foreign_key_check` in a command, for one table or for all.
    case foreignKeyCheck(table: String?)
    /// The values that the call has set. A read-only connection has neither.
    case foreignKeys, deferForeignKeys
    /// A setting that is ignored. The result is the value that stays in effect.
    case ignored(name: String)

    /// Returns the result, without declared types.
    func result(in frame: Frame, defersForeignKeys: Bool, on connection: RawConnection) throws -> SQLResult {
        switch self {
        case .foreignKeys: return SQLResult(flag: "foreign_keys", isOn: !frame.areForeignKeysOff)
        case .deferForeignKeys: return SQLResult(flag: "defer_foreign_keys", isOn: defersForeignKeys)
        case .ignored(let name):
            return try connection.withStatement("PRAGMA \(name)") { row in
                guard try row.step(), let column = sqlite3_column_name(row.handle, 0) else { return SQLResult() }
                let isText = sqlite3_column_type(row.handle, 0) == SQLITE_TEXT
                let value: SQLValue = isText ? .text(row.text(at: 0)) : .integer(row.integer(at: 0))
                return SQLResult(columns: [String(cString: column)], rows: [[value]])
            }
        case .foreignKeyCheck(let table):
            try Self.requireNoViolation(in: table, on: connection)
            return SQLResult(columns: ["table", "rowid", "parent", "fkid"])
        }
    }

    /// Throws if a row of a table, or of any table, violates a foreign key.
    private static func requireNoViolation(in table: String?, on connection: RawConnection) throws {
        var first: ForeignKeyViolation?
        do {
            try ForeignKeyViolation.forEach(in: table, on: connection) { violation in
                first = violation
                return false
            }
        } catch let failure as SQLiteFailure where failure.isRefusal {
            throw SQLError(.invalid, failure.description)
        }
        guard let first else { return }
        throw SQLError(
            .constraint, "PRAGMA foreign_key_check has failed: \(first); send it alone to list all violations")
    }
}
#endif
