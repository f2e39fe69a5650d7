public import RaftCore
import RaftPlatform

/// An open file of a storage or a state machine, with the same calls on Linux and macOS.
///
/// The file is closed when this object is released. Calls block on disk I/O. Errors have the code `full` if the disk is
/// full, or if no file descriptor is free to create a file or list a directory. Others have `io`.
public final class File: Sendable {
    private let descriptor: StorageFile

    /// Opens an existing file, or a directory to sync it.
    public init(opening path: String, isWritable: Bool = false) throws(StorageError) {
        // Without O_NONBLOCK, a pipe in place of the file would block for ever.
        descriptor = try StorageFile(path: path, flags: O_NONBLOCK | (isWritable ? O_RDWR : O_RDONLY))
    }

    /// Creates a file that only this user can read and write. Throws if the path exists.
    ///
    /// The name is durable after a sync of its directory.
    public init(creating path: String) throws(StorageError) {
        let number = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard number >= 0 else { throw StorageError(opening: errno, "create", path) }
        descriptor = StorageFile(owning: number, path: path)
    }

    /// Returns the size in bytes.
    public func size() throws(StorageError) -> Int { Int(try descriptor.size()) }

    /// Reads until `buffer` is full or the end of the file is reached, and returns the number of bytes read.
    public func read(into buffer: UnsafeMutableRawBufferPointer, at offset: Int) throws(StorageError) -> Int {
        guard offset >= 0 else { throw negativeOffset("read") }
        return try descriptor.read(into: buffer, at: UInt64(offset))
    }

