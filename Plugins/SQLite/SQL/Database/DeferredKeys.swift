#if SQLite
import GRDBSQLite

/// SQLite's count of violated deferred foreign keys, which must be zero between commands.
///
/// The count belongs to the transaction. It falls below zero if a new parent matches rows that were not counted:
/// old orphans, or keys of another type. It would then hide a violation by the next command of the same batch.
enum DeferredKeys {
    static let miscounted = "SQLite has miscounted deferred FOREIGN KEY constraints: insert the parent rows first"

    static func setUp(_ connection: RawConnection) throws {
        try connection.execute(
            """
            CREATE TEMP TABLE _raft_probe (
                id INTEGER PRIMARY KEY, parent REFERENCES _raft_probe DEFERRABLE INITIALLY DEFERRED)
            """)
    }

    /// Runs a statement that counts as `count` changes. Its row is neither a child nor a parent in the probe.
    static func changeRows(_ count: Int64, on connection: RawConnection) throws {
        let sql = """
            WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?1)
            REPLACE INTO temp._raft_probe SELECT 3, NULL FROM n
            """
        try connection.withStatement(sql) {
            try $0.bind(count, at: 1)
            try $0.step()
        }
    }

    static func areViolated(on connection: RawConnection) -> Bool {
        var count: Int32 = 0
        var highest: Int32 = 0
        sqlite3_db_status(connection.handle, SQLITE_DBSTATUS_DEFERRED_FKS, &count, &highest, 0)
        return count > 0
    }

    /// Returns whether the count is below zero. If it is, the caller must undo the command. Foreign keys must be on.
    static func isCountNegative(on connection: RawConnection) throws -> Bool {
        // SQLite tells only whether the count is above zero. So this adds one violation, and removes it again.
        try connection.run("INSERT INTO temp._raft_probe VALUES (1, 2)")
        let isNegative = !areViolated(on: connection)
        try connection.run("DELETE FROM temp._raft_probe")
        return isNegative
    }
}
#endif
