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
/// | `-part` | a snapshot that is being installed; deleted at a start |
/// | `-new` | a complete snapshot. From the moment when it has this name, it is the state |
///
/// Only SQLite opens the database itself: closing another descriptor would drop SQLite's POSIX locks.
final class DatabaseFiles {
    /// The absolute path, without symbolic links, as SQLite uses it to name its other files.
    let path: String
    private let folder: String
    private let lock: Int32

    var partPath: String { path + "-part" }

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

    /// Completes or undoes an install that a crash has interrupted, and creates an empty database if there is none.
    func prepare() throws {
        try remove("-part")
        if access(path + "-new", F_OK) == 0 { try switchToNew() }
        let file = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard file >= 0 || errno == EEXIST else { throw StorageError(cannot: "create", path) }
        if file >= 0 { close(file) }
    }

    /// Makes the synced file at `partPath` the state.
    func acceptPart() throws { try move("-part", to: "-new") }

    /// Puts the new database in the place of the old one. Connections that are open keep the old files.
    private func switchToNew() throws {
        // SQLite would apply the old write-ahead log to the new database, so the order matters also at a power cut.
        try syncFolder()
        try remove("-wal", "-shm", "-journal")
        try syncFolder()
        try move("-new", to: "")
        try syncFolder()
    }

    func removeDatabase() throws { try remove("-part", "-new", "-wal", "-shm", "-journal", "") }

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

    private func move(_ suffix: String, to other: String) throws {
        try File.rename(path + suffix, to: path + other)
    }

    private static func resolve(_ path: String) -> String? {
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
