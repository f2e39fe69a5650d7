#if SQLite
import GRDBSQLite
import RaftCore

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The translation of SQLite's errors for the statements of clients.
///
/// An ``SQLError`` is an outcome, which every member gets. Any other error is a problem of this member.
struct StatementErrors {
    let connection: RawConnection
    let authorizer: Authorizer
    /// The virtual tables that were removed from the connection.
    let droppedModules: [String]
    /// The largest size of a text, a blob or a row.
    let valueBytes: Int32

    /// Returns the error for the call of SQLite that has just failed. Clear `errno` before a call that may write.
    func last() -> any Error {
        let systemCode = errno
        let failure = SQLiteFailure(lastOf: connection.handle)
        let rules = authorizer.rules
        if let refusal = authorizer.findings.refusal { return refusal }
        switch failure.code & 0xff {
        case SQLITE_CONSTRAINT: return SQLError(.constraint, failure.description)
        case SQLITE_AUTH: return SQLError(.notAllowed, failure.description)
        case SQLITE_TOOBIG: return SQLError(.limit, "a value or a row has more than \(valueBytes) bytes")
        case SQLITE_NOMEM where rules.isQuery: return SQLConnection.noMemory
        case SQLITE_NOMEM: return SQLConnection.noMemoryForCommand
        // The same code means a full disk. These values show that no write has failed.
        case SQLITE_FULL where [0, ENOENT, EDOM, ERANGE].contains(systemCode):
            return SQLError(.limit, "a table with AUTOINCREMENT has used its largest row id, or FTS5 its segments")
        default: break
        }
        guard failure.isRefusal else { return failure }
        if let module = VirtualTables.modules.first(where: { failure.description == "no such module: \($0)" }) {
            // Other members may have it.
            return StorageError(.misuse, "this SQLite lacks the module \(module): use one that is built with it")
        }
        let reason = rules.reason(behind: failure.description, droppedModules: droppedModules)
        // SQLite quotes the name if only a column can stand there, or if it gives this advice itself.
        let isUnquoted = failure.description.hasPrefix("no such column") && !failure.description.contains("\"")
        let mayBeText = authorizer.findings.changesSchema && isUnquoted
        let advice = mayBeText ? "; if that is a text, write it in single quotes" : ""
        return reason.map { SQLError(.notAllowed, $0) }
            ?? SQLError(.invalid, failure.description + advice, resultCode: failure.code & 0xff)
    }
}
#endif
