#if SQLite
/// The planner's statistics, which `ANALYZE` stores in `sqlite_stat1`.
///
/// Plans decide the order of rows and the number of steps, so each connection must have exactly the statistics that
/// it would load after a restart. SQLite does not ensure that: other connections do not notice `ANALYZE`, a rollback
/// does not undo what it has loaded, and a table keeps the estimate of a dropped index.
///
/// Invariant: each row belongs to an existing table or index. So only `ANALYZE`, a rename, and the creation or drop of
/// an index can change the statistics of a table that remains.
enum Statistics {
    /// The table, and those of other versions and builds of SQLite, which are not kept.
    static let tables = ["sqlite_stat1", "sqlite_stat2", "sqlite_stat3", "sqlite_stat4"]

    /// Returns whether a table has statistics.
    static func exist(for table: String, on connection: RawConnection) throws -> Bool {
        // The pragma needs no scan of the schema.
        try connection.withStatement("PRAGMA main.table_info(sqlite_stat1)") { try $0.step() }
            && !connection.texts("SELECT 1 FROM sqlite_stat1 WHERE tbl = ?1 LIMIT 1", table).isEmpty
    }

    /// Drops all tables but `sqlite_stat1`, and its rows for tables and indexes that do not exist.
    static func prune(on connection: RawConnection) throws {
        // `ANALYZE` writes to the table without a look at its definition.
        let others = try connection.texts(
            """
            SELECT name FROM sqlite_master WHERE type = 'table' AND lower(name) GLOB 'sqlite_stat*'
            AND sql <> 'CREATE TABLE sqlite_stat1(tbl,idx,stat)' ORDER BY name
            """)
        for table in others { try connection.execute("DROP TABLE \(table.asSQLName)") }
        guard try connection.hasTable("sqlite_stat1") else { return }
        let stale = """
            FROM sqlite_stat1 WHERE ((tbl, coalesce(idx, tbl)) IN
                (SELECT tbl_name, name FROM sqlite_master WHERE rootpage > 0)) IS NOT 1
            """
        // A `DELETE` without rows would reset `changes()`.
        if try connection.run("SELECT 1 \(stale)") != 0 { try connection.run("DELETE \(stale)") }
    }

    /// Makes every connection load the statistics again: this one now and after a rollback, others after the commit.
    static func reload(on connection: RawConnection) throws {
        try connection.reloadSchema()
        // A change of the schema has both later effects. It must come last, because a reload makes SQLite forget it.
        try connection.execute("CREATE VIEW _raft_reload AS SELECT 1; DROP VIEW _raft_reload")
    }
}
#endif
