#if SQLite
/// A connection that checks each change of its schema, so that the batch writer need not scan the whole schema.
///
/// It refuses the names that ``SchemaFacts/hiddenName(after:on:)`` finds.
protocol SchemaChecker {
    var mayHaveVirtualTables: Bool { get }
}

/// The facts about one version of the schema by which a command could depend on the history of its connection.
struct SchemaFacts {
    /// The table-valued functions that statements may use, beside those of pragmas.
    static let jsonTables = ["json_each", "json_tree", "jsonb_each", "jsonb_tree"]

    let version: Int64
    /// Whether a virtual table may be an R-Tree.
    let hasRTree: Bool
    private let hasVirtualTables: Bool
    /// The result of ``defersKeys(on:)``; nil until it is needed, which it is not in a series of schema changes.
    private var hasDeferredKeys: Bool?

    /// These facts once later changes are undone; nil if virtual tables must be reconnected then.
    var afterUndo: SchemaFacts? { hasVirtualTables ? nil : self }

    init(version: Int64, mayHaveVirtualTables: Bool, on connection: RawConnection) throws {
        self.version = version
        hasVirtualTables = try mayHaveVirtualTables && connection.run(Self.virtualTables) != 0
        hasRTree = try hasVirtualTables && connection.run("\(Self.virtualTables) AND instr(lower(sql), 'rtree')") != 0
    }

    /// Returns whether a foreign key may be deferred. The connection must have this version of the schema.
    mutating func defersKeys(on connection: RawConnection) throws -> Bool {
        let query = "SELECT 1 FROM sqlite_master WHERE type = 'table' AND instr(lower(sql), 'deferred')"
        let defers = try hasDeferredKeys ?? (connection.run(query) != 0)
        hasDeferredKeys = defers
        return defers
    }

    /// Returns the reason to refuse a schema that hides a table-valued function; nil if it hides none.
    ///
    /// A connection remembers what a name in a view has meant, so a member that has restarted would diverge from the
    /// others. And the framework itself reads `pragma_table_list` and the like.
    /// - Parameter row: The last row of `sqlite_master` that is known to hide none.
    static func hiddenName(after row: Int64 = 0, on connection: RawConnection) throws -> String? {
        try connection.texts(hidingTables, "\(row)").first.map {
            "a table or a view must not be named \($0), because SQLite has a function of that name: rename it"
        }
    }

    private static let virtualTables = "SELECT 1 FROM sqlite_master WHERE rootpage = 0 AND type = 'table'"
    /// It calls no function, which would cost more than the scan itself. A backtick follows `_` in ASCII.
    private static let hidingTables = """
        SELECT name FROM sqlite_master WHERE rowid > CAST(?1 AS INT) AND (
            name COLLATE NOCASE >= 'pragma_' AND name COLLATE NOCASE < 'pragma`'
            OR name COLLATE NOCASE BETWEEN 'json' AND 'jsoo'
                AND name COLLATE NOCASE IN ('\(jsonTables.joined(separator: "', '"))')
        ) AND type IN ('table', 'view') ORDER BY name
        """

    /// Makes the virtual tables forget what they have in memory, as a restart does.
    ///
    /// FTS5 keeps a setting whose change was undone. R-Tree keeps a number from the last insert, by which a later
    /// delete arranges its nodes.
    static func reconnectVirtualTables(on connection: RawConnection) throws {
        guard try connection.run(virtualTables) != 0 else { return }
        try connection.reloadSchema()
    }
}
#endif
