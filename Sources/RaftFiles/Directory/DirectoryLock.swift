import RaftCore
import RaftPlatform

/// A lock that reserves a data directory for one process.
///
/// The lock is on the file `LOCK` in the directory, which also holds the process id for operators and error messages.
/// Only the lock counts, not the text.
///
/// The lock belongs to the open file (`F_OFD_SETLK`), not to the process. So a second opener in the same process is
/// rejected too, closing another descriptor of the file does not release the lock, and it exits with the process in any
/// case.
package final class DirectoryLock: Sendable {
    package enum Purpose {
        /// For a node. Creates the file if it is missing.
        case serve
        /// For a reader that changes nothing, not even the file. It excludes nodes, but not other readers.
        case inspect
    }

    private let descriptor: StorageFile

    /// - Throws: `StorageError` code `locked` if another process or object holds the lock.
    package init(directory: String, for purpose: Purpose) throws {
        let path = directory + "/LOCK"
        descriptor = try StorageFile(opening: path, purpose == .serve ? O_RDWR | O_CREAT : O_RDONLY)

        var request = flock()
        request.l_type = Int16(purpose == .serve ? F_WRLCK : F_RDLCK)
        request.l_whence = Int16(SEEK_SET)
        guard fcntl(descriptor.number, Platform.setOpenFileLock, &request) == 0 else {
            let code = errno
            guard code == EAGAIN || code == EACCES else { throw StorageError(system: code, "lock", path) }
            // A reader leaves the text as it is, so that names a process only if the lock is exclusive.
            request.l_type = Int16(F_RDLCK)
            let isRead = fcntl(descriptor.number, Platform.setOpenFileLock, &request) == 0
            let holder = isRead ? "a process that inspects it" : Self.holder(descriptor)
            throw StorageError(.locked, "data directory \(directory) is in use by \(holder); stop it first")
        }
        guard purpose == .serve else { return }
        // Overwrites the old text in place, so that this works on a full disk. The text is only informative: errors are
        // ignored.
        let text = Array("\(getpid())\n".utf8)
        do {
            try text.withUnsafeBytes { try descriptor.write($0, at: 0) }
            _ = ftruncate(descriptor.number, off_t(text.count))
        } catch {
            _ = ftruncate(descriptor.number, 0)
        }
    }

    /// Throws if `directory` is not the one that was locked.
    func check(_ directory: DataDirectory) throws(StorageError) {
        try directory.checkNotReplaced(descriptor.path, openAs: descriptor.number)
    }

    private static func holder(_ file: borrowing StorageFile) -> String {
        var digits = ""
        withUnsafeTemporaryAllocation(byteCount: 32, alignment: 1) { buffer in
            let count = (try? file.read(into: buffer, at: 0)) ?? 0
            for byte in buffer[..<count] where (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) {
                digits.unicodeScalars.append(Unicode.Scalar(byte))
            }
        }
        return digits.isEmpty ? "another process" : "process \(digits)"
    }
}
