package import RaftCore
package import RaftPlatform

/// An open file or directory whose calls throw `StorageError`.
package typealias StorageFile = Descriptor<StorageError>

extension StorageFile {
    /// Opens a plain file, or a directory if `flags` has `O_DIRECTORY`. Rejects everything else: where other users may
    /// write, a symbolic link could lead to any file, and a pipe could block for ever.
    /// - Throws: `StorageError` code `io`, `full` if there is no space to create the file, or `rejected` if the process
    ///   lacks the descriptors or the memory to read it.
    package init(opening path: String, _ flags: Int32, mode: mode_t = 0o600) throws(StorageError) {
        let isDirectory = flags & O_DIRECTORY != 0
        let number = open(path, flags | O_CLOEXEC | O_NONBLOCK | (isDirectory ? 0 : O_NOFOLLOW), mode)
        guard number >= 0 else {
            let code = errno
            if !isDirectory { try Self.checkPlain(path) }
            throw Self.notOpened(path, flags, because: code)
        }
        var status = stat()
        guard isDirectory || fstat(number, &status) == 0 && Self.isPlain(status) else {
            close(number)
            throw Self.notPlain(path)
        }
        self.init(owning: number, path: path)
    }

    /// Returns the error for a file that was not opened. A lack of resources says nothing about the file, but a start
    /// treats a snapshot with an error of code `io` as corrupt (rule D3).
    static func notOpened(_ path: String, _ flags: Int32, because code: Int32) -> StorageError {
        var error = StorageError(system: code, "open", path)
        if flags == O_RDONLY, [EMFILE, ENFILE, ENOMEM].contains(code) { error.code = .rejected }
        return error
    }

    /// Replaces the file at `path`. After a crash, either the old or the new file is there, complete.
    /// - Parameter write: Fills the new file, which has a temporary name until it is synced.
    /// - Throws: `StorageError` code `full` if there was no space for a new file, or `rejected` if it could not be
    ///   opened. The old one is then still in place.
    package static func replacing(
        _ path: String, _ write: (borrowing StorageFile) throws -> Void
    ) throws -> StorageFile {
        let fresh = path + ".new"
        // Opened before the rename, because a failure afterwards would come too late.
        let directory = try openForReplacement(DataDirectory.parent(of: path), O_RDONLY | O_DIRECTORY)
        var file = try openForReplacement(fresh, O_RDWR | O_CREAT | O_TRUNC)
        do {
            try write(file)
            try file.synchronize()
            guard rename(fresh, path) == 0 else { throw StorageError(system: errno, "rename", fresh) }
        } catch {
            unlink(fresh)
            throw error
        }
        do {
            try directory.synchronize()
        } catch {
            // After a crash, either file may be there, so this error is never `full`, which promises the old one.
            throw StorageError(.io, error.message)
        }
        file.path = path
        return file
    }

    /// Opens a file or directory while the old file is still in place.
    private static func openForReplacement(_ path: String, _ flags: Int32) throws(StorageError) -> StorageFile {
        do {
            return try StorageFile(opening: path, flags)
        } catch {
            throw StorageError(error.code == .full ? .full : .rejected, error.message)
        }
    }

    /// Throws if `path` exists and is not a regular file.
    package static func checkPlain(_ path: String) throws(StorageError) {
        var status = stat()
        guard lstat(path, &status) != 0 || isPlain(status) else { throw notPlain(path) }
    }

    private static func isPlain(_ status: stat) -> Bool { status.st_mode & S_IFMT == S_IFREG }

    private static func notPlain(_ path: String) -> StorageError {
        StorageError(.io, "\(path) is not a regular file: move it away")
    }

    /// Returns the size of a file that is about to be read into memory as a whole.
    /// - Throws: `StorageError` code `rejected` if it cannot fit, because a failed allocation traps.
    package func sizeToLoad() throws(StorageError) -> Int {
        let size = try size()
        // Measuring reads several system files, which a small file is not worth.
        guard size > 1 << 20, case let limit = MemoryLimits.lowest, size > limit else { return Int(size) }
        throw StorageError(
            .rejected,
            "cannot load \(path): it has \(size) bytes, and this process has \(limit) bytes of memory; allow more "
                + "memory, or replace the file if its size is wrong")
    }

    /// Asks the file system to overwrite this empty file in place (`chattr +C`). Otherwise btrfs needs free space for
    /// every write, also within allocated space (rule D4). Other file systems reject the request, which is ignored.
    package func disableCopyOnWrite() { Platform.disableCopyOnWrite(of: number) }
}

/// A file that stays open as long as this object is referenced.
package final class OpenFile: Sendable {
    package let descriptor: StorageFile

    package init(_ descriptor: consuming StorageFile) { self.descriptor = descriptor }
}

extension StorageError: FileError {
    package init(system code: Int32, _ action: String, _ path: String) {
        let error = SystemError(code: code)
        let advice =
            code == EROFS ? "under systemd, the directory must be in ReadWritePaths= of the unit" : error.adviceOnFile
        self.init(
            [ENOSPC, EDQUOT, EFBIG].contains(code) ? .full : .io,
            "cannot \(action) \(path): \(error.reason) (error \(code))" + (advice.map { "; \($0)" } ?? ""))
    }

    /// Creates the error for a call that needs a new descriptor. A lack of descriptors passes, as a full disk does.
    init(opening code: Int32, _ action: String, _ path: String) {
        self.init(system: code, action, path)
        if SystemError(code: code).isOutOfDescriptors { self.code = .full }
    }
}
