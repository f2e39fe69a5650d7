#if SQLite
import GRDBSQLite
import RaftCore
import RaftFiles

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// An error that SQLite has returned.
public struct SQLiteFailure: Error, CustomStringConvertible {
    /// The extended result code.
    public let code: Int32
    /// SQLite's message.
    public let description: String
    /// The `errno` behind an I/O error; otherwise 0.
    private let systemCode: Int32

    /// Creates an error that `connection` has just returned.
    public init(code: Int32, message: String, of connection: OpaquePointer?) {
        self.code = code
        description = message
        let isFromSystem = code & 0xff == SQLITE_IOERR || code & 0xff == SQLITE_CANTOPEN
        systemCode = isFromSystem ? sqlite3_system_errno(connection) : 0
    }

    /// Creates the last error of `connection`.
    public init(lastOf connection: OpaquePointer?) {
        let message = String(cString: sqlite3_errmsg(connection))
        self.init(code: sqlite3_extended_errcode(connection), message: message, of: connection)
    }

    /// Whether the error depends only on the statement and the state, so that every node gets it (rule C7).
    public var isRefusal: Bool {
        [SQLITE_ERROR, SQLITE_CONSTRAINT, SQLITE_MISMATCH, SQLITE_TOOBIG, SQLITE_RANGE, SQLITE_AUTH]
            .contains(code & 0xff) || isFromVirtualTable
    }

    /// Whether a virtual table has rejected a statement: a write during a read of the same table, or a row that does
    /// not match the index of FTS5. These codes would otherwise mean a lock or a corrupt file.
    private var isFromVirtualTable: Bool {
        [SQLITE_ABORT, SQLITE_LOCKED | 2 << 8, SQLITE_CORRUPT | 1 << 8].contains(code)
    }

    /// Whether the error shows that the file is corrupt.
    public var isCorruption: Bool { [SQLITE_CORRUPT, SQLITE_NOTADB].contains(code & 0xff) && !isFromVirtualTable }

    /// Whether SQLite cannot parse the schema. A newer version may have written it.
    var isOfSchema: Bool { code & 0xff == SQLITE_CORRUPT && description.hasPrefix("malformed database schema") }

    /// Whether the error comes from this node's disk or memory.
    var isLocal: Bool {
        [SQLITE_FULL, SQLITE_IOERR, SQLITE_CANTOPEN, SQLITE_NOMEM, SQLITE_CORRUPT, SQLITE_BUSY].contains(
            code & 0xff) && !isFromVirtualTable
    }

    /// Whether SQLite could not open a file, and has lost the cause: it tries to read a file that it could not
    /// create.
    var lacksFile: Bool { code & 0xff == SQLITE_CANTOPEN && systemCode == ENOENT }

    /// Returns the error for the node.
    /// - Parameter isOfCommand: Whether a command has failed. After an SQLite bug, all members then find corruption.
    func storageError(at path: String, isOfCommand: Bool = false) -> StorageError {
        let cause = systemCode == 0 ? "" : " (\(File.describe(systemError: systemCode)))"
        let (kind, advice): (StorageError.Code, String) =
            switch code & 0xff {
            // At a limit on the size of files, free space does not help, and `cause` has the remedy.
            case _ where isDiskFull: (.full, systemCode == EFBIG ? "" : "; free disk space")
            case SQLITE_BUSY, SQLITE_LOCKED: (.locked, "; stop other programs that use it")
            case SQLITE_CORRUPT where isOfCommand:
                (.corrupt, "; keep it until raftctl status shows whether other members fail too")
            case SQLITE_CORRUPT where isOfSchema:
                (.corrupt, Self.adviceOnSchema)
            case SQLITE_CORRUPT, SQLITE_NOTADB:
                (.corrupt, "; move it away, and the node gets a snapshot from the leader")
            default: (.io, "")
            }
        return StorageError(kind, "\(path): \(description)\(cause)\(advice)")
    }

    /// An older SQLite calls a schema with newer syntax malformed. The leader's snapshot would have the same schema.
    private static let adviceOnSchema =
        "; if a newer SQLite has written it, keep it, and start the node with that version again. Only if not, it is "
        + "corrupt: move it away, and the node gets a snapshot from the leader"

    /// SQLite reports only some writes to a full disk as `SQLITE_FULL`. A failed sync never counts: it is final
    /// (rule D2).
    private var isDiskFull: Bool {
        let failedSyncs = [SQLITE_IOERR | 4 << 8, SQLITE_IOERR | 5 << 8]
        return code & 0xff == SQLITE_FULL || (StorageError.meansFull(systemCode) && !failedSyncs.contains(code))
    }
}

extension StorageError {
    /// Creates the error for a system call that has just failed.
    init(cannot action: String, _ path: String, code: Int32 = errno) {
        let isFull = Self.meansFull(code) && action != "sync"
        self.init(isFull ? .full : .io, "cannot \(action) \(path): \(File.describe(systemError: code))")
    }

    fileprivate static func meansFull(_ code: Int32) -> Bool { code == ENOSPC || code == EDQUOT || code == EFBIG }
}

/// Runs `body`, and turns each `SQLiteFailure` into a `StorageError`.
func withStorageErrors<Value>(at path: String, _ body: () throws -> Value) throws -> Value {
    do { return try body() } catch let failure as SQLiteFailure { throw failure.storageError(at: path) }
}
#endif
