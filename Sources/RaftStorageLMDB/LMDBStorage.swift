import CLMDB
import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform
import RaftTracing
import Synchronization

/// Stores the log and the hard state of a node in an LMDB environment.
///
/// Every commit is one LMDB transaction with LMDB's full durability: the pages are written and synced, then the meta
/// page is written and synced (rules D1, L7). `Schema` describes the records.
///
/// Errors:
/// - `full`: there is no space on the device or in the map. The commit has no effect, and a later one may succeed.
/// - Any other error of a commit is final (rule D2). The environment is closed, a flag is left beside it, and every
///   later call throws the same error. The next start copies the environment, verifies and syncs the copy, and uses
///   only that.
/// - `corrupt`: bytes are not what was written. Found when the directory is opened, by `recover`, or by `entries`.
///
/// `commit` blocks as long as the disk does. Reads do not wait for commits, except for the sync of a meta page and
/// while the map is resized. Any thread may call; only one `commit` or compaction runs at a time.
final class LMDBStorage: CompleteStorage {
    private struct State {
        /// The open environment, or nil once closed or failed. A reader keeps a reference, so that it is not closed
        /// meanwhile.
        var environment: LMDBEnvironment?
        var log: LogState
        /// The error that every call throws after a failure.
        var failure: StorageError?
        /// Whether a compaction is putting another file in place of the environment's.
        var isReplacing = false
    }

    let directory: DataDirectory
    let options: LMDBOptions
    let tracer: RaftTracer
    private let progressed: @Sendable () -> Void
    private let state: Mutex<State>
    /// The disk space that log entries may not use (rule D4).
    let reserve: Int
    /// The reserve of a state on disk. The file takes at most half of it (rule D15).
    let stateReserve: Int
    let isStateOnDisk: Bool
    /// Disk space allocated ahead to the environment's file.
    let disk: Mutex<DiskReserve>
    /// The earliest time of the next compaction.
    let nextCompaction = Mutex(ContinuousClock.now)
    /// Whether the last commit has purged entries.
    let hasPurged = Atomic(false)
    /// The note about the write-ahead log that was there at the start.
    let writeAheadLogMarker: WriteAheadLogMarker?
    /// Whether the environment is a verified copy, because a write to the former one had failed.
    let wasRepaired: Bool
    /// Whether the data is opened to begin a new cluster, so that corruption does not keep it from being read.
    let isSalvaging: Bool

    /// Opens the environment in a locked directory, or creates it. Blocks while it reads every page in use.
    /// - Throws: `StorageError`: `corrupt`, `tooNew`, `full` or `io`.
    init(in directory: DataDirectory, context: StorageContext, tracer: RaftTracer, options: LMDBOptions) throws {
        self.directory = directory
        self.options = options
        self.tracer = tracer
        progressed = context.progressed
        let opening = DirectoryOpening(
            directory: directory, options: options, tracer: tracer, progressed: context.progressed)
        wasRepaired = try directory.exists(directory.dirtyFlag)
        isSalvaging = context.isSalvaging
        let environment = try opening.open(salvaging: context.isSalvaging)
        let log = try directory.translating { try opening.state(in: environment) }
        let size = try StorageFile(opening: directory.environment, O_RDONLY).size()
        let space = options.space(around: environment)
        reserve = min(options.reserve, options.maximumMapSize / 4, space.total / 16)
        isStateOnDisk = context.isStateOnDisk
        stateReserve = space.reserve(atMost: context.stateReserve)
        disk = Mutex(
            DiskReserve(
                descriptor: environment.descriptor, fileSize: Int(size), usedBytes: environment.usedBytes))
        writeAheadLogMarker = try directory.translating {
            try environment.read { try EnvironmentReader($0, path: environment.path).writeAheadLogMarker() }
        }
        state = Mutex(State(environment: environment, log: log))
        tracer.info(
            .storageOpened, "opened \(directory.path), \(environment.usedBytes) bytes in use",
            fields: [.path(directory.path)])
        try collectGarbage(through: environment)
    }

    func recover() throws -> RecoveredLog { try recover(with: nil) }

    /// - Parameter waiting: The changes that are not in the environment yet.
    func recover(with waiting: PendingChanges?) throws -> RecoveredLog {
        let (environment, _) = try usable()
        var recovered = try directory.translating {
            try environment.read { transaction in
                try EnvironmentReader(transaction, path: environment.path)
                    .recover(with: waiting, progressed: progressed)
            }
        }
        // Tells the reader of the message where the corruption is.
        recovered.fault = recovered.fault.map { "\(environment.path): \($0)" }
        tracer.info(
            .storageRecovered, "the log extends from \(recovered.terms.base) to \(recovered.terms.last)",
            fields: [.index(recovered.terms.last.index.rawValue), .path(directory.path)])
        return recovered
    }

    var place: StorageLocation? {
        StorageLocation(
            path: directory.path, identity: { [directory] in directory.identity },
            check: { [self] in try checkPlace() }, logCapacity: { [self] in logCapacity() })
    }

    private func checkPlace() throws {
        guard let environment = state.withLock({ $0.environment }) else { return }
        do {
            try directory.checkNotReplaced(directory.environment, openAs: environment.descriptor)
        } catch {
            // A compaction may have put another file there.
            guard state.withLock({ !$0.isReplacing && $0.environment === environment }) else { return }
            throw error
        }
    }

    /// Goes on with another environment of the same content. Readers finish with the old one.
    /// - Parameter install: Puts the file of `next` in place of the present one.
    func replaceEnvironment(with next: LMDBEnvironment, _ log: LogState, install: () throws -> Void) throws {
        state.withLock { $0.isReplacing = true }
        defer { state.withLock { $0.isReplacing = false } }
        try install()
        state.withLock { state in
            // It was closed, or has failed, in the meantime.
            guard state.environment != nil else { return }
            state.environment = next
            state.log = log
        }
    }

    func close() {
        // Closing takes time, so it happens outside the mutex.
        let environment = state.withLock { state in
            defer { state.environment = nil }
            return state.environment
        }
        _ = consume environment
    }

    /// Returns the environment and the state of the log after the last commit.
    func usable() throws(StorageError) -> (environment: LMDBEnvironment, log: LogState) {
        try state.withLock { state throws(StorageError) in
            if let failure = state.failure { throw failure }
            guard let environment = state.environment else {
                throw StorageError(.misuse, "the storage in \(directory.path) was closed")
            }
            return (environment, state.log)
        }
    }

    /// Whether the storage is open and has not failed.
    var isUsable: Bool { (try? usable()) != nil }

    /// Stores the state of the log after a commit.
    func setLogState(_ log: LogState) { state.withLock { $0.log = log } }

    /// Stops using the environment (rule D2).
    /// - Returns: The error that every call throws from now on.
    func fail(with error: StorageError) -> StorageError {
        let failure = StorageError(
            error.code,
            """
            \(error.message); the storage accepts no more writes: check the disk and restart the node, which then \
            verifies all data
            """)
        let environment = state.withLock { state in
            state.failure = failure
            defer { state.environment = nil }
            return state.environment
        }
        _ = consume environment
        var note = ""
        do {
            try directory.markDirty()
        } catch {
            // The flag only asks for a stricter check than the one at every start, so a start without it is still safe.
            note = "; \(error.message)"
        }
        tracer.critical(
            .storageFailed, "\(failure.message)\(note)", fields: [.path(directory.path), .reason(error.message)])
        return failure
    }
}
