#if SQLite
import GRDBSQLite
import RaftCore
import RaftFiles
import Synchronization

/// The disk space that all queries of one member share for their temporary files. Any thread may use it.
///
/// A sort has no bound but its time, so a forgotten join condition would fill any disk. Queries together get half of
/// the space that is free beyond the reserve (rule D15). The other half stays for the writes that arrive meanwhile,
/// and the disk is measured again whenever a file grows, so the quota also shrinks with them.
final class QueryQuota: Sendable {
    struct State {
        /// The value of `RaftOptions.diskReserve`.
        var diskReserve = RaftOptions().diskReserve
        /// The bytes that running queries and open cursors have been granted.
        fileprivate(set) var used = 0
        /// Measures the disk of a folder. Tests replace it.
        var measure: @Sendable (_ folder: String, _ used: Int) -> DiskSpace? = { folder, _ in
            File.diskSpace(at: folder)
        }
    }

    let state = Mutex(State())

    /// Runs a read whose temporary files count towards the quota.
    /// - Throws: ``SQLError`` of code `limit` if it has failed for lack of space. A retry would fill another disk.
    func run<Value>(_ read: () throws -> Value) throws -> Value {
        let files = QueryFiles(quota: self)
        defer { files.releaseAll() }
        do { return try QueryFiles.$current.withValue(files, operation: read) } catch {
            guard let granted = files.grantedAtDenial else { throw error }
            throw SQLError(
                .limit,
                "the query needs more than \(granted >> 20) MiB of temporary disk space, and the queries of a node "
                    + "share half of what is free beyond raft.diskReserve: check its joins with EXPLAIN QUERY PLAN, "
                    + "add an index or a LIMIT, or free disk space")
        }
    }

    func take(_ bytes: Int, in folder: String) -> Bool {
        state.withLock { state in
            if let disk = state.measure(folder, state.used) {
                let left = disk.available - bytes - disk.reserve(atMost: state.diskReserve)
                guard state.used + bytes <= left else { return false }
            }
            state.used += bytes
            return true
        }
    }

    func release(_ bytes: Int) { state.withLock { $0.used -= bytes } }
}

/// The temporary files of one read, and their part of the ``QueryQuota``.
///
/// `@unchecked Sendable`: only the thread that runs the read uses it.
final class QueryFiles: @unchecked Sendable {
    @TaskLocal static var current: QueryFiles?
    /// The unit in which a file gets space, because each grant measures the disk.
    private static let grantBytes = 256 << 10
    /// The result of a write that does not fit. `SQLITE_FULL` would also roll back the transaction of the query.
    private static let denial = SQLITE_TOOBIG

    /// The bytes that the read had when it was denied more; nil if it never was.
    fileprivate private(set) var grantedAtDenial: Int?
    let quota: QueryQuota
    private var folder = ""
    /// The size up to which each open file may grow.
    private var grants: [UnsafeMutablePointer<sqlite3_file>: Int] = [:]

    fileprivate init(quota: QueryQuota) { self.quota = quota }

    /// Counts a temporary file that has just been opened.
    func attach(to file: UnsafeMutablePointer<sqlite3_file>, in folder: Substring) {
        self.folder = String(folder)
        Self.tables.install(on: file)
    }

    private var granted: Int { grants.values.reduce(0, +) }

    private func admits(size: Int, of file: UnsafeMutablePointer<sqlite3_file>) -> Bool {
        let missing = size - grants[file, default: 0]
        guard missing > 0 else { return true }
        let bytes = max(missing, Self.grantBytes)
        guard quota.take(bytes, in: folder) else { return false }
        grants[file, default: 0] += bytes
        return true
    }

    private func release(_ file: UnsafeMutablePointer<sqlite3_file>) {
        if let bytes = grants.removeValue(forKey: file) { quota.release(bytes) }
    }

    fileprivate func releaseAll() {
        for file in grants.keys { release(file) }
    }

    private static let tables = MethodTables { methods in
        methods.xWrite = { file, bytes, count, offset in
            guard let file, let write = file.pointee.pMethods[1].xWrite else { return SQLITE_IOERR }
            guard let files = QueryFiles.current else { return write(file, bytes, count, offset) }
            let isAdmitted = files.admits(size: Int(offset) + Int(count), of: file)
            let code = isAdmitted ? write(file, bytes, count, offset) : SQLITE_FULL
            guard code == SQLITE_FULL else { return code }
            files.grantedAtDenial = files.granted
            return QueryFiles.denial
        }
        methods.xFileControl = { file, operation, argument in
            guard let file, let control = file.pointee.pMethods[1].xFileControl else { return SQLITE_NOTFOUND }
            // With this hint, a sort allocates space before it writes. It works without.
            if operation == SQLITE_FCNTL_SIZE_HINT, let size = argument?.load(as: sqlite3_int64.self),
                QueryFiles.current?.admits(size: Int(size), of: file) == false
            {
                return SQLITE_OK
            }
            return control(file, operation, argument)
        }
        methods.xClose = { file in
            guard let file, let close = file.pointee.pMethods[1].xClose else { return SQLITE_IOERR }
            defer { QueryFiles.current?.release(file) }
            return close(file)
        }
    }
}
#endif
