#if SQLite
/// The meaning of one statement for a ``ReplicatedConnection``, as far as its first words show it.
enum StatementKind: Equatable {
    enum Mode { case deferred, immediate, readOnly }

    case begin(Mode)
    case commit, rollback
    case savepoint(String), release(String), rollbackTo(String)
    /// `PRAGMA foreign_keys`, with the value that it sets.
    case foreignKeys(Bool?)
    /// `PRAGMA defer_foreign_keys`, with the value that it sets.
    case deferForeignKeys(Bool?)
    case write
    /// Probably a query. Only compiling it shows whether it writes, as a pragma may.
    case other

    /// - Throws: if the text is not exactly one statement, or a malformed one that controls transactions.
    init(_ sql: String) throws(SQLError) {
        guard let verb = StatementOutline.firstWord(of: sql) else {
            throw SQLError(.noStatement, "the text has no statement")
        }
        guard !StatementOutline.hasSeveralStatements(sql) else {
            throw SQLError(.manyStatements, "the text has several statements: send them one at a time")
        }
        switch verb {
        case "insert", "update", "delete", "replace", "create", "drop", "alter", "analyze", "reindex", "vacuum":
            self = .write
        case "select": self = .other
        case "with": self = StatementOutline.changesRows(sql) ? .write : .other
        default: self = try Self(verb, followedBy: StatementOutline.words(of: sql, atMost: 8).dropFirst())
        }
    }

    private init(_ verb: String, followedBy rest: ArraySlice<String>) throws(SQLError) {
        var words = rest
        func skip(_ expected: String...) -> Bool {
            guard let next = words.first, expected.contains(next) else { return false }
            words.removeFirst()
            return true
        }
        func name() throws(SQLError) -> String {
            guard let name = words.popFirst() else { throw SQLError(.invalid, "incomplete input") }
            return name
        }
        switch verb {
        case "begin":
            let isImmediate = !skip("deferred") && skip("immediate", "exclusive")
            // SQLite ignores the name of a transaction. Drivers for libSQL send READONLY in its place.
            let isReadOnly = skip("transaction") && words.popFirst() == "readonly"
            self = .begin(isReadOnly ? .readOnly : isImmediate ? .immediate : .deferred)
        case "commit", "end":
            if skip("transaction") { _ = words.popFirst() }
            self = .commit
        case "rollback":
            if skip("transaction"), words.first != "to" { _ = words.popFirst() }
            self = .rollback
            guard skip("to") else { break }
            if words.count > 1 { _ = skip("savepoint") }
            self = .rollbackTo(try name())
        case "savepoint": self = .savepoint(try name())
        case "release":
            if words.count > 1 { _ = skip("savepoint") }
            self = .release(try name())
        case "pragma":
            if words.starts(with: ["main", "."]) || words.starts(with: ["temp", "."]) { words.removeFirst(2) }
            self = words.first == "limit_factor" ? .write : .other
            guard let pragma = words.first, skip("foreign_keys", "defer_foreign_keys") else { return }
            var value: Bool?
            if skip("=", "(") {
                value = try Frame.Statement.isOn(try name(), of: pragma)
                _ = skip(")")
            }
            self = pragma == "foreign_keys" ? .foreignKeys(value) : .deferForeignKeys(value)
        default:
            self = .other
            return
        }
        if let extra = words.first { throw SQLError(.invalid, "near \"\(extra)\": syntax error") }
    }
}
#endif
