import Dispatch
import RaftCore
import RaftFiles
import Synchronization

/// Keeps the folder of a database up to date with its commits, on a queue of its own.
///
/// A checkpoint takes the last commit, writes its new rows, collects garbage, and writes a root. Commands continue
/// meanwhile.
///
/// `@unchecked Sendable`: only `queue` uses `folder` and `isUnreadable`.
final class StoreCheckpointer: @unchecked Sendable {
    private struct Status {
        /// Whether a checkpoint in the background is waiting or running.
        var isScheduled = false
        /// Whether disk space is low, until garbage collection can free no more.
        var needsSpace = false
        /// Whether the next checkpoint is due as soon as any row has died.
        var isUrgent = false
        /// Whether the last checkpoint has failed for lack of disk space.
        var isDiskFull = false
        /// The error after which nothing is written any more (rule D2).
        var failure: (any Error)?
        var report = CorruptionReport()
    }

    let path: String
    /// The size of segments. A small disk gets smaller ones, so that garbage collection fits into its reserve.
    var segmentBytes: Int { fittedSegmentBytes.load(ordering: .relaxed) }
    let progress = ProgressCounter()
    let memory: MemoryLimit
    let state: Mutex<WorkingState>
    /// Whether the caller waits for each checkpoint, so that a test sees the same system calls in every run.
    let isSynchronous: Bool
    private let fittedSegmentBytes: Atomic<Int>
    private let status = Mutex(Status())
    private let queue = DispatchQueue(label: "raft.keyvalue.checkpointer")
    private var folder: StoreFolder?
    /// Whether the files could not be loaded. Only an install may then change them.
    private var isUnreadable = false

    private static var closed: StorageError { StorageError(.io, "the key-value database is closed") }

    init(at path: String, segmentBytes: Int, isSynchronous: Bool, memory: MemoryLimit = MemoryLimit()) {
        self.memory = memory
        self.path = path
        fittedSegmentBytes = Atomic(segmentBytes)
        self.isSynchronous = isSynchronous
        state = Mutex(WorkingState(Self.emptyRoot(segmentBytes), obstacle: Self.closed))
        if !isSynchronous { watchFiles() }
    }

    private static func emptyRoot(_ segmentBytes: Int) -> StoreFolder.Root {
        var machine = KeyValueMachine()
        machine.state.keys = KeySpace(values: ValueStore(segmentBytes: segmentBytes, isInMemory: false))
        return StoreFolder.Root(machine: machine, records: [:])
    }

    var corruption: String? { status.withLock { $0.report }.first }

    // MARK: Opening, installing and closing

    /// Loads the state, and returns its records. Corruption is only reported.
    /// - Parameter isEmptied: Whether the files of an earlier process are removed first.
    func open(isEmptied: Bool) throws -> [Int64: [UInt8]] {
        try queue.sync {
            try File.createDirectory(path)
            let folder = try StoreFolder(at: path, queue: queue)
            if let disk = File.diskSpace(at: path) {
                fittedSegmentBytes.store(min(segmentBytes, max(1 << 20, disk.total / 64)), ordering: .relaxed)
            }
            if isEmptied { for name in try File.names(in: path) { try File.remove("\(path)/\(name)") } }
            var root = Self.emptyRoot(segmentBytes)
            status.withLock { [report = folder.report] in $0 = Status(report: report) }
            do {
                if let found = try folder.readRoot(segmentBytes: segmentBytes) {
                    root = found
                    try load(root)
                    try folder.settle(root)
                } else {
                    // A root exists from the start, so segments without one indicate corruption.
                    try folder.publish(folder.prepare { root })
                    try load(root)
                }
            } catch let error as StorageError where error.code == .corrupt {
                isUnreadable = true
                unload(because: folder.report.record(error.message))
            }
            self.folder = folder
            return root.records
        }
    }

    func install(_ source: SnapshotSource, records: [Int64: [UInt8]]) throws {
        try queue.sync {
            let folder = try usableFolder()
            let former = exchange(&folder.report, with: CorruptionReport())
            let root: StoreFolder.Root
            do {
                root = try folder.prepare {
                    let machine = try KeyValueSnapshot.read(from: source, segmentBytes: segmentBytes, into: folder)
                    return StoreFolder.Root(machine: machine, records: records)
                }
            } catch {
                folder.report = former
                throw error
            }
            try stoppingAtError { try folder.publish(root) }
            status.withLock { [report = folder.report] in $0.report = report }
            try load(root)
        }
    }

