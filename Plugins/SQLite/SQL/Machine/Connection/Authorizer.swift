#if SQLite
import GRDBSQLite

/// SQLite's authorizer on one connection. It applies the ``StatementRules``, and keeps what it has seen.
final class Authorizer {
    /// The rules of the running call. Only a draft changes their kind, because it also runs queries.
    var rules: StatementRules
    /// The facts about the present statement. SQLite may compile it again in a step, which adds to them.
    var findings = StatementRules.Findings()
    /// Whether a statement of a client is compiled or runs. All others come from the framework, and are allowed.
    private(set) var isGuarding = false
    private let schema: SchemaCache

    init(_ rules: StatementRules, schema: SchemaCache) {
        self.rules = rules
        self.schema = schema
    }

    /// Sets the callback of a connection, which must not compile anything after this object is gone.
    func install(on connection: RawConnection) {
        sqlite3_set_authorizer(
            connection.handle,
            { pointer, code, first, second, database, _ in
                let authorizer = Unmanaged<Authorizer>.fromOpaque(pointer.unsafelyUnwrapped).takeUnretainedValue()
                guard authorizer.isGuarding else { return SQLITE_OK }
                let action = StatementRules.Action(
                    code: code, first: first.map { String(cString: $0) } ?? "",
                    second: second.map { String(cString: $0) },
                    isOnMain: database.map { sqlite3_stricmp($0, "main") == 0 } ?? true)
                return authorizer.rules.authorize(action, among: authorizer.schema.virtualTables, &authorizer.findings)
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    /// Compiles or runs a statement of a client.
    func guarding<Value>(_ body: () throws -> Value) rethrows -> Value {
        isGuarding = true
        defer { isGuarding = false }
        return try body()
    }

    /// Records why the statement is refused. The first reason counts: what follows it may differ between members.
    func refuse(_ reason: SQLError) { findings.refusal = findings.refusal ?? reason }
}
#endif
