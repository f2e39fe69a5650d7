#if SQLite
/// The text of an SQL statement, with its parameters.
///
/// ```swift
/// SQLStatement("INSERT INTO user (name, age) VALUES (?, ?)", ["Ada", 36])
/// SQLStatement("SELECT age FROM user WHERE name = :name", named: ["name": "Ada"])
/// ```
///
/// The text may have several statements, separated by semicolons. Each has its own ``SQLResult``, and takes the
/// positional parameters that the statements before it have left. Between `BEGIN` and `COMMIT`, statements without
/// rows that follow each other share one result.
///
/// In JSON it is the text alone, or `{"sql":"…","parameters":[…],"named":{…}}`.
public struct SQLStatement: Hashable, Sendable {
    public var sql: String
    /// The values of `?` and `?NUMBER`, and of named parameters that ``named`` lacks. All of them must be used.
    public var parameters: [SQLValue]
    /// The values of `:name`, `@name` and `$name`, by the name with or without its first character.
    ///
    /// If the text has a positional value for such a parameter too, the named one wins, unless more text follows the
    /// first statement.
    public var named: [String: SQLValue]

    public init(_ sql: String, _ parameters: [SQLValue] = [], named: [String: SQLValue] = [:]) {
        self.sql = sql
        self.parameters = parameters
        self.named = named
    }
}

/// A literal cannot interpolate values, so that they are passed as parameters.
extension SQLStatement: ExpressibleByStringLiteral {
    public init(stringLiteral sql: String) { self.init(sql) }
}

extension SQLStatement: Codable {
    private enum CodingKeys: CodingKey { case sql, parameters, named }

    public init(from decoder: any Decoder) throws {
        if let sql = try? decoder.singleValueContainer().decode(String.self) {
            self.init(sql)
            return
        }
        let container = try decoder.container(keyedBy: CodingKeys.self)
        self.init(
            try container.decode(String.self, forKey: .sql),
            try container.decodeIfPresent([SQLValue].self, forKey: .parameters) ?? [],
            named: try container.decodeIfPresent([String: SQLValue].self, forKey: .named) ?? [:])
    }
}

/// The outcome of one statement.
public struct SQLResult: Hashable, Sendable, Codable {
    /// The names of the columns; empty for a statement that returns no rows.
    public var columns: [String]
    /// The declared type of each column, such as `INTEGER`; nil for an expression.
    ///
    /// It is left out of JSON.
    public var declaredTypes: [String?] = []
    /// The rows, each with a value for every column.
    public var rows: [[SQLValue]]
    /// The pages of an ``SQLCursor`` whose rows follow ``rows``; empty unless the query had a cursor.
    public var pages = 0..<0
    /// The number of rows that the statement has inserted, updated or deleted, without the work of triggers.
    public var changes: Int
    /// The value of `last_insert_rowid()` after the statement. It is 0 at the start of each batch.
    public var lastRowID: Int64
    /// The value that a change of the schema has given to `changes()` on a ``ReplicatedConnection``; nil if it has left
    /// that alone. For example, `DROP TABLE` deletes the rows of a parent first.
    var implicitChanges: Int64?

    private enum CodingKeys: CodingKey { case columns, rows, changes, lastRowID }

    public init(columns: [String] = [], rows: [[SQLValue]] = [], changes: Int = 0, lastRowID: Int64 = 0) {
        self.columns = columns
        self.rows = rows
        self.changes = changes
        self.lastRowID = lastRowID
    }

    /// Creates the result of a pragma that is on or off.
    init(flag name: String, isOn: Bool) { self.init(columns: [name], rows: [[.integer(isOn ? 1 : 0)]]) }
}
#endif
