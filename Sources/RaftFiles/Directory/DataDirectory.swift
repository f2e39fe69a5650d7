package import RaftCore
import RaftPlatform

/// The directory in which a node keeps its data.
///
/// | name | content |
/// |---|---|
/// | `LOCK` | locked with `F_OFD_SETLK` by the process that uses the directory; holds its process id as text |
/// | `OWNER` | the node and the cluster that own the directory, as text |
/// | `STORAGE` | the name of the storage that has the log, as text |
/// | `snapshot-…` | bodies of snapshots, see `SnapshotFile` |
/// | `CRASHES` | the entry that the state machine applies, and the number of crashes at it, see `CrashCounter` |
/// | `CHECKPOINT` | a state in memory at the last clean shutdown, see `ReplayCheck` |
/// | `PEERS` | what the node knows of the other members, see `PeerRecords` |
/// | `….new` | a file that is being written |
///
/// All other files belong to the storage. Files have mode 0600, the directory 0700.
package struct DataDirectory: Sendable {
    package let path: String

    package init(_ path: String) {
        var path = path
        while path.count > 1, path.hasSuffix("/") { path.removeLast() }
        self.path = path.isEmpty ? "." : path
    }

    /// Returns the paths that `create` would create, innermost first.
    package func missingPaths() throws(StorageError) -> [String] {
        var missing: [String] = []
        var current = path
        while access(current, F_OK) != 0 {
            guard errno == ENOENT else { throw StorageError(system: errno, "access", current) }
            missing.append(current)
            current = Self.parent(of: current)
        }
        return missing
    }

    /// Removes the directory and everything in it, as far as possible. Follows no links.
    /// - Parameter unlock: Closes the storage that holds the lock. The directory is renamed first, so that no other
    ///   process can begin to use it.
    package func discard(unlock: () -> Void) {
        let discarded = "\(path).discarded-\(getpid())"
        let isRenamed = (try? rename(path, to: discarded)) != nil
        unlock()
        if isRenamed { Self.removeTree(discarded) }
    }

    private static func removeTree(_ path: String) {
        var status = stat()
        guard lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFDIR else {
            unlink(path)
            return
        }
        for name in (try? DataDirectory(path).names()) ?? [] where name != "." && name != ".." {
            removeTree(path + "/" + name)
        }
        rmdir(path)
    }

    /// Creates the directory and missing parents, durably.
    package func create() throws(StorageError) {
        let missing = try missingPaths()
        for component in missing.reversed() {
            guard mkdir(component, component == path ? 0o700 : 0o755) == 0 || errno == EEXIST else {
                throw StorageError(system: errno, "create", component)
            }
            try Self.synchronize(directory: component)
            try Self.synchronize(directory: Self.parent(of: component))
        }
        var status = stat()
        guard stat(path, &status) == 0 else { throw StorageError(system: errno, "access", path) }
        guard status.st_mode & S_IFMT == S_IFDIR else {
            throw StorageError(.io, "cannot use \(path) as a data directory: it is not a directory")
        }
        // The process that created the directory may have died before it synced the name. The name of a mount point is
        // not in a file of ours.
        let above = Self.parent(of: path)
        var parent = stat()
        if missing.isEmpty, stat(above, &parent) == 0, parent.st_dev == status.st_dev, access(above, R_OK) == 0 {
            try Self.synchronize(directory: above)
        }
    }

    /// A number that tells this directory from a copy of it; zero if it is unknown (rule N6).
    package var identity: UInt64 { Platform.identity(ofFileAt: path + "/OWNER") }

    /// Throws if the file opened as `descriptor` is no longer the one at the path `file`.
    package func checkNotReplaced(_ file: String, openAs descriptor: Int32) throws(StorageError) {
        var used = stat()
        var found = stat()
        guard fstat(descriptor, &used) == 0 else { return }
        if stat(file, &found) == 0 {
            if found.st_ino == used.st_ino, found.st_dev == used.st_dev { return }
        } else if errno != ENOENT, errno != ENOTDIR {
            // The file may still be there.
            return
        }
        throw StorageError(
            .io,
            """
            the data directory \(path) was removed or replaced while this node used it: new writes will be lost when \
            the node stops; put the directory back if it still exists, and start the node again
            """)
    }

    package func exists(_ file: String) throws(StorageError) -> Bool {
        if access(file, F_OK) == 0 { return true }
        guard errno == ENOENT else { throw StorageError(system: errno, "access", file) }
        return false
    }

    package func remove(_ file: String) throws(StorageError) { try File.remove(file) }

    package func rename(_ file: String, to other: String) throws(StorageError) {
        try File.rename(file, to: other)
    }

    /// Returns the names of the files in the directory, in any order.
    package func names() throws(StorageError) -> [String] {
        guard let stream = opendir(path) else { throw StorageError(opening: errno, "read", path) }
        defer { closedir(stream) }
        var names: [String] = []
        errno = 0
        while let item = readdir(stream) {
            let name = withUnsafePointer(to: &item.pointee.d_name) { pointer in
                pointer.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            names.append(name)
            errno = 0
        }
        guard errno == 0 else { throw StorageError(system: errno, "read", path) }
        return names
    }

    /// Makes created, renamed and removed names durable.
    package func synchronize() throws(StorageError) { try Self.synchronize(directory: path) }

    private static func synchronize(directory: String) throws(StorageError) {
        try StorageFile(opening: directory, O_RDONLY | O_DIRECTORY).synchronize()
    }

    /// Returns the directory that contains a file.
    static func parent(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }
}
