import RaftCore
import RaftFiles
import RaftPlatform

/// A backup that arrives through a pipe. It is verified before it is used, so it is first spooled to a file.
package struct PipedBackup {
    private let path: String

    /// Returns nil unless `path` is `-` for standard input, or names a pipe, as a shell's `<(…)` does.
    package init?(_ path: String) {
        var status = stat()
        guard path == "-" || stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFIFO else { return nil }
        self.path = path
    }

    private var name: String { path == "-" ? "standard input" : path }

    /// Reads the pipe to its end, and calls `body` with the path of a temporary file in the data directory.
    package func withFile<Value>(in directory: String, _ body: (String) throws -> Value) throws -> Value {
        guard path != "-" || isatty(STDIN_FILENO) == 0 else {
            throw StorageError(.misuse, "standard input is a terminal: pipe a backup into this command, or name a file")
        }
        try DataDirectory(directory).create()
        // The name is fixed, so that the next attempt replaces the file of one that was killed.
        let spool = directory + "/restore.input"
        // SQLite leaves two more files beside a database that it has read.
        func removeFiles() throws { for suffix in ["", "-wal", "-shm"] { try File.remove(spool + suffix) } }
        try removeFiles()
        let file = try File(creating: spool)
        defer { try? removeFiles() }
        try copy(to: file)
        do {
            return try body(spool)
        } catch let error as StorageError {
            throw StorageError(error.code, error.message.replacing(spool, with: name))
        }
    }

    private func copy(to file: File) throws {
        let input =
            path == "-"
            ? try StorageFile(duplicating: STDIN_FILENO, name: name) : try StorageFile(path: path, flags: O_RDONLY)
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 20, alignment: 1)
        defer { buffer.deallocate() }
        var size = 0
        while case let count = try input.read(into: buffer, at: nil), count > 0 {
            try file.write(UnsafeRawBufferPointer(rebasing: buffer[..<count]), at: size)
            size += count
        }
        guard size > 0 else { throw StorageError(.missing, "\(name) is empty: check the command that writes to it") }
    }
}
