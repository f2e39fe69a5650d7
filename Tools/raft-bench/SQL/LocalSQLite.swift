#if SQLite
import GRDBSQLite
import RaftPlatform

/// One SQLite database in this process, to compare a cluster with.
enum LocalSQLite {
    /// Returns the number of durable transactions in a second, each of one insert.
    ///
    /// SQLite has one writer at a time, so one connection without waits for a lock is its best case. The warm-up
    /// lets the write-ahead log grow to its usual size, because a sync of a growing file takes longer.
    static func insertsPerSecond(seconds: Double) throws(BenchError) -> Double {
        let directory = try WorkDirectory.make(isUsed: true)
        defer { directory.remove() }
        var (database, insert): (OpaquePointer?, OpaquePointer?)
        defer {
            sqlite3_finalize(insert)
            sqlite3_close(database)
        }
        func require(_ code: Int32, is expected: Int32 = SQLITE_OK) throws(BenchError) {
            guard code != expected else { return }
            throw BenchError(
                "the local SQLite in \(directory.path) failed: \(String(cString: sqlite3_errstr(code)))")
        }
        try require(sqlite3_open(directory.path + "/local.sqlite", &database))
        let setup = "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; " + SQLCluster.schema
        try require(sqlite3_exec(database, setup, nil, nil, nil))
        try require(sqlite3_prepare_v2(database, SQLCluster.insert, -1, &insert, nil))
        let copies = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        try require(sqlite3_bind_blob(insert, 1, SQLCluster.value, Int32(SQLCluster.value.count), copies))

        let schedule = Schedule(seconds: seconds)
        var count = 0
        while MonotonicClock.nanoseconds() < schedule.end {
            try require(sqlite3_step(insert), is: SQLITE_DONE)
            try require(sqlite3_reset(insert))
            if schedule.counts(MonotonicClock.nanoseconds()) { count += 1 }
        }
        return Double(count) / seconds
    }
}
#endif