    /// Returns all bytes of the file.
    /// - Throws: `StorageError` code `rejected` if the file is larger than the memory of this process, or `io`.
    public func contents() throws(StorageError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: try descriptor.sizeToLoad())
        let count = bytes.withUnsafeMutableBytes { buffer in
            Result { () throws(StorageError) in try read(into: buffer, at: 0) }
        }
        bytes.removeLast(bytes.count - (try count.get()))
        return bytes
    }

    /// Writes all of `bytes`. After an error, a part of them may be in the file.
    public func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(StorageError) {
        guard offset >= 0 else { throw negativeOffset("write") }
        try descriptor.write(bytes, at: UInt64(offset))
    }

    /// Flushes written bytes from the page cache to the drive, and waits for completion. They still need
    /// ``sync(dataOnly:)``.
    ///
    /// Call it after each chunk of a large file. Otherwise its sync writes all of it at once, and the syncs of the log
    /// wait behind that.
    /// - Throws: `StorageError` code `io`. Abandon the file: a later sync may succeed although the bytes are lost.
    public func writeBack(_ range: Range<Int>) throws(StorageError) {
        guard range.lowerBound >= 0 else { throw negativeOffset("write") }
        guard range.isEmpty || Platform.writeBack(descriptor.number, from: range.lowerBound, count: range.count) == 0
        else { throw StorageError(.io, StorageError(system: errno, "write", descriptor.path).message) }
    }

    /// Allocates disk space for a range of the file, and extends the file with zeros to its end. Does nothing if the
    /// file system cannot allocate ahead.
    /// - Throws: `StorageError` code `full`. The file may have grown by a part of the range.
    public func allocate(_ range: Range<Int>) throws(StorageError) {
        var code = EINTR
        while code == EINTR {
            code = Platform.allocate(descriptor.number, from: range.lowerBound, count: range.count)
        }
        let error = StorageError(system: code, "allocate space in", descriptor.path)
        if error.code == .full { throw error }
    }

    /// Shortens the file to `size` bytes, and returns the rest of its disk space to the file system.
    public func truncate(to size: Int) throws(StorageError) {
        guard size >= 0 else { throw negativeOffset("resize") }
        try descriptor.resize(to: UInt64(size))
    }

    /// Asks the file system to overwrite this file in place (`chattr +C`). It has an effect only on an empty file.
    ///
    /// Otherwise btrfs needs free space for every write, also within allocated space. Others ignore the request.
    public func disableCopyOnWrite() { descriptor.disableCopyOnWrite() }

    /// Throws if the path of this file in `directory` now leads to another file, or to none.
    func checkNotReplaced(in directory: DataDirectory) throws(StorageError) {
        try directory.checkNotReplaced(descriptor.path, openAs: descriptor.number)
    }

    /// Makes the file durable, or the names in a directory: with `fsync` on Linux, and `F_FULLFSYNC` on macOS.
    /// - Parameter dataOnly: Whether to leave out metadata that a read does not need, as `fdatasync` does.
    /// - Throws: `StorageError` code `io`, also on a full disk. Do not retry: the system may have dropped the data.
    public func sync(dataOnly: Bool = false) throws(StorageError) {
        do {
            if dataOnly { try descriptor.synchronizeData() } else { try descriptor.synchronize() }
        } catch {
            throw StorageError(.io, error.message)
        }
    }

    /// Takes an exclusive advisory lock on a file or directory, held until this object is released.
    /// - Throws: `StorageError` code `locked` if another process or object has the lock.
    public func lock() throws(StorageError) {
        guard flock(descriptor.number, LOCK_EX | LOCK_NB) != 0 else { return }
        guard errno == EWOULDBLOCK else { throw StorageError(system: errno, "lock", descriptor.path) }
        throw StorageError(.locked, "\(descriptor.path) is in use by another node or tool; stop it first")
    }

    private func negativeOffset(_ action: String) -> StorageError {
        StorageError(.io, "cannot \(action) \(descriptor.path): the offset is negative")
    }

    // MARK: Names

    /// Renames a file atomically, and replaces any file at `newPath`. That is durable after a sync of the directory.
    public static func rename(_ path: String, to newPath: String) throws(StorageError) {
        guard RaftPlatform.rename(path, newPath) == 0 else { throw StorageError(system: errno, "rename", path) }
    }

    /// Removes a file if it exists. That is durable after a sync of the directory. Open objects can still read it.
    public static func remove(_ path: String) throws(StorageError) {
        guard unlink(path) == 0 || errno == ENOENT else { throw StorageError(system: errno, "remove", path) }
    }

    /// Creates a directory that only this user can use, and its parents, unless they exist. Their names are durable.
    public static func createDirectory(_ path: String) throws(StorageError) { try DataDirectory(path).create() }

    /// Returns the sorted names in a directory, without `.` and `..`.
    public static func names(in directory: String) throws(StorageError) -> [String] {
        try DataDirectory(directory).names().filter { $0 != "." && $0 != ".." }.sorted()
    }

    /// Removes a directory with its files, if it exists. Throws if it contains another directory.
    public static func removeDirectory(_ path: String) throws(StorageError) {
        guard try DataDirectory(path).exists(path) else { return }
        for name in try names(in: path) { try remove("\(path)/\(name)") }
        guard rmdir(path) == 0 else { throw StorageError(system: errno, "remove", path) }
    }

    // MARK: Errors

    /// Returns the text for a value of `errno` after a call on a file.
    ///
    /// It has the remedy if a limit is reached, or if the file system lacks the call.
    public static func describe(systemError code: Int32) -> String { SystemError(code: code).descriptionOnFile }

    // MARK: Disk space and memory

    /// The memory limit of this process in bytes, from its cgroup and `ulimit -d`; nil if neither sets one.
    ///
    /// `ulimit -d` also counts the stacks of threads, which are subtracted. Each use reads several system files.
    public static var memoryLimit: Int? { MemoryLimits.measure().map { Int(clamping: $0.limit - $0.stacks) }.min() }

    /// Returns the size and the free space of the file system that holds `path`; nil if they are unknown.
    public static func diskSpace(at path: String) -> DiskSpace? {
        let space = DiskSpace(at: path)
        return space.total == DiskSpace.unknownBytes ? nil : space
    }
}
