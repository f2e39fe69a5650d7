#if SQLite
public import GRDB

extension Database {
    /// Returns the version of the last migration of a ``GRDBApplication``; 0 before the first one.
    ///
    /// A read asks for it if it must work with two schemas. A command has it in its entry.
    public func migratedVersion() throws -> Int {
        let search = "SELECT 1 FROM main.sqlite_master WHERE name = '_raft_migration'"
        guard try Int.fetchOne(self, sql: search) != nil else { return 0 }
        return try Int.fetchOne(self, sql: "SELECT version FROM main._raft_migration") ?? 0
    }

    func setMigratedVersion(_ version: Int) throws { try execute(sql: Self.statements(toRecord: version)) }

    static func statements(toRecord version: Int) -> String {
        """
        CREATE TABLE IF NOT EXISTS main._raft_migration (version INTEGER NOT NULL);
        REPLACE INTO main._raft_migration (rowid, version) VALUES (1, \(version))
        """
    }

    /// Returns the user's tables, columns, indexes, views and triggers, each with its kind and in lower case.
    func partsOfSchema() throws -> [String] {
        try String.fetchAll(
            self,
            sql: """
                WITH own AS (SELECT * FROM main.sqlite_master
                    WHERE name NOT GLOB 'sqlite_*' AND name NOT GLOB '_raft_*')
                SELECT lower(type || ' ' || name) FROM own
                UNION SELECT lower('column ' || own.name || '.' || c.name) FROM own, pragma_table_xinfo(own.name) c
                WHERE own.type = 'table' ORDER BY 1
                """)
    }

    /// Returns the statements that give a new database this schema, without any rows.
    func statementsOfSchema() throws -> [String] {
        // A virtual table creates its shadow tables itself.
        let objects = try String.fetchAll(
            self,
            sql: """
                SELECT sql FROM main.sqlite_master
                WHERE name NOT GLOB 'sqlite_*'
                AND tbl_name NOT IN (SELECT name FROM pragma_table_list WHERE type = 'shadow')
                ORDER BY type <> 'table', type = 'trigger', rowid
                """)
        return try objects
            + ["user_version", "application_id"].map {
                "PRAGMA \($0) = \(try Int.fetchOne(self, sql: "PRAGMA \($0)") ?? 0)"
            }
    }
}
#endif
