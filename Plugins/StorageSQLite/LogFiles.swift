#if SQLite
import RaftCoding
import RaftCore
import RaftFiles

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The files of the storage, opened beside SQLite to do what it leaves undone: to allocate space ahead, to make the
/// result of a crash durable, and to notice that commits are missing.
///
/// Closing any descriptor of a file drops the process's POSIX locks on it. So this value must outlive the connection.
struct LogFiles: Sendable {
    private static let name = "raft.sqlite"
    private static let lastCommitName = "raft.commit"
    /// The size of the header of SQLite's write-ahead log. Without a valid one, the log counts as empty.
    private static let headerSize = 32

    /// The path of the database.
    let path: String
    let database: File
    let writeAheadLog: File
    /// The file with the number of the last commit that has returned.
    private let lastCommit: File

    /// Opens the files in a locked directory, and makes their content durable.
    /// - Parameter create: Fills the empty file at a path with a new database.
    init(in directory: String, create: (String) throws -> Void) throws {
        path = "\(directory)/\(Self.name)"
        let names = try File.names(in: directory)
        let folder = try File(opening: directory)
        if !names.contains(Self.name) {
            // These files are made after the database, and may be the last copy of the data.
            let later = [Self.name + "-wal", Self.lastCommitName]
            guard !names.contains(where: { later.contains($0) || $0.hasPrefix("snapshot-") }) else {
                throw StorageError(
                    .corrupt, "\(path) is missing, but other data of the node is there: put it back if it still exists")
            }
            try Self.createDatabase(at: path, with: create)
        }
        // The last process may have been killed before it synced the name.
        try folder.sync()
        var byte: CChar = 0
        guard readlink(path, &byte, 1) < 0 else {
            // SQLite would use the write-ahead log beside the target of the link.
            throw StorageError(.io, "\(path) is a symbolic link: link the whole data directory instead")
        }
        database = try File(opening: path, isWritable: true)
        // SQLite would take it for a new database, and delete the write-ahead log.
        guard try database.size() >= LogDatabase.pageSize else {
            throw StorageError(.corrupt, "\(path) is corrupt: it is truncated")
        }
        func open(_ name: String) throws -> File {
            let path = "\(directory)/\(name)"
            let file = try names.contains(name) ? File(opening: path, isWritable: true) : File(creating: path)
            file.disableCopyOnWrite()
            return file
        }
        writeAheadLog = try open(Self.name + "-wal")
        lastCommit = try open(Self.lastCommitName)
        if try lastCommit.size() == 0 { try? lastCommit.allocate(0..<LogDatabase.pageSize) }
        try folder.sync()
        try rewriteWriteAheadLog()
        try database.sync()
    }

    /// Creates the database under another name, so that a crash leaves a complete one or none.
    private static func createDatabase(at path: String, with create: (String) throws -> Void) throws {
        let fresh = path + ".new"
        for suffix in ["", "-journal", "-wal"] { try File.remove(fresh + suffix) }
        let file = try File(creating: fresh)
        file.disableCopyOnWrite()
        try create(fresh)
        try file.sync()
        try File.rename(fresh, to: path)
    }

    // MARK: The write-ahead log

    /// Writes the write-ahead log over itself, and syncs it, unless a clean shutdown has emptied it.
    ///
    /// SQLite serves every commit that it can read there. But a killed process may have left one in the page cache only
    /// (rule D1), and after a failed fsync the kernel will not write it unless it is written again (rule D2). The
    /// database file needs no such care: the next checkpoint rewrites all pages of one that did not complete.
    private func rewriteWriteAheadLog() throws {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 20, alignment: 8)
        defer { buffer.deallocate() }
        var offset = 0
        while case let count = try writeAheadLog.read(into: buffer, at: offset), count > 0 {
            let bytes = UnsafeRawBufferPointer(rebasing: buffer[..<count])
            if offset == 0, bytes.prefix(Self.headerSize).allSatisfy({ $0 == 0 }) { break }
            try writeAheadLog.write(bytes, at: offset)
            offset += count
        }
        try writeAheadLog.sync()
    }

    /// Empties the write-ahead log after the last checkpoint, and keeps its disk space.
    ///
    /// Otherwise the next start would depend on it: with a corrupt frame, SQLite puts the earlier frames over the newer
    /// database.
    func emptyWriteAheadLog() throws {
        try [UInt8](repeating: 0, count: Self.headerSize).withUnsafeBytes { try writeAheadLog.write($0, at: 0) }
        try writeAheadLog.sync(dataOnly: true)
    }

    // MARK: The number of the last commit

    /// Returns the number of a commit that was durable; 0 if none is known.
    func readLastCommit() throws -> UInt64 {
        var record = [UInt8](repeating: 0, count: 12)
        _ = try record.withUnsafeMutableBytes { try lastCommit.read(into: $0, at: 0) }
        return record.withUnsafeBytes { bytes in
            guard var reader = Checksummed.open(bytes) else { return 0 }
            return (try? reader.read(UInt64.self)) ?? 0
        }
    }

    /// Records a commit that is durable, outside of the database.
    ///
    /// SQLite takes a corrupt frame or a missing write-ahead log for a crash, and silently drops the commits from there
    /// on. This number shows that (rule D11). It is never ahead of the data, so only a checkpoint depends on it: after
    /// a power failure it is older, and the node's mark covers all but the last second (rule M10).
    func recordLastCommit(_ number: UInt64, syncs: Bool = false) throws {
        var writer = ByteWriter(capacity: 8)
        writer.write(number)
        try Checksummed.seal(writer.bytes).withUnsafeBytes { try lastCommit.write($0, at: 0) }
        if syncs {
            try lastCommit.sync()
        }
    }
}
#endif
