import RaftCore
import RaftFiles
import RaftPlatform

// The files of an LMDB storage in the node's data directory:
//
// | name | content |
// |---|---|
// | `raft.mdb` | the LMDB environment, see `Schema` and `MetaPage` |
// | `raft.journal` | the latest commits, see `WriteAheadLog` |
// | `DIRTY` | present after a failed write or sync: the environment must be copied before it is used (rule D2) |
// | `raft.mdb.new`, `raft.mdb.repair` | incomplete environments, removed at start |
extension DataDirectory {
    var environment: String { path + "/raft.mdb" }
    var writeAheadLog: String { path + "/raft.journal" }
    var fresh: String { path + "/raft.mdb.new" }
    var repair: String { path + "/raft.mdb.repair" }
    var dirtyFlag: String { path + "/DIRTY" }

    /// Returns a message if the directory has files that are made only after the environment. Call this if the
    /// environment is missing. A new one would remove those files, and they may be the last copy of the data.
    func lossOfEnvironment() throws(StorageError) -> String? {
        guard try exists(path) else { return nil }
        let hasWriteAheadLog = try exists(writeAheadLog)
        let snapshot = try newestSnapshotFile()
        guard hasWriteAheadLog || snapshot != nil else { return nil }
        return "\(environment) is missing, but other data of the node is there: put it back if it still exists"
    }

    /// Replaces the environment with `file`, durably. The file must already be synced.
    func install(_ file: String) throws(StorageError) {
        try rename(file, to: environment)
        try synchronize()
    }

    /// Marks the environment as not to be trusted (rule D2). On a failing disk, the mark may not be durable.
    func markDirty() throws(StorageError) {
        let flag = try StorageFile(opening: dirtyFlag, O_RDWR | O_CREAT)
        try flag.synchronize()
        try synchronize()
    }

    /// Runs `body` and converts LMDB's errors to `StorageError`.
    func translating<Result>(_ body: () throws -> Result) throws -> Result {
        do {
            return try body()
        } catch let error as LMDBError {
            throw error.storageError(environment)
        }
    }
}
