import CLMDB
import RaftPlatform

/// Disk space preallocated for the environment's file (rule D4).
///
/// LMDB's file grows with the pages that it writes, so a full disk would appear in the middle of a commit. Purging,
/// which frees space, needs space itself. With preallocation, a full disk is noticed before anything is written.
struct DiskReserve {
    /// The descriptor of the file.
    let descriptor: Int32
    /// The number of bytes from the start of the file that are allocated, or `Int.max` if the file system cannot tell.
    private(set) var allocated: Int
    /// The `errno` with which the file has last failed to grow for a commit; 0 if it has grown.
    var lastFailure: Int32 = 0

    /// - Parameter usedBytes: The bytes that the environment uses. A copy may have holes within them and after them.
    ///   They are allocated now; if that fails, the space after them does not count as allocated.
    init(descriptor: Int32, fileSize: Int, usedBytes: Int) {
        self.descriptor = descriptor
        allocated = fileSize
        // A full XFS fails to allocate space that a file already has.
        var status = stat()
        if fstat(descriptor, &status) == 0, Int128(status.st_blocks) * 512 >= fileSize { return }
        // Not `posix_fallocate`: on file systems without support it reads and writes a byte of every block.
        var errorNumber: Int32
        repeat { errorNumber = raft_fallocate(descriptor, fileSize) == 0 ? 0 : errno } while errorNumber == EINTR
        if errorNumber == ENOSPC || errorNumber == EDQUOT { allocated = min(usedBytes, fileSize) }
    }

    /// Allocates the first `size` bytes, and another `step` if there is space.
    /// - Parameter most: Returns the number of bytes by which the file may grow.
    /// - Returns: 0, or the `errno` of the failure.
    mutating func extend(to size: Int, step: Int, fault: Int32?, growingBy most: () throws -> Int) rethrows -> Int32 {
        guard size > allocated else { return 0 }
        if let fault { return fault }
        let available = try most()
        var result = ENOSPC
        for target in [size + step, size] {
            let target = (target + 0xFFFF) & ~0xFFFF
            // Not even tried: some file systems allocate everything that is left before they report a full disk.
            guard target - allocated <= available else { continue }
            repeat {
                result = Platform.allocate(descriptor, from: allocated, count: target - allocated)
            } while result == EINTR
            switch result {
            case 0:
                allocated = target
                return 0
            case EOPNOTSUPP, ENOSYS, EINVAL:
                // The file system cannot allocate ahead. A full disk then appears when LMDB writes, which is handled as
                // well.
                allocated = .max
                return 0
            default:
                continue  // Perhaps there is enough space without the step.
            }
        }
        return result
    }
}
