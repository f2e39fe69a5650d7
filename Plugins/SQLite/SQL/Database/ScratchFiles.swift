#if SQLite
import GRDBSQLite
import RaftCore
import RaftFiles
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
    /// The free disk space below which sorts and temporary tables stay in memory.
    ///
    /// It is set for commands that no draft has measured. Their steps bound the rows that they sort, but not the size
    /// of these rows. The place of a file changes no result, so each member may choose its own.
    @TaskLocal static var minimumFreeBytes = 0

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
                    if name == nil, ScratchFiles.openInMemory(file, flags: flags, in: system.pointee) {
                        granted?.pointee = flags
                        return SQLITE_OK
                    }
                    var code = open(system, name ?? ScratchFiles.name(file, in: system.pointee), file, flags, granted)
                    if code == SQLITE_OK { code = CheckedFile.attach(to: file, named: name, flags: flags) }
                    if code == SQLITE_OK, name == nil, flags & SQLITE_OPEN_SUBJOURNAL == 0,
                        let query = QueryFiles.current
                    {
                        query.attach(to: file, in: ScratchFiles.folder(of: system.pointee))
                    } else if code == SQLITE_OK, flags & SQLITE_OPEN_MAIN_DB == 0 {
                        WriteMeter.attach(to: file)
                    }
                    // SQLite tries to read a file that it could not create, and so loses the cause.
                    if code != SQLITE_OK, name == nil, errno == ENOENT { errno = ENOSPC }
                    return code
                }
            }
        }
        return DatabaseFiles.uri(of: path) + "?vfs=" + DatabaseFiles.escaped(name)
    }

    /// Opens a temporary file in memory if the disk is low on space, and returns whether it has.
    private static func openInMemory(_ file: UnsafeMutablePointer<sqlite3_file>, flags: Int32, in system: sqlite3_vfs)
        -> Bool
    {
        // The undo file of savepoints outlasts the command.
        guard minimumFreeBytes > 0, flags & SQLITE_OPEN_SUBJOURNAL == 0,
            let space = File.diskSpace(at: String(folder(of: system))), space.available < minimumFreeBytes,
            let memory = sqlite3_vfs_find("memdb"), memory.pointee.szOsFile <= system.szOsFile
        else { return false }
        var granted: Int32 = 0
        guard memory.pointee.xOpen(memory, nil, file, SQLITE_OPEN_MAIN_DB, &granted) == SQLITE_OK else { return false }
        // At its own limit the file would report SQLITE_FULL without a failed write, which would count as a refusal.
        var limit = sqlite3_int64.max
        _ = file.pointee.pMethods.pointee.xFileControl(file, SQLITE_FCNTL_SIZE_LIMIT, &limit)
        return true
    }

    private static func folder(of system: sqlite3_vfs) -> Substring { String(cString: system.zName).drop { $0 != "/" } }

    /// Stores a new name behind `file`, and returns it. SQLite deletes the name as soon as the file is open.
    private static func name(_ file: UnsafeMutableRawPointer, in system: sqlite3_vfs) -> UnsafePointer<CChar> {
        // SQLite expects two zeros at the end.
        let name = "\(folder(of: system))sqlite-scratch-\(UInt64.random(in: 0 ... .max))".utf8CString + [0]
        return UnsafePointer(
            (file + Int(base.szOsFile)).initializeMemory(as: CChar.self, from: Array(name), count: name.count))
    }
}
#endif
