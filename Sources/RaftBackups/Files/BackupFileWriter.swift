package import RaftCore
import RaftFiles
import RaftPlatform

/// Writes a backup file, which gets its name only when it is complete and synced.
///
/// An existing file is replaced only on request, and stays until the new one is complete. Devices, pipes, links and
/// directories are never replaced.
///
/// The incomplete file has no name, so nothing remains if the process is killed. Some file systems, such as NFS, do not
/// support this; there it is called `PATH.PID.partial`.
///
/// Use it from one task at a time. Blocks as long as the disk does.
package final class BackupFileWriter {
    private enum Place {
        /// The file has no name yet.
        case unnamed
        /// The file has its temporary name.
        case temporary
        /// The output is a stream, such as standard output, and gets no name.
        case stream
    }

    package let path: String
    private let replaces: Bool
    private var place: Place
    private let temporary: String
    private var file: BackupFile?
    private var encoder: BackupEncoder?

    /// - Throws: `StorageError`: `misuse` if the file exists and `replaces` is false; `foreign` if `path` is not a
    ///   regular file; `io`, `full`.
    package init(to path: String, replacing replaces: Bool = false) throws(StorageError) {
        self.path = path
        self.replaces = replaces
        temporary = "\(path).\(getpid()).partial"
        try Self.checkName(path, replaces)
        // Linking an unnamed file needs /proc.
        if access("/proc/self/fd", F_OK) == 0,
            let file = try? BackupFile(unnamedIn: Self.directory(of: path), for: path)
        {
            place = .unnamed
            self.file = file
        } else {
            place = .temporary
            // A file with this name is left over, or was placed there by another user.
            StorageFile.remove(named: temporary)
            file = try BackupFile(opening: temporary, O_WRONLY | O_CREAT | O_EXCL)
        }
    }

    /// Writes to an open descriptor, such as that of standard output.
    /// - Parameter name: The name of the output in error messages.
    package init(descriptor: CInt, name: String) throws(StorageError) {
        path = name
        replaces = false
        temporary = ""
        place = .stream
        file = try BackupFile(duplicating: descriptor, name)
    }

    deinit { discard() }

    private static func checkName(_ path: String, _ replaces: Bool) throws(StorageError) {
        guard let status = FileStatus(of: path) else { return }
        guard status.isRegularFile else {
            throw StorageError(.foreign, "\(path) is not a regular file and was not changed")
        }
        if !replaces { throw exists(path) }
    }

    private static func exists(_ path: String) -> StorageError {
        StorageError(.misuse, "\(path) already exists and was not changed")
    }

    /// Whether the header was written.
    package var hasBegun: Bool { encoder != nil }

    /// Writes the header. Call this first.
    /// - Throws: `StorageError` code `corrupt` for a snapshot without a state.
    package func begin(_ header: BackupHeader) throws(StorageError) {
        encoder = try BackupEncoder(header)
        try append([])
    }

    /// Appends bytes of the body, in pieces of any size.
    package func append(_ bytes: [UInt8]) throws(StorageError) { try put(try encoder?.encode(bytes)) }

    /// - Parameter bytes: The output of the encoder; nil if there is no encoder yet.
    private func put(_ bytes: [UInt8]?) throws(StorageError) {
        guard let bytes else { throw StorageError(.misuse, "\(path) has no header yet") }
        guard let file else { throw StorageError(.misuse, "\(path) was already finished or discarded") }
        try file.append(bytes)
    }

    /// Completes the file. It has its name, durably, when this returns.
    /// - Returns: The size of the file in bytes.
    /// - Throws: `StorageError`: `corrupt` if the body does not match the header. The file is then not created.
    @discardableResult
    package func finish() throws(StorageError) -> UInt64 {
        try put(try encoder?.finish())
        let size = encoder?.header.fileBytes ?? 0
        try file?.synchronize()
        if case .stream = place {
            file = nil
            return size
        }
        let directory = try StorageFile(directoryOf: path)
        try moveIntoPlace(in: directory)
        file = nil
        try directory.synchronize(ifPossible: true)
        return size
    }

    /// Names the file relative to its open directory, because another user may redirect the path meanwhile.
    private func moveIntoPlace(in directory: borrowing StorageFile) throws(StorageError) {
        // Another process may have created a file there meanwhile.
        try Self.checkName(path, replaces)
        let folder = directory.number
        let name = StorageFile.name(of: path)
        let temporaryName = StorageFile.name(of: temporary)
        if case .unnamed = place, let file {
            // Only a rename can replace a file, and it needs a name to start from.
            if replaces { unlinkat(folder, temporaryName, 0) }
            if let error = file.link(to: replaces ? temporaryName : name, in: directory) {
                throw error == EEXIST && !replaces ? Self.exists(path) : StorageError(system: error, "create", path)
            }
            guard replaces else { return }
            place = .temporary
        }
        if !replaces {
            // Unlike a rename, this fails if a file has appeared there meanwhile.
            if linkat(folder, temporaryName, folder, name, 0) == 0 {
                unlinkat(folder, temporaryName, 0)
                return
            }
            if errno == EEXIST { throw Self.exists(path) }
        }
        guard renameat(folder, temporaryName, folder, name) == 0 else {
            throw StorageError(system: errno, "rename", temporary)
        }
    }

    /// Removes an unfinished file. Idempotent.
    package func discard() {
        guard file != nil else { return }
        file = nil
        if case .temporary = place { StorageFile.remove(named: temporary) }
    }

    private static func directory(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }
}
