#if SQLite
import RaftCore
import RaftFiles
import Synchronization

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The state that all connections to one database with ``PageChecksums`` share. Any thread may use it.
///
/// A connection finds it through a parameter of its URI, and then reads and writes through ``CheckedFile``. An install
/// creates a new object, and connections that are open keep the old one, with the old files.
final class CheckedDatabase: Sendable {
    static let idParameter = "checksums"
    /// The parameter of the connection that applies commands.
    static let writerParameter = "writer"
    /// The suffix of the file with the ``CheckpointRecord``.
    static let recordSuffix = "-sync"

    private struct Reference: Sendable {
        weak var database: CheckedDatabase?
    }

    private static let all = Mutex<[Int64: Reference]>([:])
    private static let lastID = Atomic<Int64>(0)

    let findings = CorruptionFindings()
    /// Whether ``SpilledFrames`` has rejected a write since the last commit.
    let hasRejectedFrame = Atomic(false)
    private let id: Int64
    private let path: String
    /// The pages that were free at the start, and have not been written since. Only these may be blank.
    private let freePages: Mutex<UsedPages>
    /// The CRC-32C of the page in each frame of the write-ahead log; 0 if it is unknown.
    ///
    /// SQLite checks its log only when it recovers it. Checksums inside the frames would break that check, so that any
    /// other program would silently drop the commits of a killed node.
    private let frames = Mutex<[UInt32]>([])
    private let recordFile: File?
    private let record: Mutex<CheckpointRecord>

    /// Checks the files of a database before SQLite opens them; nil if its pages have no checksums.
    ///
    /// A write-ahead log that has lost too much is reported in ``findings``.
    /// - Parameter isOwn: Whether it is the database of this node, which may be written, and not that of an import.
    init?(at path: String, isOwn: Bool, progress: () -> Void) throws {
        let file = try File(opening: path)
        guard try PageChecksums.exist(in: file, areExpected: DatabaseFiles.hasBarrier(at: path)) else { return nil }
        let log = try RecoveredWAL(at: path + "-wal", progress: progress)
        let free = try PageChecksums.freePages(of: file, log: log)
        let recordFile = try Self.openRecord(at: path + Self.recordSuffix, isWritable: isOwn)
        let record = try recordFile.map(CheckpointRecord.read) ?? CheckpointRecord()
        id = Self.lastID.add(1, ordering: .relaxed).newValue
        self.path = path
        freePages = Mutex(free)
        self.recordFile = recordFile
        self.record = Mutex(record)
        Self.all.withLock { $0[id] = Reference(database: self) }
        if let reason = record.mismatch(with: log) {
            findings.record(DatabaseCorruption(description: "\(path)-wal is corrupt: \(reason)", haltsCommits: true))
        }
    }

    deinit {
        let id = id
        Self.all.withLock { $0[id] = nil }
    }

    private static func openRecord(at path: String, isWritable: Bool) throws -> File? {
        let exists = access(path, F_OK) == 0
        guard isWritable else { return exists ? try File(opening: path) : nil }
        let file = try exists ? File(opening: path, isWritable: true) : File(creating: path)
        guard try file.size() == 0 else { return file }
        // A checkpoint must work on a full disk, so the space is taken now.
        file.disableCopyOnWrite()
        try CheckpointRecord().write(to: file)
        return file
    }

    /// The end of a URI from `ScratchFiles` that makes its connection use this object.
    var parameter: String { "&\(Self.idParameter)=\(id)" }

    static func find(id: Int64) -> CheckedDatabase? { all.withLock { $0[id] }?.database }

    // MARK: Pages

    /// Returns the corruption of a page that was read from the database file; nil if it is intact. Unseals it.
    func check(page: UnsafeMutableRawPointer, at offset: Int) -> String? {
        if PageChecksums.unseal(page, at: offset) { return nil }
        let number = offset / PageChecksums.pageSize + 1
        // SQLite reads free pages for a snapshot, and when it uses one again after a rollback to a savepoint.
        if PageChecksums.isBlank(page), freePages.withLock({ $0.contains(number) }) { return nil }
        return "\(path) is corrupt: page \(number) has a wrong checksum"
    }

    func didWritePage(at offset: Int) { freePages.withLock { $0.remove(offset / PageChecksums.pageSize + 1) } }

    // MARK: The write-ahead log

    /// Returns the corruption of a page that was read from a frame; nil if it is intact.
    ///
    /// A frame of an earlier process is first read by SQLite's recovery, which verifies it.
    func check(page: UnsafeRawPointer, inFrame frame: Int) -> String? {
        let known = frames.withLock { frame < $0.count ? $0[frame] : 0 }
        guard known != 0 else {
            remember(page: page, inFrame: frame)
            return nil
        }
        return known == Self.checksum(of: page) ? nil : "\(path)-wal is corrupt: frame \(frame + 1) has changed"
    }

    /// - Parameter page: The content of the frame; nil if it is unknown.
    func remember(page: UnsafeRawPointer?, inFrame frame: Int) {
        let checksum = page.map(Self.checksum) ?? 0
        frames.withLock { frames in
            while frames.count <= frame { frames.append(0) }
            frames[frame] = checksum
        }
    }

    private static func checksum(of page: UnsafeRawPointer) -> UInt32 {
        CRC32C.checksum(UnsafeRawBufferPointer(start: page, count: PageChecksums.pageSize))
    }

    /// Makes the record of a checkpoint durable. SQLite runs one checkpoint at a time.
    func store(_ checkpoint: CheckpointRecord) throws {
        guard let recordFile else { throw StorageError.closed }
        let next = record.withLock { record in
            // After a failure, a checkpoint may copy less than the one before it.
            let earlier = record.salt == checkpoint.salt ? record.frames : 0
            record = checkpoint
            record.frames = max(checkpoint.frames, earlier)
            return record
        }
        try next.write(to: recordFile)
        try recordFile.sync(dataOnly: true)
    }
}
#endif