    /// Builds the tree of a root. Frees the old one first, so that memory is never needed for both. Readers wait.
    private func load(_ root: StoreFolder.Root) throws {
        isUnreadable = true
        try state.withLock { state in
            let reporter = state.machine.reporter
            defer { state.use(reporter) }
            let obstacle = StorageError(.corrupt, "the key-value store in \(path) could not be loaded")
            state = WorkingState(Self.emptyRoot(segmentBytes), obstacle: obstacle)
            var root = root
            root.machine.state.keys.progress = progress
            root.machine.checkpointer = WeakCheckpointer(self)
            try root.machine.state.load()
            state = WorkingState(root)
        }
        isUnreadable = false
    }

    private func unload(because obstacle: StorageError) {
        state.withLock { state in
            let reporter = state.machine.reporter
            state = WorkingState(Self.emptyRoot(segmentBytes), obstacle: obstacle)
            state.use(reporter)
        }
    }

    /// Checkpoints the last commit if that is possible, or deletes the folder. The log has what is not checkpointed.
    func close(isDeleted: Bool) {
        queue.sync {
            guard folder != nil else { return }
            do {
                if isDeleted { try File.removeDirectory(path) } else { try checkpoint(collecting: nil) }
            } catch {
                status.withLock { $0.failure = error }
            }
            unload(because: Self.closed)
            folder = nil
        }
    }

    /// Reads the root of a database that is not open, and changes nothing.
    func readRoot() throws -> StoreFolder.Root {
        try queue.sync {
            try StoreFolder(at: path, queue: queue).readRoot(segmentBytes: segmentBytes) ?? Self.emptyRoot(segmentBytes)
        }
    }

    // MARK: Requesting checkpoints

    /// The segments of puts without a checkpoint above which further puts wait, because memory holds all of them.
    private static var backlogSegments: Int { 4 }
    /// The segments of puts without a checkpoint above which the state machine halts, if the disk is full.
    private static var backlogSegmentsOnFullDisk: Int { 32 }

    private var maximumBacklog: Int { Self.backlogSegments * segmentBytes }

    /// Commits the transaction. If it has puts, it first waits while too many earlier ones are not checkpointed.
    ///
    /// Other transactions never wait, because a checkpoint may need the disk space that they free. Tombstones need no
    /// backpressure: there is at most one for each key that was put.
    func commit(_ changes: [StateRecord]) throws {
        if let failure = status.withLock({ $0.failure }) { throw failure }
        let backlog = state.withLock { $0.backlogOfPuts }
        if backlog > maximumBacklog { try waitForCheckpoint(backlog: backlog) }
        let isDue = try state.withLock { state in
            try state.commit(changes)
            return state.machine.state.keys.values.isCheckpointDue
        }
        if isDue { schedule() }
    }

    /// - Throws: `StorageError` code `full` only if memory cannot hold the puts either. Those that were admitted before
    ///   the disk filled up must pass, because the commands that free space follow them in the log.
    private func waitForCheckpoint(backlog: Int) throws {
        let fitsMemory = backlog <= min(Self.backlogSegmentsOnFullDisk * segmentBytes, memory.bytes / 4)
        guard !fitsMemory || !status.withLock({ $0.isDiskFull }) else { return }
        do {
            try queue.sync {
                if state.withLock({ $0.backlogOfPuts }) > maximumBacklog { try checkpoint(collecting: nil) }
            }
        } catch let error as StorageError where error.code == .full && fitsMemory {}
    }

    /// Waits until all commits so far are durable.
    func sync() throws {
        let wanted = state.withLock { $0.commits }
        try queue.sync {
            if let failure = status.withLock({ $0.failure }) { throw failure }
            // An install or a close has checkpointed everything, and has begun to count from 0.
            if state.withLock({ $0.checkpointedCommits < min(wanted, $0.commits) }) { try checkpoint(collecting: nil) }
        }
        schedule()
    }

    /// Has dead rows removed soon, down to a tenth of all bytes.
    func releaseSpace() {
        status.withLock { status in
            status.needsSpace = true
            status.isUrgent = true
        }
        schedule()
    }

