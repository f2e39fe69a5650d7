#if SQLite
import GRDBSQLite
import RaftCore

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// Makes the modifiers `localtime` and `utc` fail in the statements of clients, because hosts have different zones.
///
/// A modifier is a value, which may come from a row, so no check of the statement can find it. Replacing the date
/// functions would lose SQLite's check that no index depends on `'now'`. So SQLite's call of `localtime_r` is
/// replaced. Other users of SQLite in the process get the same results as before, from SQLite 3.38 on.
enum LocalTime {
    @TaskLocal static var isRefused = false

    /// Installs the replacement, and checks that it works: SQLite does not promise to keep this interface.
    static func refuse(on connection: RawConnection) throws {
        _ = installation
        do {
            try $isRefused.withValue(true) { try connection.execute("SELECT datetime(2460000, 'localtime')") }
        } catch let failure as SQLiteFailure where failure.isRefusal {
            return
        }
        throw StorageError(.misuse, "this SQLite cannot disable local time: use one built without SQLITE_UNTESTABLE")
    }

    private static let installation: Void = {
        typealias Conversion = @convention(c) (UnsafePointer<time_t>?, UnsafeMutablePointer<tm>?) -> Int32
        let convert: Conversion = { time, result in
            LocalTime.isRefused || localtime_r(time, result) == nil ? 1 : 0
        }
        callVariadic(
            "sqlite3_test_control", fixed: (Int(SQLITE_TESTCTRL_LOCALTIME_FAULT), nil),
            variadic: (2, unsafeBitCast(convert, to: Int.self)))
    }()
}
#endif
