#if SQLite
    import GRDBSQLite

    /// The FTS5 and R-Tree tables of a schema.
    ///
    /// Their modules keep the data in *shadow tables*, with statements of their own. They compile these at the first
    /// use after a start, which is another command on each member. So nothing about them may decide an outcome.
    struct VirtualTables {
        /// The modules that `CREATE VIRTUAL TABLE` may use.
        static let modules = ["fts5", "fts5vocab", "rtree", "rtree_i32"]
        /// The pragmas that the modules read. Commands must not.
        static let pragmas = ["data_version", "page_size"]
        private static let suffixes = ["data", "idx", "content", "docsize", "config", "node", "rowid", "parent"]

        private var names: Set<[UInt8]> = []
        private var shadows: Set<[UInt8]> = []

        init() {}

        init(on connection: RawConnection) throws {
            for name in try connection.texts("SELECT name FROM sqlite_master WHERE type = 'table' AND rootpage = 0") {
                names.insert(Self.key(name))
                shadows.formUnion(Self.suffixes.map { Self.key("\(name)_\($0)") })
            }
        }

        var isEmpty: Bool { names.isEmpty }
        func contains(_ name: String) -> Bool { !isEmpty && names.contains(Self.key(name)) }
        func isShadow(_ name: String) -> Bool { !isEmpty && shadows.contains(Self.key(name)) }

        /// SQLite ignores the case of ASCII letters only.
        private static func key(_ name: String) -> [UInt8] {
            name.utf8.map { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) ? $0 | 0x20 : $0 }
        }

        /// Returns the tables and views that are neither virtual nor shadow tables.
        func ordinaryTables(on connection: RawConnection) throws -> [String] {
            try connection.texts("SELECT name FROM sqlite_master WHERE type IN ('table', 'view') ORDER BY name")
                .filter { !isShadow($0) && !contains($0) }
        }

        /// Refuses a schema in which something of a client concerns a shadow table.
        /// - Parameter ordinary: The result of ``ordinaryTables(on:)`` before the schema was changed.
        func check(ordinary: [String], on connection: RawConnection) throws {
            guard !isEmpty else { return }
            let used = try connection.texts(
                """
                SELECT tbl_name FROM sqlite_master WHERE type IN ('index', 'trigger') AND sql IS NOT NULL
                UNION SELECT k."table" FROM sqlite_master t, pragma_foreign_key_list(t.name) k
                WHERE t.type = 'table' AND t.rootpage > 0 ORDER BY 1
                """)
            guard let name = (ordinary + used).first(where: isShadow) else { return }
            throw SQLError(
                .notAllowed,
                "the name \(name) belongs to a virtual table: no other table, index, trigger or foreign key may use it")
        }

        /// Clears the counts of steps of the modules' statements, by which SQLite calls the progress handler.
        func forgetSteps(on connection: RawConnection) {
            guard !isEmpty else { return }
            var statement = sqlite3_next_stmt(connection.handle, nil)
            while statement != nil {
                sqlite3_stmt_status(statement, SQLITE_STMTSTATUS_VM_STEP, 1)
                statement = sqlite3_next_stmt(connection.handle, statement)
            }
        }
    }
#endif
