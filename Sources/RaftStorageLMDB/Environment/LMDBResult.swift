import CLMDB
import RaftCore
import RaftPlatform

/// The result of an LMDB function: 0, an LMDB error code, or an `errno`.
struct LMDBResult: RawRepresentable, Hashable, Sendable {
    let rawValue: Int32

    static let success = LMDBResult(rawValue: MDB_SUCCESS)
    static let notFound = LMDBResult(rawValue: MDB_NOTFOUND)
    static let mapFull = LMDBResult(rawValue: MDB_MAP_FULL)
    static let panic = LMDBResult(rawValue: MDB_PANIC)
    static let noSpace = LMDBResult(rawValue: ENOSPC)

    /// The matching code of `StorageError`.
    var code: StorageError.Code {
        switch rawValue {
        case ENOSPC, EDQUOT, EFBIG, MDB_MAP_FULL: .full
        case MDB_CORRUPTED, MDB_PAGE_NOTFOUND, MDB_INVALID, MDB_CURSOR_FULL, MDB_PAGE_FULL, MDB_INCOMPATIBLE: .corrupt
        case MDB_VERSION_MISMATCH: .tooNew
        default: .io
        }
    }
}

/// An error of an LMDB function. Internal to this module: callers get a `StorageError`.
struct LMDBError: Error {
    let result: LMDBResult
    let operation: StaticString

    func storageError(_ path: String) -> StorageError {
        let why = String(cString: mdb_strerror(result.rawValue))
        let advice = SystemError(code: result.rawValue).adviceOnFile.map { "; \($0)" } ?? ""
        return StorageError(result.code, "\(path): \(operation) failed: \(why) (error \(result.rawValue))\(advice)")
    }
}

/// Throws unless the result of an LMDB call is success.
@inline(__always)
func check(_ operation: StaticString, _ result: Int32) throws(LMDBError) {
    guard result == MDB_SUCCESS else {
        throw LMDBError(result: LMDBResult(rawValue: result), operation: operation)
    }
}
