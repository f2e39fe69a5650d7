#if SQLite
import GRDBSQLite

/// Expressions whose results differ between builds of one version of SQLite (rule C17).
///
/// A compiler may fuse a multiplication and an addition, which then rounds once instead of twice. Older versions
/// convert numbers with `long double`, whose size depends on the architecture. And build options change `LIKE`.
///
/// Clusters have recorded the hash of the results, so **the probes and the hash must never change**: every upgraded
/// member would halt.
enum LibraryProbes {
    /// Times at the middle between two milliseconds, of which a fused multiply-add moves each to the other side.
    private static let times = """
        SELECT strftime('%f', 1800077221.5224843, 'unixepoch'), strftime('%f', 1800089966.8904843, 'unixepoch'),
            strftime('%f', 1800073596.7434843, 'unixepoch'), strftime('%f', '2026-01-01 00:00:00.72549999999999994659'),
            strftime('%f', '2026-01-01 00:00:01.390499999999999947238')
        """
    private static let conversions = """
        WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 64),
        numbers (x) AS (SELECT i * 7919 % 10007 / 7.0 FROM n)
        SELECT x * 1.1 + 0.3, round(x, 2), printf('%!.20e %.3f', x, x), CAST(x AS TEXT), CAST(x || 'e-290' AS REAL),
            CAST(x || '987654321' AS REAL), sum(x * 1e9 + 0.1) OVER (ORDER BY x)
        FROM numbers ORDER BY x
        """
    private static let options = "SELECT x'61' LIKE 'a', 'a' LIKE 'A', upper('ä'), substr('abc', 0, 2)"

    /// The hash of the results of this process's SQLite; nil if it cannot run them, and so no database either.
    static let fingerprint: UInt64? = try? fingerprint(on: RawConnection(":memory:", isReadOnly: false))

    static func fingerprint(on connection: RawConnection) throws -> UInt64 {
        var hash = ResultDigest()
        for sql in [times, conversions, options] {
            try connection.withStatement(sql) { rows in
                while try rows.step() {
                    for column in 0..<sqlite3_column_count(rows.handle) {
                        let isReal = sqlite3_column_type(rows.handle, column) == SQLITE_FLOAT
                        let bits = isReal ? sqlite3_column_double(rows.handle, column).bitPattern : nil
                        hash.add(bytes: ((bits?.description ?? rows.text(at: column)) + ",").utf8)
                    }
                }
            }
        }
        return hash.value
    }
}
#endif
