#if SQLite
import RaftCore
import RaftFiles

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The files of one database, locked against other nodes.
///
/// | suffix | content |
/// |---|---|
/// | none, `-wal`, `-shm`, `-journal` | SQLite's own files |
/// | `-lock` | nothing; the node holds an `flock` on it |
/// | `-sync` | the ``CheckpointRecord`` |
/// | `-part` | nothing; this folder is the *barrier* against release 0.1.0 |
/// | `-recv`, `-copy` | a snapshot that is being installed, and a database that is being made; deleted at a start |
/// | `-new` | a complete database. From the moment when it has this name, it is the state |
///
/// Release 0.1.0 would write pages without checksums, if only in the checkpoint with which it closes a database that it
/// has refused. But it first deletes the file `-part`, and does not start if it cannot. So that name is a folder from
/// before the state has checksums.
///
/// While SQLite has the database open, nothing else opens it: closing that descriptor would drop SQLite's POSIX locks.
final class DatabaseFiles {
    /// The absolute path, without symbolic links, as SQLite uses it to name its other files.
    let path: String
    private let folder: String
    private let lock: Int32

    var receivedPath: String { path + "-recv" }
    var copyPath: String { path + "-copy" }

    /// Locks the database, and creates its folder if there is none.
    init(locking given: String) throws {
        let slash = given.lastIndex(of: "/")
        let parent = slash.map { String(given[...$0]) } ?? "./"
        try Self.createFolder(parent)
        let name = slash.map { given[$0...].dropFirst() } ?? given[...]
        path = Self.resolve(given) ?? "\(Self.resolve(parent) ?? parent)/\(name)"
        folder = String(path[...(path.lastIndex(of: "/") ?? path.startIndex)])
        let lock = open(path + "-lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard lock >= 0 else { throw StorageError(cannot: "open", path + "-lock") }
        guard flock(lock, LOCK_EX | LOCK_NB) == 0 else {
            defer { close(lock) }
            guard errno == EWOULDBLOCK else { throw StorageError(cannot: "lock", path + "-lock") }
            throw StorageError(.locked, "another node uses the database \(path): give each node a path of its own")
        }
        self.lock = lock
    }

    deinit {
        // A child process between `fork` and `exec` shares the descriptor, so closing it would not be enough.
        flock(lock, LOCK_UN)
        close(lock)
    }

    /// Completes or undoes an install that a crash has interrupted.
    func prepare() throws {
        try removeUnfinished()
        if access(path + "-new", F_OK) == 0 { try switchToNew() }
    }

    /// Deletes the files that have not become the state.
    func removeUnfinished() throws {
        try remove("-recv", "-recv-journal", "-copy", "-copy-journal")
        // Release 0.1.0 receives a snapshot under the name of the barrier.
        if !Self.hasBarrier(at: path) { try remove("-part") }
    }

    /// Whether the database is missing, or has no byte.
    func isEmpty() throws -> Bool {
        var status = stat()
        if stat(path, &status) == 0 { return status.st_size == 0 }
        guard errno == ENOENT else { throw StorageError(cannot: "open", path) }
        return true
    }

    /// Makes a synced file the state.
    func accept(_ file: String, hasChecksums: Bool) throws {
        if hasChecksums { try createBarrier() }
        try File.rename(file, to: path + "-new")
    }

    static func hasBarrier(at path: String) -> Bool { access(path + "-part/.", F_OK) == 0 }

    func createBarrier() throws {
        guard !Self.hasBarrier(at: path) else { return }
        guard mkdir(path + "-part", 0o700) == 0 else { throw StorageError(cannot: "create", path + "-part") }
        try syncFolder()
    }

    /// Lets release 0.1.0 use the files again. If that fails, it only does not start.
    func removeBarrier() { rmdir(path + "-part") }

    /// Puts the new database in the place of the old one. Connections that are open keep the old files.
    private func switchToNew() throws {
        // SQLite would apply the old write-ahead log to the new database, so the order matters also at a power cut.
        try syncFolder()
        try remove("-wal", "-shm", "-journal", CheckedDatabase.recordSuffix)
        try syncFolder()
        try File.rename(path + "-new", to: path)
        try syncFolder()
    }

    func removeDatabase() throws {
        try removeUnfinished()
        try remove("-new", "-wal", "-shm", "-journal", CheckedDatabase.recordSuffix, "")
        removeBarrier()
    }

    func remove(_ suffixes: String...) throws {
        for suffix in suffixes where unlink(path + suffix) != 0 && errno != ENOENT {
            throw StorageError(cannot: "delete", path + suffix)
        }
    }

    func syncFolder() throws { try File(opening: folder).sync() }

    /// Returns the size of a file in bytes; 0 if it does not exist.
    func size(of suffix: String) -> Int {
        var status = stat()
        return stat(path + suffix, &status) == 0 ? Int(status.st_size) : 0
    }

    /// Returns the disk space for a database whose pages in use take `usedBytes`; nil if it is unknown.
    func measureDisk(usedBytes: Int) -> DiskSpace? {
        var file = stat()
        guard var disk = File.diskSpace(at: path), stat(path, &file) == 0 else { return nil }
        // Free pages that are holes are not free space. A compressing file system also uses less than the size.
        let allocated = Int(clamping: Int128(max(0, file.st_blocks)) * 512)
        let free = max(0, min(Int(file.st_size), allocated) - usedBytes)
        let unwritten = max(0, usedBytes - Int(file.st_size))
        disk.reusable = free - unwritten
        disk.stateBytes = usedBytes
        return disk
    }

    /// Returns the URI that opens the file at `path`, whatever characters that has.
    static func uri(of path: String) -> String {
        (path.utf8.first == UInt8(ascii: "/") ? "file://" : "file:./") + escaped(path)
    }

    /// Returns a text in the form that it has as a path or a parameter in a URI.
    static func escaped(_ text: String) -> String {
        let escapes: [Unicode.Scalar: String] = ["%": "%25", "?": "%3f", "#": "%23", "&": "%26"]
        return text.unicodeScalars.map { escapes[$0] ?? String($0) }.joined()
    }

    /// Returns the absolute path of a file, without symbolic links; nil if it does not exist.
    static func resolve(_ path: String) -> String? {
        guard let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    /// Creates a folder, whose path ends with a slash, and those above it.
    private static func createFolder(_ path: String) throws {
        for end in path.indices where path[end] == "/" {
            let folder = String(path[...end])
            guard access(folder, F_OK) != 0 else { continue }
            guard mkdir(folder, 0o700) == 0 || errno == EEXIST else { throw StorageError(cannot: "create", folder) }
            try File(opening: folder + "..").sync()
        }
    }
}
#endif
