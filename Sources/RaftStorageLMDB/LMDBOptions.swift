import RaftCore
import RaftFiles

/// The options of the LMDB storage. The defaults suit nodes of any size.
public struct LMDBOptions: Sendable {
    /// The address space of a new environment, in bytes. It grows by doubling.
    package var initialMapSize = 64 << 20
    /// The maximum size of the environment, in bytes. Beyond it, the storage is full (`StorageError.Code.full`). This
    /// limits address space: the file is only as large as its content and the reserve.
    package var maximumMapSize = 1 << 40
    /// The preallocated disk space, in bytes. Log entries may not use it, so that a full disk still has space for hard
    /// states and purging (rule D4). It is never more than a sixteenth of the file system. Zero disables it.
    public var reserve = 64 << 20
    /// The size of the write-ahead log, in bytes, but at most a 32nd of the disk. With a write-ahead log, a commit
    /// costs one sync instead of two. Zero for none.
    package var writeAheadLogBytes = 16 << 20
    /// The maximum number of purged entries that one commit deletes. Later commits and the next start delete the rest.
    package var purgeStep = 1024

    public init() {}

    /// Simulates a failing disk in tests: returns the `errno` to fail with at `point`, or nil.
    var faults: (@Sendable (_ point: FaultPoint) -> Int32?)?

    /// Simulates a small disk in tests.
    var diskSpace: (@Sendable () -> DiskSpace)?

    /// Returns the size of the disk that holds `environment`, and its free space.
    func space(around environment: LMDBEnvironment) -> DiskSpace {
        diskSpace?() ?? DiskSpace(of: environment.descriptor)
    }

    /// The number of commits after which the committing thread copies them from the write-ahead log, so that tests are
    /// deterministic. When nil, a thread copies.
    var copyStep: UInt64?

    /// Returns the number of blocks of a write-ahead log in `directory`, or 0 for none.
    func writeAheadLogBlocks(in directory: DataDirectory) -> Int {
        guard writeAheadLogBytes > 0 else { return 0 }
        let capacity = File.diskSpace(at: directory.path)?.total ?? .max
        return max(16, min(writeAheadLogBytes, capacity / 32) / WriteAheadLog.blockSize)
    }

    enum FaultPoint: Sendable {
        /// The commit of a transaction, after all changes were added to it.
        case commit
        /// The allocation of disk ahead of need.
        case allocate
        /// The enlargement of the map.
        case map
        /// The sync of a repaired copy.
        case repair
    }
}
