public import RaftMembership
public import RaftTracing

/// One atomic change to the log.
///
/// A storage makes all parts of a batch durable, or none (rule L7). It applies them in this order: truncation, repairs,
/// entries, snapshot, purge, hard state.
public struct StorageBatch: Hashable, Sendable {
    /// The last entry to keep. All later entries are removed.
    public var truncateAfter: LogIndex?
    /// Entries that replace corrupt ones at the same indices (rule D3). All other entries stay. If the batch also
    /// truncates, the repairs end at the truncation, because the entry there may be unreadable.
    public var repairs: EntryBatch
    /// Entries to append. The first one follows the last entry that is left after the truncation.
    public var entries: EntryBatch
    /// The new snapshot. Its body is already complete. Never older than the current snapshot.
    public var snapshot: Snapshot?
    /// The new base of the log: entries up to and including this position are removed. A position past the end leaves
    /// an empty log. If the entry at this position is corrupt, its term may differ.
    public var purgeThrough: LogID?
    /// The new hard state.
    public var hardState: HardState?
    private let placement = FixedPlacement()

    public init(
        truncateAfter: LogIndex? = nil, repairs: EntryBatch = .empty, entries: EntryBatch = .empty,
        snapshot: Snapshot? = nil, purgeThrough: LogID? = nil, hardState: HardState? = nil
    ) {
        self.truncateAfter = truncateAfter
        self.repairs = repairs
        self.entries = entries
        self.snapshot = snapshot
        self.purgeThrough = purgeThrough
        self.hardState = hardState
    }
}

/// The log, the hard state and the snapshot that a storage finds at start. ``LogRecovery`` builds it.
public struct RecoveredLog: Hashable, Sendable {
    /// The last hard state; nil if none was ever written.
    public package(set) var hardState: HardState?
    /// The terms and bounds of the log, up to the first corrupt entry.
    package var terms: TermRuns
    /// The size of these entries; 0 if it is not known.
    package var entryBytes = 0
    /// The configuration entries in the log, oldest first.
    package var configurations: [LoggedMembership]
    /// The last committed snapshot. It reaches at least to the log's base.
    public package(set) var snapshot: Snapshot?
    /// The part of the log from the first corrupt entry on (rule D3); nil if the whole log is intact.
    package var corruption: CorruptTail?
    /// The configurations in `corruption`, oldest first.
    package var detached: [LoggedMembership] = []
    /// The last entry that was dropped because the snapshot covers it. The storage must remove these entries too.
    package var dropped: LogID?
    /// The position of a snapshot whose body is lost. The storage still has its record, and accepts no older snapshot.
    package var lostSnapshot = LogIndex.zero
    /// The reason why the latest commits may be missing; nil if none is. Only with `StorageContext.isSalvaging`.
    package var lostCommits: String?
    /// The reason why the data is less than the node once had; nil if nothing is missing.
    package var amnesia: Amnesia?
    /// Instructions for starting over as a new node; nil unless the node's mark belongs to an earlier incarnation. The
    /// node waits until a configuration contains its current incarnation.
    package var rejoinAdvice: String?
    /// The first corruption, in one line.
    package var fault: String?
    /// Whether an unreadable entry may be a configuration, so that the members are not known for certain.
    package var mayHideConfiguration = false

    package init(
        hardState: HardState? = nil, terms: TermRuns = TermRuns(), configurations: [LoggedMembership] = [],
        snapshot: Snapshot? = nil
    ) {
        self.hardState = hardState
        self.snapshot = snapshot
        self.terms = terms
        self.configurations = configurations
    }
}

/// Durable storage for a node's log and hard state.
///
/// An implementation is plain synchronous code: the framework owns the threads. It calls `recover` once. Then it calls
/// `commit` from one thread at a time, with all changes that were queued meanwhile (group commit), and `entries` from
/// any thread at any time, also during a commit. The guide *Writing a storage* in `RaftFiles` has an example, and
/// `StorageConformance` tests a storage.
public protocol LogStorage: AnyObject, Sendable {
    /// Whether `commit` returns at once, so that it may run on the driver's own queue. Default: false.
    var commitsInstantly: Bool { get }

    /// Reads the durable state and verifies the checksum of every entry (rule D3). A storage that can still find the
    /// boundaries of the entries passes corrupt ones to ``LogRecovery`` too, and a leader resends them.
    /// - Throws: `StorageError`; code `corrupt` for data that no leader can resend, such as the hard state.
    func recover() throws -> RecoveredLog

