package import RaftCore
import RaftFiles
package import RaftMembership
import RaftPlatform
import Synchronization

/// Adds files to the archive of one cluster, and prunes it. Calls block as long as the disk does.
///
/// One task may append records while another one writes backups and prunes. If the disk is full, both delete the
/// oldest files, and throw the code `locked` while a reader prevents that.
package final class ArchiveWriter: Sendable {
    /// The sizes that tests replace.
    package struct Limits: Sendable {
        /// The size of a file of entries at which the next one begins.
        package var fileBytes = 64 << 20
        /// The free space that is left to others, because a node may use the same disk.
        package var freeBytes = 1 << 30
        var measureFreeBytes: @Sendable (_ path: String) -> Int? = { File.diskSpace(at: $0)?.available }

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
    /// The file that readers lock. The mutex keeps both tasks from pruning at once.
    private let readers: Mutex<OpenFile>
    private let warn: @Sendable (String) -> Void
    private let tail = Mutex<Tail?>(nil)

    /// Locks `directory`, and creates it and the cluster's folder if they are missing.
    /// - Parameter warn: Gets a line whenever a full disk has cost history.
    /// - Throws: `StorageError`, with code `locked` if the directory has another writer.
    package init(
        in directory: String, for cluster: ClusterID, limits: Limits = Limits(),
        warn: @escaping @Sendable (String) -> Void = { _ in }
    ) throws {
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
        self.warn = warn
        folder = DataDirectory("\(root.path)/\(cluster)")
        try folder.create()
        readers = Mutex(
            OpenFile(try StorageFile(opening: "\(folder.path)/\(ArchiveFolder.lockName)", O_RDWR | O_CREAT)))
        let names = try folder.names()
        for name in names where name.hasSuffix(".entries.new") || name.hasSuffix(".partial") {
            try folder.remove("\(path)/\(name)")
        }
        // The last writer may have died before its sync, and this one continues after what it can read.
        if let last = ArchiveFolder.Kind.entries.indexes(in: names).last {
            try StorageFile(opening: path(of: .entries, last), O_RDONLY).synchronize()
        }
        try folder.synchronize()
    }

    /// The path of the cluster's folder.
    package var path: String { folder.path }

    private func path(of kind: ArchiveFolder.Kind, _ index: LogIndex) -> String { "\(path)/\(kind.name(index))" }

    /// Adds a record, and syncs it. It must begin after the last intact entry of the archive.
    package func append(_ record: ArchiveRecord) throws {
        try makeSpace(for: UInt64(record.entries.byteCount))
        try tail.withLock { tail in
            guard let end = tail, end.size < limits.fileBytes, end.lastIndex.next == record.firstIndex else {
                tail = try beginFile(with: record)
                return
            }
            let name = end.file.descriptor.path
            do { try folder.checkNotReplaced(name, openAs: end.file.descriptor.number) } catch {
                throw StorageError(.io, "\(name) was removed or replaced while it was written: rerun the command")
            }
            // After an error, the end of the file is not known.
            tail = nil
            let bytes = EntriesFile.encode(record, at: end.size)
            // The head is synced first, so that it tells how many bytes a crash can have torn.
            for part in [bytes.prefix(EntriesFile.headSize), bytes.dropFirst(EntriesFile.headSize)] where !part.isEmpty
            {
                try part.withUnsafeBytes { try end.file.descriptor.write($0, at: UInt64(end.size + part.startIndex)) }
                try end.file.descriptor.synchronizeData()
            }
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

    /// Adds a full backup. It replaces one with the same index.
    /// - Parameter taken: The time for its header, in milliseconds since 1970.
    /// - Throws: `RaftError` if the backup cannot be read, or `StorageError`. The writer still works afterwards.
    @discardableResult
    package func add(_ backup: RaftBackup, taken: UInt64) async throws -> BackupHeader {
        do { try makeSpace(for: backup.snapshot.size) } catch {
            guard error.code == .full, try mayUseReserve(backup) else { throw error }
        }
        let file = try BackupFileWriter(to: path(of: .backup, backup.index), replacing: true)
        let header = try await backup.write(to: file, taken: taken) { _, _ in }.header
        // Only whole files are pruned, and a quiet cluster would keep its deleted values in one file for months.
        tail.withLock { $0 = nil }
        return header
    }

    // MARK: Pruning

    /// Deletes the files that are needed neither for the last `count` full backups nor for a restore to `time`.
    ///
    /// The newest backup must be known to be intact.
    /// - Returns: false if the archive is being read. Nothing is deleted then.
    package func prune(keeping count: Int, backTo time: UInt64) throws(StorageError) -> Bool {
        try readers.withLock { readers throws(StorageError) in
            // The folder holds a reader's lock until this statement ends.
            let files = try Self.expiredFiles(in: ArchiveFolder(path), keeping: count, backTo: time)
            return try remove(files, locking: readers)
        }
    }

    private static func expiredFiles(in folder: ArchiveFolder, keeping count: Int, backTo time: UInt64) -> [String] {
        let headers = folder.backups.compactMap { try? folder.openBackup(at: $0).header }
        let oldest = headers.dropLast(count - 1).last { $0.taken <= time }
        return oldest.map { folder.paths(before: $0.snapshot.last.index) } ?? []
    }

    /// Returns the disk space that is missing to write these bytes and leave `Limits.freeBytes`.
    private func shortfall(for bytes: UInt64) -> Int {
        limits.measureFreeBytes(path).map { limits.freeBytes + Int(bytes) - $0 } ?? 0
    }

    /// Returns whether a backup takes at most half of `Limits.freeBytes`, and lets pruning give that space back.
    private func mayUseReserve(_ backup: RaftBackup) throws(StorageError) -> Bool {
        let missing = shortfall(for: backup.snapshot.size)
        let replaced = ArchiveFolder.size(of: try ArchiveFolder(path).paths(before: backup.index))
        return missing <= min(limits.freeBytes / 2, replaced)
    }

    /// Deletes the oldest backups and their entries if the disk is too full for these bytes, and if that is enough.
    private func makeSpace(for bytes: UInt64) throws(StorageError) {
        guard shortfall(for: bytes) > 0 else { return }
        try readers.withLock { readers throws(StorageError) in
            let missing = shortfall(for: bytes)
            guard missing > 0 else { return }
            let problem = "the disk of \(path) lacks \((missing >> 20) + 1) MiB"
            let isRead = StorageError(.locked, "\(problem), and pruning must wait until the archive has no reader")
            // The search verifies a backup, which is too much work to repeat while a reader lasts.
            guard try remove([], locking: readers) else { throw isRead }
            let found = try Self.oldestFiles(in: ArchiveFolder(path), freeing: missing)
            guard let (oldest, files) = found else {
                throw StorageError(
                    .full,
                    "\(problem) to store \(bytes) bytes and leave \(limits.freeBytes >> 20) MiB free, and pruning "
                        + "up to the last intact backup would not be enough: enlarge the disk")
            }
            guard try remove(files, locking: readers) else { throw isRead }
            warn("\(problem), so the history before entry \(oldest) was pruned early: enlarge it, or lower --keep")
        }
    }

    /// Returns the fewest files that free these bytes, and the oldest backup that is left; nil if no intact backup
    /// would be left.
    private static func oldestFiles(in folder: ArchiveFolder, freeing bytes: Int) -> (LogIndex, [String])? {
        guard let oldest = folder.backups.first(where: { ArchiveFolder.size(of: folder.paths(before: $0)) >= bytes }),
            folder.backups.reversed().contains(where: {
                $0 >= oldest && (try? folder.openBackup(at: $0).verify()) != nil
            })
        else { return nil }
        return (oldest, folder.paths(before: oldest))
    }

    /// Deletes files, and returns false instead if the archive is being read.
    private func remove(_ files: [String], locking readers: OpenFile) throws(StorageError) -> Bool {
        guard flock(readers.descriptor.number, LOCK_EX | LOCK_NB) == 0 else {
            guard errno == EWOULDBLOCK else { throw StorageError(system: errno, "lock", readers.descriptor.path) }
            return false
        }
        defer { _ = flock(readers.descriptor.number, LOCK_UN) }
        for file in files {
            try folder.remove(file)
            // In this order, a power cut leaves no backup without its entries.
            try folder.synchronize()
        }
        return true
    }
}
