#if SQLite
import GRDBSQLite
import RaftCore

/// SQLite's preupdate hook, which shows each row before it is written.
///
/// The sizes of values are the same on every member. The number of written pages is not.
struct WrittenRows {
    typealias Hook =
        @convention(c) (
            UnsafeMutableRawPointer?, OpaquePointer?, Int32, UnsafePointer<CChar>?, UnsafePointer<CChar>?, Int64,
            Int64
        ) -> Void
    typealias Install = @convention(c) (OpaquePointer, Hook, UnsafeMutableRawPointer) -> UnsafeMutableRawPointer?
    private typealias Count = @convention(c) (OpaquePointer) -> Int32
    private typealias Value = @convention(c) (OpaquePointer, Int32, UnsafeMutablePointer<OpaquePointer?>) -> Int32

    let install: Install
    private let count: Count
    private let value: Value

    init() throws {
        guard let install = sqliteFunction("sqlite3_preupdate_hook", as: Install.self),
            let count = sqliteFunction("sqlite3_preupdate_count", as: Count.self),
            let value = sqliteFunction("sqlite3_preupdate_new", as: Value.self)
        else {
            throw StorageError(
                .misuse, "this SQLite cannot count written bytes: use one built with SQLITE_ENABLE_PREUPDATE_HOOK")
        }
        self.install = install
        self.count = count
        self.value = value
    }

    /// Returns the size of the new row. Only the hook may call this.
    func bytes(on connection: OpaquePointer) -> Int {
        var bytes = 0
        for column in 0..<count(connection) {
            var new: OpaquePointer?
            bytes += 8
            guard value(connection, column, &new) == SQLITE_OK else { continue }
            let type = sqlite3_value_type(new)
            if type == SQLITE_TEXT || type == SQLITE_BLOB { bytes += Int(sqlite3_value_bytes(new)) }
        }
        return bytes
    }
}
#endif