    /// Rewrites each segment with dead rows, once the compaction at `compacted` is complete.
    /// - Parameters:
    ///   - position: The progress of that compaction at the last attempt.
    ///   - deadline: The time at which it fails without further progress.
    func defragment(
        through compacted: Revision, after position: Int = 0, until deadline: DispatchTime = .now(),
        completion: @escaping @Sendable (Result<Void, any Error>) -> Void
    ) {
        queue.asyncAfter(deadline: .now() + (position > 0 ? 0.01 : 0)) { [self] in
            do {
                // Rows die in steps, which are commands of the leader.
                let keys = state.withLock { $0.committed.machine.state.keys }
                guard keys.hasFreed(through: compacted) else {
                    let reached = keys.firstCounted + keys.history.first
                    guard reached != position || .now() < deadline else {
                        throw StorageError(.locked, "the last compaction cannot complete: the cluster needs a quorum")
                    }
                    return defragment(
                        through: compacted, after: reached, until: reached == position ? deadline : .now() + 10,
                        completion: completion)
                }
                try checkpoint(collecting: nil)
                let segments = state.withLock { $0.committed.machine.state.keys.values.checkpointed.segments }
                let files = segments.filter { $0.liveCount < $0.file.layout.rowCount }.map(\.file.layout.number)
                rewrite(files[...], completion: completion)
            } catch {
                completion(.failure(error))
            }
        }
    }

    /// Rewrites one file at a time, so that it needs little disk space, and checkpoints can run in between.
    private func rewrite(_ files: ArraySlice<Int>, completion: @escaping @Sendable (Result<Void, any Error>) -> Void) {
        do {
            if let corruption { throw StorageError(.corrupt, corruption) }
            guard let file = files.first else { return completion(.success(())) }
            try checkpoint(collecting: nil, rewriting: file)
            queue.async { self.rewrite(files.dropFirst(), completion: completion) }
        } catch {
            completion(.failure(error))
        }
    }

    private func schedule() {
        guard !isSynchronous else { return queue.sync { while (try? checkpointIfDue()) == true {} } }
        guard !status.withLock({ exchange(&$0.isScheduled, with: true) }) else { return }
        queue.async { self.work() }
    }

    /// Makes one checkpoint, and then lets the calls that wait for the queue go first.
    private func work() {
        do {
            if try checkpointIfDue() { return queue.async { self.work() } }
        } catch let error as StorageError where error.code == .full {
            return queue.asyncAfter(deadline: .now() + 1) { [weak self] in self?.work() }
        } catch {
            // The next commit or sync throws it.
            return
        }
        status.withLock { $0.isScheduled = false }
        // A commit may have come in between.
        if state.withLock({ $0.committed.machine.state.keys.values.isCheckpointDue }) { schedule() }
    }

    /// Looks for deleted files every two seconds, and writes them again from the open ones, which a crash would lose.
    private func watchFiles() {
        queue.asyncAfter(deadline: .now() + 2) { [weak self] in
            guard let self else { return }
            let segments = state.withLock { $0.committed.machine.state.keys.values.checkpointed }
            if folder?.lacksFiles(of: segments) == true {
                // The next commit throws an error that is final.
                try? checkpoint(collecting: nil)
            }
            watchFiles()
        }
    }

    // MARK: Checkpointing

    /// Returns false if there was nothing to checkpoint and no garbage to collect.
    private func checkpointIfDue() throws -> Bool {
        guard folder != nil, !isUnreadable else { return false }
        let needsSpace = status.withLock { $0.needsSpace }
        let values = state.withLock { $0.committed.machine.state.keys.values }
        // The log needs disk space too.
        let spareBytes = File.diskSpace(at: path).map { $0.available / 2 - values.dirtyBytes } ?? .max
        let collection = SegmentList.GarbageCollection(
            segmentBytes: segmentBytes, oneIn: needsSpace ? 10 : 3, spareBytes: spareBytes)
        let isUrgent = status.withLock { exchange(&$0.isUrgent, with: false) } && values.dyingBytes > 0
        guard values.isCheckpointDue || isUrgent || !values.checkpointed.choose(for: collection).isEmpty else {
            status.withLock { $0.needsSpace = $0.isUrgent }
            return false
        }
        do { try checkpoint(collecting: collection) } catch let error as StorageError where error.code == .full {
            try checkpoint(collecting: nil)
            throw error
        }
        return true
    }