    /// Applies `batches` in order, in one transaction that is durable when this function returns (rules D1, L7).
    /// - Throws: `StorageError`. After an error nothing of the batches may count as written.
    ///
    ///   Code `full` means that the disk had no space for entries and that nothing was changed: a later commit may
    ///   succeed. After any other error the framework stops using the storage, because a failed fsync cannot be retried
    ///   (rule D2).
    ///
    ///   A storage that allocates disk space ahead throws `full` while there is still enough for hard states,
    ///   truncations, purges and snapshots, and for entries of which `mayUseReserve` is true. If one of those does not
    ///   fit, the node stops (rule D4).
    func commit(_ batches: [StorageBatch]) throws

    /// Returns whether `bytes` of entries would fit now, without using the reserve. Called repeatedly after a `commit`
    /// threw `full`, from the thread that calls `commit`. Default: true, so that the next commit decides.
    /// - Throws: `StorageError`; the framework then stops using the storage.
    func hasSpace(forEntries bytes: Int) throws -> Bool

    /// Returns entries from `range.lowerBound` on: at least one, none at or above `range.upperBound`, and no
    /// more than `maxBytes` unless the first one alone is larger. Returns only entries whose `commit` has returned.
    /// - Throws: `StorageError` code `missing` if the log does not contain the first index (rule L4).
    func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch

    /// Closes all files. Not called while another call runs.
    func close()
}

extension LogStorage {
    public var commitsInstantly: Bool { false }
    public func hasSpace(forEntries bytes: Int) throws -> Bool { true }

    /// The store for snapshot bodies. Without one the log is never shortened.
    package var snapshots: (any SnapshotStore)? { (self as? any CompleteStorage)?.snapshots }
    /// The location of the data, which is checked while the node runs; nil for data in memory.
    package var place: StorageLocation? { (self as? any CompleteStorage)?.place }
    /// Opens the counter of crashes in the state machine, and counts the last process (rule C12). Nil for data in
    /// memory. A node calls this once, when it starts.
    package func openCrashCounter() -> CrashCounter? { (self as? any CompleteStorage)?.openCrashCounter() }
    /// Returns the file for what the node knows of its peers (rule M10); nil for data in memory.
    package func makePeerFile() -> (any PeerFile)? { (self as? any CompleteStorage)?.makePeerFile() }
    /// Calls `action` when files that the last commit replaced are not needed any more (rule D9). That is at once,
    /// unless the storage has a write-ahead log.
    package func whenCopied(_ action: @escaping @Sendable () -> Void) {
        if let storage = self as? any CompleteStorage { storage.whenCopied(action) } else { action() }
    }
}

/// A storage that also keeps the bodies of snapshots, or knows where its data is.
///
/// `StorageProvider.durable(in:named:)` adds both to any other storage.
package protocol CompleteStorage: LogStorage {
    var snapshots: (any SnapshotStore)? { get }
    var place: StorageLocation? { get }
    func openCrashCounter() -> CrashCounter?
    func makePeerFile() -> (any PeerFile)?
    func whenCopied(_ action: @escaping @Sendable () -> Void)
}

extension CompleteStorage {
    package var snapshots: (any SnapshotStore)? { nil }
    package var place: StorageLocation? { nil }
    package func openCrashCounter() -> CrashCounter? { nil }
    package func makePeerFile() -> (any PeerFile)? { nil }
    package func whenCopied(_ action: @escaping @Sendable () -> Void) { action() }
}

/// The location of a storage's data, a check that the data is still there, and the free space there.
package struct StorageLocation: Sendable {
    /// The path of the data directory, for messages.
    package var path: String
    /// Returns a number that a copy of the directory does not share; zero if it is unknown (rule N6).
    package var identity: @Sendable () -> UInt64
    /// Throws `StorageError` if the next start would not find the data that is in use. Called about once a second,
    /// from any thread, also during other calls. The node stops with the error.
    package var check: @Sendable () throws -> Void
    /// Returns the number of bytes that the log may take on this disk, or nil if it is unknown (rule D14). Called after
    /// each check.
    package var logCapacity: @Sendable () -> UInt64?
    /// Returns the free space on this disk, or nil if it is unknown (rule D15). Called from any thread.
    package var space: @Sendable () -> DiskSpace?
    /// Creates a temporary file on this disk (rule S14); nil if the storage has none. Called from any thread.
    package var makeSpool: (@Sendable (_ allocatedBytes: Int) throws -> any SnapshotSpool)?
    /// The file for the state at a clean shutdown (rule C20); nil if the storage has none.
    package var checkpoint: (any CheckpointFile)?

    package init(
        path: String, identity: @escaping @Sendable () -> UInt64 = { 0 },
        check: @escaping @Sendable () throws -> Void = {},
        logCapacity: @escaping @Sendable () -> UInt64? = { nil }, space: @escaping @Sendable () -> DiskSpace? = { nil }
    ) {
        self.path = path
        self.identity = identity
        self.check = check
        self.logCapacity = logCapacity
        self.space = space
    }
}

