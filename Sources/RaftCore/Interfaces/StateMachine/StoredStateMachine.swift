/// A state machine that keeps its state on disk, in transactions (rules C5, C13 to C15, C18, S11).
///
/// A plain state machine lives in memory: at each start it is restored from the newest snapshot, and the rest of the
/// log is replayed. A stored one resumes from its last commit. It is its own snapshot, and needs no fsync per write,
/// because the node retains the log until a ``sync()`` has completed.
///
/// `apply(_:at:)` and `advance(to:)` work within the transaction of a batch, which the first of these calls begins.
/// Batches end at different entries on each node, so no result may depend on where one ends.
///
/// | calls | thread |
/// |---|---|
/// | `withReader(_:)`, `answer(_:)`, a ``StreamSet`` | up to 16 threads that may block, alongside all other calls |
/// | ``health`` | any thread, alongside all other calls |
/// | the methods of a ``SnapshotView`` | threads that may block, alongside all other calls |
/// | all others | one call at a time, on threads that may block |
///
/// The calls of the first row must see whole commits only, so `answer` uses ``StateMachine/withReader(_:)``. Streams
/// are asked again after each commit but that of a pulse. ``StateMachine/snapshot()`` is called between two
/// transactions, and its view must keep that state while later ones commit. `restore(from:)` is not used.
///
/// A state machine with a cheap ``copy()`` needs no such readers: the calls of the first row then go to its copies.
///
/// Throw a ``StorageError`` with the code `full` or `locked` if the same call may succeed later. The node then calls
/// ``rollback()``, and retries the batch.
///
/// Two optional protocols add to this one: ``SpaceAwareStateMachine`` and ``UpgradeAwareStateMachine``.
public protocol StoredStateMachine: StateMachine, AnyObject {
    /// Opens or creates the state, and returns all records of the last commit, in any order. Called once, first.
    /// - Throws: any error if the state cannot be read. The node does not start then.
    func open() throws -> [StateRecord]

    /// Stores `changes` in the transaction, and commits it. Readers then see it. It need not be synced, but a power
    /// failure must leave the state of a whole commit.
    ///
    /// An idle cluster commits a batch without commands every few seconds, also while the write lock is held (rule H5).
    /// - Parameter changes: The records that have changed. One with an empty value is deleted.
    /// - Throws: `StorageError`. Unless its code is `full` or `locked`, the node stops (rule D2). On any other error
    ///   the state machine halts before the batch.
    func commit(_ changes: [StateRecord]) throws

    /// Rolls back all changes since the last commit, including those in memory. May be called without an open
    /// transaction.
    func rollback()

    /// Starts making all commits so far durable (fsync). Called between two transactions.
    ///
    /// Commands wait for this call, but not for its closure. If a sync is quick, do it here and return `{}`.
    /// - Returns: A closure that returns when those commits are durable. It is called at most once, on a thread that
    ///   may block, concurrently with all other calls. After ``close()`` it must return or throw.
    /// - Throws: `StorageError`, as the closure does. Unless its code is `full` or `locked`, the node stops (rule D2).
    func sync() throws -> @Sendable () throws -> Void

    /// Returns a state machine that shows the last commit, and keeps it while later ones follow. Default: nil.
    ///
    /// Reads, queries and streams then use only copies, as for an in-memory state, and need no threads of their own
    /// (rule C13). Commands may wait for them, so ``StateMachine/isSlow(_:)`` must name the queries that read much from
    /// disk. A copy gets no other calls, and may throw after the original is closed.
    ///
    /// Called between two transactions, so it must be fast. The node drops its copy before the next entry, and only
    /// reads that are under way keep one longer. Return nil always or never.
    func copy() -> Self?

    /// Replaces the whole state with that of a snapshot, and all records with `records`, as one commit.
    ///
    /// Called between two transactions. Read all of `source` first: its last read throws if the snapshot is corrupt.
    /// - Throws: any error; the previous state must then be unchanged. The state machine halts (rule C11). If the code
    ///   is `full` or `locked`, the node retries.
    func install(_ source: SnapshotSource, records: [StateRecord]) throws

    /// Returns an empty state machine of this kind, whose ``close()`` deletes its files.
    ///
    /// A recovery and a restore work on it, because they apply what the old cluster may never commit (rule C13). This
    /// may be called without ``open()``.
    func makeTemporary() throws -> Self

    /// Closes the files. Readers and views may still be in use: they may finish or throw. Later ones throw.
    func close()

    /// The corruption, problems and progress of the state. Default: a healthy state.
    ///
    /// Any thread reads it, a few times a second, also before ``open()`` and after ``close()``. That must not block.
    var health: StateHealth { get }
}

extension StoredStateMachine {
    public func copy() -> Self? { nil }
    public var health: StateHealth { StateHealth() }
}

/// The error of a ``StoredStateMachine`` whose database has rolled back earlier commands of the batch, because of this
/// one.
///
/// The node reapplies the earlier commands and commits them. This command then begins the next batch, where it must not
/// throw this error. So no command is applied more than twice.
public struct TransactionLost: Error {
    public init() {}
}

extension StateMachine {
    /// The state machine itself, or the one that it wraps, if that keeps its state on disk.
    package var stored: (any StoredStateMachine)? {
        (self as? any StateMachineWrapper)?.wrappedStore ?? self as? any StoredStateMachine
    }
}

extension Error {
    /// Whether a stored state machine may succeed if the same call is made later.
    package var isTemporary: Bool { (self as? StorageError).map { $0.code == .full || $0.code == .locked } ?? false }
}
