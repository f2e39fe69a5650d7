#if SQLite
import GRDBSQLite
import Synchronization

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// Puts the temporary files of a connection into the folder of its database.
///
/// SQLite needs them for large sorts, and to undo a statement. By itself it uses one folder for the whole process,
/// such as `/tmp`, which a container may not have. A VFS is not told which connection needs a file, so each folder
/// gets a VFS of its own, whose name ends with the folder.
enum ScratchFiles {
    private static let registered = Mutex<Set<String>>([])
    // Unsafe only by its type: SQLite's own VFS never changes.
    private nonisolated(unsafe) static let base = sqlite3_vfs_find(nil)?.pointee ?? sqlite3_vfs()

    /// Returns the URI that opens a database with such a VFS.
    /// - Parameters:
    ///   - path: The absolute path of the database.
    ///   - other: The name of the VFS that does everything else; nil for the default one.
    static func uri(of path: String, basedOn other: String? = nil) -> String {
        let name = "\(other ?? "raft"):\(path[...(path.lastIndex(of: "/") ?? path.startIndex)])"
        registered.withLock { names in
            guard names.insert(name).inserted else { return }
            _ = registerFileSystem(named: name, basedOn: other) { system in
                // The name of a file must last as long as the file, so it is stored behind it.
                system.szOsFile = base.szOsFile + Int32(name.utf8.count) + 64
                system.xOpen = { system, name, file, flags, granted in
                    guard let open = ScratchFiles.base.xOpen, let system, let file else { return SQLITE_CANTOPEN }
                    guard name == nil else { return open(system, name, file, flags, granted) }
                    let code = open(system, ScratchFiles.name(file, in: system.pointee), file, flags, granted)
                    // SQLite tries to read a file that it could not create, and so loses the cause.
                    if code != SQLITE_OK, errno == ENOENT { errno = ENOSPC }
                    return code
                }
            }
        }
        return DatabaseFiles.uri(of: path) + "?vfs=" + DatabaseFiles.escaped(name)
    }

    /// Stores a new name behind `file`, and returns it. SQLite deletes the name as soon as the file is open.
    private static func name(_ file: UnsafeMutableRawPointer, in system: sqlite3_vfs) -> UnsafePointer<CChar> {
        let folder = String(cString: system.zName).drop { $0 != "/" }
        // SQLite expects two zeros at the end.
        let name = "\(folder)sqlite-scratch-\(UInt64.random(in: 0 ... .max))".utf8CString + [0]
        return UnsafePointer(
            (file + Int(base.szOsFile)).initializeMemory(as: CChar.self, from: Array(name), count: name.count))
    }
}
#endif
