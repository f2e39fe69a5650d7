import RaftCore
import RaftFiles
import RaftPlatform

/// A backup that can be read only once: from a pipe, or from a file that root cannot safely open again. It is
/// verified before it is used, and importers need a path, so it is first spooled to a file.
package struct PipedBackup {
    let path: String
    /// The input, if it was opened ahead.
    private let opened: OpenFile?

    /// Returns nil unless `path` is `-` for standard input, or names a pipe, as a shell's `<(…)` does.
    package init?(_ path: String) {
        var status = stat()
        guard path == "-" || stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFIFO else { return nil }
        self.path = path
        opened = nil
    }

    /// Opens a file or a pipe now, or takes standard input for `-`.
    /// - Throws: `StorageError`, also for an SQLite database that is not complete without the files beside it.
    package init(opening path: String) throws {
        try Self.requireNoSQLiteLog(beside: path)
        self.path = path
        opened = OpenFile(try Self.input(at: path))
    }

    private static func requireNoSQLiteLog(beside path: String) throws {
        guard path != "-", let resolved = realpath(path, nil) else { return }
        defer { free(resolved) }
        for suffix in ["-wal", "-journal"] {  // check-words: allow
            let log = String(cString: resolved) + suffix
            var status = stat()
            guard stat(log, &status) == 0, status.st_size > 0 else { continue }
            throw StorageError(
                .misuse,
                "\(path) is not complete without \(log): make one file of them with sqlite3 \(path) '.backup COPY', "
                    + "and restore that")
        }
    }

    private static func input(at path: String) throws -> StorageFile {
        if path == "-" { return try StorageFile(duplicating: STDIN_FILENO, name: "standard input") }
        return try StorageFile(named: path, O_RDONLY)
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
        let input: OpenFile
        if let opened {
            input = opened
        } else {
            input = OpenFile(try Self.input(at: path))
        }
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 20, alignment: 1)
        defer { buffer.deallocate() }
        var size = 0
        while case let count = try input.descriptor.read(into: buffer, at: nil), count > 0 {
            try file.write(UnsafeRawBufferPointer(rebasing: buffer[..<count]), at: size)
            size += count
        }
        guard size > 0 else { throw StorageError(.missing, "\(name) is empty: check the command that writes to it") }
    }
}