    /// Checkpoints the last commit.
    /// - Parameters:
    ///   - collection: Nil for no garbage collection.
    ///   - file: The number of a segment that is rewritten without its dead rows, if it still exists.
    /// - Throws: `StorageError` code `full` if a later attempt may succeed. Any other error is final.
    private func checkpoint(collecting collection: SegmentList.GarbageCollection?, rewriting file: Int? = nil) throws {
        let folder = try usableFolder()
        let (commit, number, isNew) = state.withLock { ($0.committed, $0.commits, $0.checkpointedCommits < $0.commits) }
        guard !isUnreadable else { return }
        var throttle = CheckpointThrottle(segmentBytes: segmentBytes, commits: number, at: .now)
        folder.endStep = { self.pause(&throttle) }
        defer { folder.endStep = {} }
        try stoppingAtError {
            let former = commit.machine.state.keys.values.checkpointed
            guard isNew || collection != nil || file != nil || folder.lacksFiles(of: former) else { return }
            try checkDiskSpace(for: commit.machine.state.keys)
            let root = try folder.prepare {
                var checkpointed = try commit.machine.state.keys.checkpoint(in: folder)
                // The rows of a deleted file would be lost when this process ends.
                try checkpointed.rewrite(
                    folder.deletedSegments(of: checkpointed), segmentBytes: segmentBytes, in: folder)
                if let place = checkpointed.segments.firstIndex(where: { $0.file.layout.number == file }) {
                    try checkpointed.rewrite([place], segmentBytes: segmentBytes, in: folder)
                }
                if let collection { try checkpointed.collectGarbage(collection, in: folder) }
                var root = commit
                root.machine.state.keys.adopt(checkpointed)
                return root
            }
            try folder.publish(root)
            progress.advance()
            // The checkpointed blocks are freed with `commit`, so no command waits for that.
            withExtendedLifetime(commit) {
                state.withLock { $0.adopt(root.machine.state.keys.values.checkpointed, ofCommit: number) }
            }
        }
    }

    /// Throws if a checkpoint does not fit. Trying would fill the disk, and the log would reject entries.
    private func checkDiskSpace(for keys: KeySpace) throws {
        guard let available = File.diskSpace(at: path)?.available,
            keys.values.dirtyBytes + 2 * segmentBytes > available
        else { return }
        let bytes = keys.checkpointBytes()
        // It leaves some space to the log, unless it frees more than it writes.
        let margin = keys.values.dyingBytes >= bytes ? 0 : min(bytes, 2 * segmentBytes)
        guard bytes + margin > available else { return }
        throw StorageError(.full, "\(path): a checkpoint needs \(bytes + margin) bytes; \(available) are free")
    }

    private func pause(_ throttle: inout CheckpointThrottle) {
        if status.withLock({ $0.needsSpace }) { return }
        let (commits, dirtyBytes) = state.withLock {
            ($0.commits, $0.committed.machine.state.keys.values.dirtyBytes)
        }
        let pause = throttle.endStep(commits: commits, dirtyBytes: dirtyBytes, at: .now)
        if pause > .zero { _ = DispatchSemaphore(value: 0).wait(timeout: .now() + pause / .seconds(1)) }
    }

    private func usableFolder() throws -> StoreFolder {
        if let failure = status.withLock({ $0.failure }) { throw failure }
        guard let folder else { throw Self.closed }
        return folder
    }

    private func stoppingAtError(_ body: () throws -> Void) throws {
        do { try body() } catch {
            let isFull = (error as? StorageError)?.code == .full
            status.withLock { if isFull { $0.isDiskFull = true } else { $0.failure = error } }
            throw error
        }
        status.withLock { $0.isDiskFull = false }
    }
}

/// The way from a copy of a database's state back to its files.
///
/// `@unchecked Sendable`: only the initializer writes the reference, and loading a weak one is atomic.
final class WeakCheckpointer: @unchecked Sendable {
    private(set) weak var checkpointer: StoreCheckpointer?

    init(_ checkpointer: StoreCheckpointer) { self.checkpointer = checkpointer }
}

/// A number that shows a watchdog that long work goes on.
final class ProgressCounter: Sendable {
    private let count = Atomic<UInt64>(0)

    var value: UInt64 { count.load(ordering: .relaxed) }

    func advance() { count.wrappingAdd(1, ordering: .relaxed) }
}
