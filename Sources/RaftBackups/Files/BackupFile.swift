import CRaftChecksum
import RaftCore
import RaftFiles
import RaftPlatform

/// An open backup file. Closed with its last reference.
///
/// The user names it, so unlike a file of a storage it may be a symbolic link, and the output may be a pipe.
final class BackupFile: Sendable {
    private let file: StorageFile

    init(opening path: String, _ flags: CInt) throws(StorageError) {
        // O_NONBLOCK, because opening a pipe could block for ever. It has no effect on plain files.
        file = try StorageFile(named: path, flags | O_NONBLOCK)
    }

    /// Creates a file without a name for writing. It disappears if the process exits before `link(to:in:)`.
    /// - Parameter path: The name of the file in later errors.
    /// - Throws: `StorageError`, even if the file system does not support such files.
    init(unnamedIn directory: String, for path: String) throws(StorageError) {
        // The value of O_TMPFILE, a macro that Swift cannot import.
        let unnamed = 0o20000000 | O_DIRECTORY
        var file = try StorageFile(named: directory, unnamed | O_WRONLY)
        file.path = path
        self.file = file
    }

    /// Opens another reference to a descriptor of this process.
    init(duplicating descriptor: CInt, _ name: String) throws(StorageError) {
        file = try StorageFile(duplicating: descriptor, name: name)
    }

    /// Gives an unnamed file its name, unless the name is taken.
    /// - Returns: The system's error, or nil.
    func link(to name: String, in directory: borrowing StorageFile) -> CInt? {
        linkat(AT_FDCWD, "/proc/self/fd/\(file.number)", directory.number, name, AT_SYMLINK_FOLLOW) == 0 ? nil : errno
    }

    func size() throws(StorageError) -> UInt64 {
        guard try file.isRegularFile() else { throw StorageError(.io, "\(file.path) is not a file") }
        return try file.size()
    }

    /// Reads `count` bytes from `offset`, or fewer at the end of the file.
    func read(at offset: UInt64, count: Int) throws(StorageError) -> [UInt8] { try file.read(at: offset, count: count) }

    /// Appends bytes at the end. The caller must be the only writer.
    func append(_ bytes: [UInt8]) throws(StorageError) {
        var rest = bytes[...]
        try file.append(&rest)
    }

    func synchronize() throws(StorageError) { try file.synchronize(ifPossible: true) }

    static func checksum(_ bytes: [UInt8]) -> UInt32 { checksum(0, bytes) }

    static func checksum(_ seed: UInt32, _ bytes: [UInt8]) -> UInt32 {
        bytes.withUnsafeBytes { raw in raw.baseAddress.map { raft_crc32c(seed, $0, raw.count) } ?? seed }
    }
}
