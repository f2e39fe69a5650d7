#if SQLite
/// The facts about one version of the schema by which a command could depend on the history of its connection.
struct SchemaFacts {
    /// The table-valued functions that statements may use, beside those of pragmas.
    static let jsonTables = ["json_each", "json_tree", "jsonb_each", "jsonb_tree"]

    let version: Int64
    /// Whether a foreign key may be deferred.
    let defersKeys: Bool
    /// Whether a virtual table may be an R-Tree.
    let hasRTree: Bool
    private let hasVirtualTables: Bool

    /// These facts once later changes are undone; nil if virtual tables must be reconnected then.
    var afterUndo: SchemaFacts? { hasVirtualTables ? nil : self }

    init(version: Int64, on connection: RawConnection) throws {
        let tables = "SELECT 1 FROM sqlite_master WHERE type = 'table'"
        self.version = version
        defersKeys = try connection.run("\(tables) AND instr(lower(sql), 'deferred')") != 0
        hasVirtualTables = try connection.run("\(tables) AND rootpage = 0") != 0
        hasRTree = try connection.run("\(tables) AND rootpage = 0 AND instr(lower(sql), 'rtree')") != 0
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

    private static let hidingTables = """
        SELECT name FROM sqlite_master WHERE rowid > CAST(?1 AS INT) AND type IN ('table', 'view')
        AND (lower(name) IN ('\(jsonTables.joined(separator: "', '"))') OR lower(name) GLOB 'pragma_*')
        ORDER BY name
        """

    /// Makes the virtual tables forget what they have in memory, as a restart does.
    ///
    /// FTS5 keeps a setting whose change was undone. R-Tree keeps a number from the last insert, by which a later
    /// delete arranges its nodes.
    static func reconnectVirtualTables(on connection: RawConnection) throws {
        guard try connection.run("SELECT 1 FROM sqlite_master WHERE type = 'table' AND rootpage = 0") != 0 else {
            return
        }
        try connection.reloadSchema()
    }
}
#endif
