package import RaftCore
import RaftFiles
package import RaftMembership
import RaftPlatform
import Synchronization

/// Adds files to the archive of one cluster, and prunes it. Calls block as long as the disk does.
///
/// One task may append records while another one writes backups and prunes. Do not use it after an error.
package final class ArchiveWriter: Sendable {
    /// The sizes that tests make smaller.
    package struct Limits: Sendable {
        /// The size of a file of entries at which the next one begins.
        package var fileBytes = 64 << 20
        /// The free space that is left to others, because a node may use the same disk.
        package var freeBytes = 1 << 30

        package init() {}
    }

    /// The end of the file that gets the next record.
    private struct Tail {
        let file: OpenFile
        let size: Int
        let lastIndex: LogIndex
    }

    package let cluster: ClusterID
    private let folder: DataDirectory
    private let limits: Limits
    private let lock: DirectoryLock
    private let readers: OpenFile
    private let tail = Mutex<Tail?>(nil)

    /// Locks `directory`, and creates it and the cluster's folder if they are missing.
    /// - Throws: `StorageError`, with code `locked` if the directory has another writer.
    package init(in directory: String, for cluster: ClusterID, limits: Limits = Limits()) throws {
        let root = DataDirectory(directory)
        try root.create()
        guard try !root.exists("\(root.path)/\(ArchiveFolder.lockName)") else {
            throw StorageError(.misuse, "\(root.path) is the folder of one cluster: name the directory above it")
        }
        do {
            lock = try DirectoryLock(directory: root.path, for: .serve)
        } catch let error as StorageError where error.code == .locked {
            throw StorageError(.locked, "another process writes to \(root.path): stop it, or use another directory")
        }
        self.cluster = cluster
        self.limits = limits
        folder = DataDirectory("\(root.path)/\(cluster)")
        try folder.create()
        readers = OpenFile(try StorageFile(opening: "\(folder.path)/\(ArchiveFolder.lockName)", O_RDWR | O_CREAT))
        let names = try folder.names()
        for name in names where name.hasSuffix(".entries.new") || name.hasSuffix(".partial") {
            try folder.remove("\(path)/\(name)")
        }
        // The last writer may have died before its sync, and this one goes on after what it can read.
        if let last = ArchiveFolder.Kind.entries.indexes(in: names).last {
            try StorageFile(opening: path(of: .entries, last), O_RDONLY).synchronize()
        }
        try folder.synchronize()
    }

    /// The path of the cluster's folder.
    package var path: String { folder.path }

    private func path(of kind: ArchiveFolder.Kind, _ index: LogIndex) -> String { "\(path)/\(kind.name(index))" }

    /// Adds a record with one write and one sync. It must begin after the last intact entry of the archive.
    package func append(_ record: ArchiveRecord) throws {
        try checkRoom(for: UInt64(record.entries.byteCount))
        try tail.withLock { tail in
            guard let end = tail, end.size < limits.fileBytes, end.lastIndex.next == record.firstIndex else {
                tail = try beginFile(with: record)
                return
            }
            let name = end.file.descriptor.path
            do { try folder.checkThatInPlace(name, openAs: end.file.descriptor.number) } catch {
                throw StorageError(.io, "\(name) was removed or replaced while it was written: start the command again")
            }
            let bytes = EntriesFile.encode(record, at: end.size)
            try bytes.withUnsafeBytes { try end.file.descriptor.write($0, at: UInt64(end.size)) }
            try end.file.descriptor.synchronizeData()
            tail = Tail(file: end.file, size: end.size + bytes.count, lastIndex: record.lastIndex)
        }
    }

    /// Creates a file. If its name is taken, that file has no intact entry, and is replaced.
    private func beginFile(with record: ArchiveRecord) throws -> Tail {
        let bytes = EntriesFile.header(of: cluster) + EntriesFile.encode(record, at: EntriesFile.headerSize)
        let file = try StorageFile.replacing(path(of: .entries, record.firstIndex)) { file in
            try bytes.withUnsafeBytes { try file.write($0, at: 0) }
        }
        return Tail(file: OpenFile(file), size: bytes.count, lastIndex: record.lastIndex)
    }

    /// Adds a full backup. It replaces one with the same index, which a cluster without writes gives.
    /// - Parameter taken: The time for its header, in milliseconds since 1970.
    /// - Throws: `RaftError` if the backup cannot be read, after which the writer still works; `StorageError`.
    @discardableResult
    package func add(_ backup: RaftBackup, taken: UInt64) async throws -> BackupHeader {
        try checkRoom(for: backup.snapshot.size)
        let file = try BackupFileWriter(to: path(of: .backup, backup.index), replacing: true)
        let header = try await backup.write(to: file, taken: taken) { _, _ in }.header
        // Only whole files are pruned, and a quiet cluster would keep its deleted values in one file for months.
        tail.withLock { $0 = nil }
        return header
    }

    private func checkRoom(for bytes: UInt64) throws(StorageError) {
        guard let free = File.diskSpace(at: path)?.available, free - limits.freeBytes < bytes else { return }
        throw StorageError(
            .full,
            "the disk of \(path) has \(free >> 20) MiB free, and \(limits.freeBytes >> 20) MiB must be left after "
                + "the next \(bytes) bytes: enlarge the disk, or delete the files with the lowest numbers")
    }

    /// Deletes the files that are needed neither for the last `count` full backups nor for a restore to `time`.
    /// - Returns: false if the archive is being read. Nothing is deleted then.
    package func prune(keeping count: Int, backTo time: UInt64) throws(StorageError) -> Bool {
        let needless = try Self.needlessFiles(in: ArchiveFolder(path), keeping: count, backTo: time)
        guard flock(readers.descriptor.number, LOCK_EX | LOCK_NB) == 0 else {
            guard errno == EWOULDBLOCK else { throw StorageError(system: errno, "lock", readers.descriptor.path) }
            return false
        }
        defer { _ = flock(readers.descriptor.number, LOCK_UN) }
        for file in needless {
            try folder.remove(file)
            // In this order, a power cut leaves no backup without its entries.
            try folder.synchronize()
        }
        return true
    }

    private static func needlessFiles(in folder: ArchiveFolder, keeping count: Int, backTo time: UInt64) -> [String] {
        let headers = folder.backups.compactMap { try? folder.openBackup(at: $0).header }
        guard let oldest = headers.dropLast(count - 1).last(where: { $0.taken <= time })?.snapshot.last.index else {
            return []
        }
        // The file with the backup's own entry stays: it has the time of that entry, which may also be the last one.
        return folder.backups.filter { $0 < oldest }.map { folder.path(of: .backup, $0) }
            + folder.files.filter { $0 <= oldest }.dropLast().map { folder.path(of: .entries, $0) }
    }
}