/// The node that opens a storage.
public struct StorageContext: Sendable {
    /// The id of the node.
    public var node: NodeID
    /// The operator's name for the cluster.
    public var clusterName: String
    /// Reports that a long opening or recovery makes progress. Call it periodically, from any thread: systemd, for
    /// example, kills a node that seems to hang.
    public var progressed: @Sendable () -> Void
    /// The node's tracer, for the events of the storage.
    public var tracer: RaftTracer
    /// The value of ``RaftOptions/diskReserve`` if the state is on disk; otherwise 0.
    ///
    /// The log must leave half of the space that ``DiskSpace/reserve(atMost:)`` returns for it (rule D15).
    public var stateReserve = 0
    /// Whether the state machine keeps its state on disk. The node then writes no snapshot files of its own (rule S11).
    package var isStateOnDisk = false
    /// Whether the data is opened to begin a new cluster (rule Q1). A storage may then return less than it has
    /// acknowledged, with `RecoveredLog.lostCommits`. Without a commit, the next start must still find that corruption.
    package var isSalvaging = false

    public init(
        node: NodeID, clusterName: String, tracer: RaftTracer = .silent,
        progressed: @escaping @Sendable () -> Void = {}
    ) {
        self.tracer = tracer
        self.node = node
        self.clusterName = clusterName
        self.progressed = progressed
    }
}

/// The bounds of the log, used to decide whether a storage must reject a batch.
///
/// If one batch of a commit does not fit, nothing of the commit may be written. A storage therefore applies all batches
/// to a copy of the bounds before it writes the first one.
public struct LogBounds: Hashable, Sendable {
    /// The index before the first entry.
    public private(set) var base: LogIndex
    /// The index of the last entry; the base when the log is empty.
    public private(set) var last: LogIndex
    /// The position of the snapshot.
    public private(set) var snapshot: LogID?

    public init(base: LogIndex = .zero, last: LogIndex = .zero, snapshot: LogID? = nil) {
        self.base = base
        self.last = last
        self.snapshot = snapshot
    }

    /// Changes the bounds as writing `batch` changes the log.
    /// - Throws: `StorageError` code `misuse` if the batch does not fit.
    public mutating func apply(_ batch: StorageBatch) throws(StorageError) {
        func misuse(_ what: String) -> StorageError {
            StorageError(.misuse, "log entries \(base.next) to \(last): \(what)")
        }
        if let index = batch.truncateAfter {
            guard index >= base else { throw misuse("it cannot be truncated after \(index)") }
            last = min(last, index)
        }
        if !batch.repairs.isEmpty, batch.repairs.firstIndex <= base || batch.repairs.lastIndex > last {
            throw misuse("repairs \(batch.repairs.firstIndex) to \(batch.repairs.lastIndex) are not all in it")
        }
        if !batch.entries.isEmpty {
            guard batch.entries.firstIndex == last.next else {
                throw misuse("entry \(batch.entries.firstIndex) does not follow the last entry")
            }
            last = batch.entries.lastIndex
        }
        if let named = batch.snapshot?.last {
            if let snapshot, named.index < snapshot.index || named.term < snapshot.term {
                throw misuse("a snapshot of \(named) cannot replace the later one of \(snapshot)")
            }
            guard named.index >= base else { throw misuse("a snapshot of \(named) ends before the start of the log") }
            snapshot = named
        }
        if let position = batch.purgeThrough, position.index > base {
            // Without a snapshot the caller must ensure that the state can be restored.
            if let snapshot, position.index > snapshot.index {
                throw misuse("it cannot be purged through \(position): its snapshot reaches only to \(snapshot)")
            }
            base = position.index
            last = max(last, base)
        }
    }
}
