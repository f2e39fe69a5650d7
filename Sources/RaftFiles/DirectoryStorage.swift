import RaftCore
import RaftMembership
import Synchronization

/// Wraps a storage with what every data directory needs: the lock, the owner, the bodies of snapshots, and a check that
/// the directory still exists.
final class DirectoryStorage: CompleteStorage {
    private let directory: DataDirectory
    private let owner: DirectoryOwner
    private let inner: any LogStorage
    /// The bodies of snapshots, or nil if the storage keeps them itself.
    private let bodies: SnapshotFiles?
    /// The lock on the directory, or nil once closed.
    private let lock: Mutex<DirectoryLock?>
    private let isSalvaging: Bool

    /// - Throws: `StorageError` code `locked` or `foreign`, or the error that `open` throws.
    init(
        _ directory: DataDirectory, named name: String, _ context: StorageContext,
        open: (String, StorageContext) throws -> any LogStorage
    ) throws {
        self.directory = directory
        isSalvaging = context.isSalvaging
        // Before the lock, which writes a file.
        try directory.checkStorage(is: name)
        try directory.create()
        let lock = try DirectoryLock(directory: directory.path, for: .serve)
        owner = DirectoryOwner(node: context.node, clusterName: context.clusterName)
        try owner.claim(directory, storage: name)
        inner = try directory.advising(salvaging: context.isSalvaging) { try open(directory.path, context) }
        bodies = inner.snapshots == nil ? try SnapshotFiles(in: directory) : nil
        self.lock = Mutex(lock)
    }

    var commitsInstantly: Bool { inner.commitsInstantly }
    var snapshots: (any SnapshotStore)? { bodies ?? inner.snapshots }
    private var monitored: (any MonitoredStorage)? { inner as? any MonitoredStorage }

    var place: StorageLocation? {
        var place = StorageLocation(
            path: directory.path, identity: { [directory] in directory.identity },
            check: { [self] in try checkPlace() }, logCapacity: { [self] in logCapacity() },
            space: { [path = directory.path] in DiskSpace(at: path) })
        place.makeSpool = { [directory] in try SpoolFile(in: directory, allocating: $0) }
        place.checkpoint = ShutdownCheckpoint(directory: directory)
        return place
    }

    private func logCapacity() -> UInt64? {
        guard let monitored else { return inner.place?.logCapacity() }
        return monitored.capacity.map { UInt64(clamping: $0) }
    }

    func openCrashCounter() -> CrashCounter? {
        // A node starts without the file if it cannot be used, for example because the disk is full.
        try? CrashCounter.open(in: directory)
    }

    func makePeerFile() -> (any PeerFile)? { DirectoryPeerFile(in: directory) }

    private func checkPlace() throws {
        if let lock = lock.withLock({ $0 }) { try lock.check(directory) }
        try inner.place?.check()
        for file in monitored?.files ?? [] { try file.checkNotReplaced(in: directory) }
    }

    func recover() throws -> RecoveredLog {
        let recovered = try directory.advising(salvaging: isSalvaging) {
            var recovered = try inner.recover()
            if let loss = monitored?.lostCommits {
                guard isSalvaging else { throw StorageError(.corrupt, loss) }
                recovered.lostCommits = loss
            }
            return recovered
        }
        if let found = recovered.hardState?.member.id { try owner.checkData(of: found, in: directory) }
        // A commit that is lost now may name another body, and the operator may still find that commit.
        if !isSalvaging { bodies?.settle(on: recovered.snapshot) }
        return recovered
    }

    func commit(_ batches: [StorageBatch]) throws {
        try bodies?.checkThatBodiesAreFinished(for: batches)
        try inner.commit(batches)
        guard let bodies else { return }
        let snapshots = batches.compactMap { $0.snapshot }
        guard let latest = snapshots.last else { return }
        // Not later: by then another body of the same index may be the one in use.
        bodies.removeSuperseded(by: [latest], where: ==)
        inner.whenCopied { bodies.removeSuperseded(by: snapshots, where: <) }
    }

    func hasSpace(forEntries bytes: Int) throws -> Bool { try inner.hasSpace(forEntries: bytes) }

    func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        try inner.entries(in: range, maxBytes: maxBytes)
    }

    func whenCopied(_ action: @escaping @Sendable () -> Void) { inner.whenCopied(action) }

    func close() {
        bodies?.close()
        inner.close()
        // Released last, because another process may use the directory afterwards.
        lock.withLock { $0 = nil }
    }
}

extension DataDirectory {
    /// Runs `body`, which reads a storage. If it finds corruption, adds to the error what the operator can do.
    fileprivate func advising<Result>(salvaging: Bool, _ body: () throws -> Result) throws -> Result {
        do {
            return try body()
        } catch let error as StorageError where error.code == .corrupt {
            guard salvaging else { throw StorageError(.corrupt, "\(error); \(StorageError.adviceOnCorruption)") }
            let snapshot = (try? newestSnapshotFile()).map { " or the snapshot file \($0)" } ?? ""
            throw StorageError(
                .corrupt,
                "\(error); this directory cannot be recovered: recover another survivor, or give a backup\(snapshot) "
                    + "to the command restore, with an empty data directory")
        }
    }
}
