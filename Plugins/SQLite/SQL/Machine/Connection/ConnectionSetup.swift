#if SQLite
import GRDBSQLite

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The limits, modules and functions that a connection for clients gets when it is opened.
enum ConnectionSetup {
    /// Sets the limits that are the same for all calls, and removes the virtual tables that statements must not use.
    /// - Returns: The names of those tables.
    static func restrict(_ connection: RawConnection) throws -> [String] {
        sqlite3_busy_timeout(connection.handle, 1000)
        sqlite3_limit(connection.handle, SQLITE_LIMIT_VARIABLE_NUMBER, 32766)
        // One match is one step, and its time is the product of the lengths of the text and the pattern.
        sqlite3_limit(connection.handle, SQLITE_LIMIT_LIKE_PATTERN_LENGTH, 500)
        let dropped = try connection.withStatement("PRAGMA module_list") { rows in
            var names: [String] = []
            while try rows.step() { names.append(rows.text(at: 0)) }
            return names.filter { !(SchemaFacts.jsonTables + VirtualTables.modules).contains($0) }
        }
        for name in dropped { sqlite3_create_module(connection.handle, name, nil, nil) }
        return dropped
    }

    static func prepareForCommands(_ connection: RawConnection, isDraft: Bool) throws {
        let rules = StatementRules(isQuery: false)
        // Some statements take one step more once the temporary database is open, so it is always open. A later
        // change of `temp_store` would close it.
        try connection.execute("PRAGMA temp_store = FILE; SELECT 1 FROM sqlite_temp_master")
        // Only their modules can write to shadow tables then.
        connection.configure(SQLITE_DBCONFIG_DEFENSIVE, isOn: true)
        try LocalTime.refuse(on: connection)
        // The authorizer does not see the default of a column, so forbidden functions are also replaced.
        let functions = try connection.withStatement("PRAGMA function_list") { rows in
            var functions: [(name: String, arguments: Int32)] = []
            while try rows.step() { functions.append((rows.text(at: 0), Int32(max(-1, rows.integer(at: 4))))) }
            return functions.filter { rules.obstacle(toFunction: $0.name) != nil }
        }
        // The queries of a draft may call them. If a default does, `apply` rejects the transaction.
        for (name, arguments) in functions where !isDraft {
            let code = sqlite3_create_function_v2(
                connection.handle, name, arguments, SQLITE_UTF8, strdup(rules.obstacle(toFunction: name) ?? ""),
                { call, _, _ in
                    sqlite3_result_error(call, sqlite3_user_data(call).assumingMemoryBound(to: CChar.self), -1)
                    sqlite3_result_error_code(call, SQLITE_AUTH)
                }, nil, nil, { free($0) })
            guard code == SQLITE_OK else { throw SQLiteFailure(lastOf: connection.handle) }
        }
    }
}

/// The functions `changes()` and `total_changes()` of a read-only connection, which many clients share.
final class QueryCounters {
    /// The value of `changes()`; nil unless the query is of a ``ReplicatedConnection``.
    var changes: Int64?

    /// Replaces both functions of a connection, which must not run them after this object is gone.
    func install(on connection: RawConnection) throws {
        typealias Function = @convention(c) (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Void
        func replace(_ name: String, with function: Function) throws {
            let flags = SQLITE_UTF8 | SQLITE_INNOCUOUS
            let pointer = Unmanaged.passUnretained(self).toOpaque()
            guard sqlite3_create_function(connection.handle, name, 0, flags, pointer, function, nil, nil) == SQLITE_OK
            else { throw SQLiteFailure(lastOf: connection.handle) }
        }
        try replace("changes") { call, _, _ in sqlite3_result_int64(call, counters(of: call).changes ?? 0) }
        try replace("total_changes") { call, _, _ in
            let isOfConnection = counters(of: call).changes != nil
            isOfConnection ? CommandInputs.refuseTotalChanges(in: call) : sqlite3_result_int64(call, 0)
        }
    }
}

private func counters(of call: OpaquePointer?) -> QueryCounters {
    Unmanaged<QueryCounters>.fromOpaque(sqlite3_user_data(call)).takeUnretainedValue()
}
#endif
