#if SQLite
/// The parameters and columns of a statement, as they are known without running it.
public struct SQLDescription: Hashable, Sendable {
    /// The name of each parameter with its first character, such as `:id` or `?2`; nil for a plain `?`.
    public var parameters: [String?] = []
    /// The names of the columns; empty for a statement that returns no rows.
    public var columns: [String] = []
    /// The declared type of each column, such as `INTEGER`; nil for an expression.
    public var declaredTypes: [String?] = []
    /// Whether the statement begins with `EXPLAIN`.
    public var isExplain = false
    /// Whether the statement itself writes nothing. That includes `BEGIN`, `COMMIT` and savepoints.
    public var isReadOnly = true

    /// Creates the description of a statement without parameters and columns that writes nothing.
    public init() {}
}
#endif
