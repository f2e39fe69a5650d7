/// A state machine that keeps its state on disk, in transactions (rules C5, C13 to C15, D15, S11).
///
/// A plain state machine lives in memory: at each start it is restored from the newest snapshot, and the rest of the
/// log is applied again. A stored one continues after its last commit. It is its own snapshot, and needs no sync for a
/// write, because the node keeps the log until a ``sync()`` has ended.
///
/// `advance(to:)` and `apply(_:)` work within the transaction of a batch, which the first of these calls begins.
/// Batches end at different entries on each node, so no result may depend on where one ends.
///
/// | calls | thread |
/// |---|---|
/// | `withReader(_:)`, `answer(_:)`, a ``StreamSet`` | up to 16 threads that may block, beside all other calls |
/// | ``problems``, ``damage`` | any thread, beside all other calls |
/// | the methods of a ``SnapshotView`` | threads that may block, beside all other calls |
/// | all others | one call at a time, on threads that may block |
///
/// The calls of the first row must see whole commits only, so `answer` uses ``StateMachine/withReader(_:)``. Streams
/// are asked again after each commit. ``StateMachine/snapshot()`` is called between two transactions, and its view must
/// keep that state while later ones commit. `restore(from:)` is not used.
///
/// A state machine with a cheap ``copy()`` needs no such readers: the calls of the first row then go to its copies.
///
/// Throw a ``StorageError`` with the code `full` or `locked` if the same call may succeed later. The node then calls
/// ``rollback()``, and tries the batch again.
public protocol StoredStateMachine: StateMachine, AnyObject {
    /// Opens or creates the state, and returns all records of the last commit, in any order. Called once, first.
    /// - Throws: any error if the state cannot be read. The node does not start then.
    func open() throws -> [StateRecord]

    /// Ends the transaction, and stores `changes` in it. Readers then see it. It need not be synced, but a power cut
    /// must leave the state of a whole commit.
    /// - Parameter changes: The records that have changed. One with an empty value is deleted.
    /// - Throws: `StorageError`. Unless its code is `full` or `locked`, the node stops (rule D2). At any other error
    ///   the state machine halts before the batch.
    func commit(_ changes: [StateRecord]) throws

    /// Undoes everything since the last commit, also what is kept in memory. There may be no transaction.
    func rollback()

    /// Begins to make all commits so far survive a power cut. Called between two transactions.
    ///
    /// Commands wait for this call, but not for its closure. If a sync is quick, do it here and return `{}`.
    /// - Returns: A closure that returns when those commits are durable. It is called at most once, on a thread that
    ///   may block, beside all other calls. After ``close()`` it must return or throw.
    /// - Throws: `StorageError`, as the closure does. Unless its code is `full` or `locked`, the node stops (rule D2).
    func sync() throws -> @Sendable () throws -> Void

    /// Returns a state machine that shows the last commit, and keeps it while later ones follow. Default: nil.
    ///
    /// Reads, queries and streams then use only copies, as for a state in memory, and need no threads of their own
    /// (rule C13). Commands may wait for them, so ``StateMachine/isSlow(_:)`` must name the queries that read much from
    /// disk. A copy gets no other calls, and may throw after the original is closed.
    ///
    /// Called between two transactions, so it must be fast. The node drops its copy before the next entry, and only
    /// reads that are under way keep one longer. Return nil always or never.
    func copy() -> Self?

    /// Replaces the whole state with that of a snapshot, and all records with `records`, as one commit.
    ///
    /// Called between two transactions. Read all of `source` first: its last read throws if the snapshot is damaged.
    /// - Throws: any error; the former state must be unchanged then. The state machine halts (rule C11). If the code is
    ///   `full` or `locked`, the node tries again.
    func install(_ source: SnapshotSource, records: [StateRecord]) throws

    /// Returns another state machine of this kind that has no state yet, and whose ``close()`` deletes its files.
    ///
    /// A recovery and a restore work on it, because they apply what the old cluster may never commit (rule C13). This
    /// may be called without ``open()``.
    func makeTemporary() throws -> Self

    /// Closes the files. Readers and views may still be in use: they may finish or throw. Later ones throw.
    func close()

    /// A library on which results depend, with its version, such as `SQLite 3.40.1`. Default: nil.
    ///
    /// The cluster records it, and a member with another one halts (rule C17): see ``Raft/switchLibrary(to:)``. The
    /// status shows it, and clients do not repeat a query that may have crashed in it.
    static var library: String? { get }

    /// Returns the highest version to which the state can be changed. Default: ``StateMachineCodec/version``.
    ///
    /// A node calls it once, after ``open()``, and reports the result to the other members. The cluster raises its
    /// version no further (rule C10). So try new migrations here, without changing the state, and name one that fails
    /// in ``problems``.
    func usableVersion() -> Int

    /// The problems that an operator should know of, although the state machine works. Default: none.
    ///
    /// They are read about once a second, also after ``close()``, and that must not block. They are not replicated, so
    /// no result of a command may depend on them. For a problem that the state shows, use
    /// ``StateMachineMetric/problem``.
    var problems: [RaftProblem] { get }

    /// The first damage that any call or view has found in the state, in one line; nil if there is none. Default: nil.
    ///
    /// The call itself throws a ``StorageError`` with the code `damaged`. The node then gets a copy from another
    /// member, and ``install(_:records:)`` makes this nil again (rule C18). Reading it must not block.
    ///
    /// ``open()`` may set it instead of throwing, and return no records if it cannot read them. The node then neither
    /// reads the state nor applies commands to it. Keep the files as they are until the install.
    var damage: String? { get }

    /// A number that changes while a long call makes progress, such as ``open()`` or a large delete. Default: 0.
    ///
    /// As long as it changes, systemd's watchdog and start timeout do not take that call for a hang. Any thread reads
    /// it, also before ``open()``, and that must not block. Reads must not change it, or they would hide a hang.
    var progress: UInt64 { get }

    // MARK: Room on the disk

    /// Whether the log's time goes on while the cluster is short of room. Default: false, so timers wait (rule K3).
    ///
    /// Return true only if ``CommandTraits/freesSpace`` is true for the timer's command and for all renewals.
    static var keepsTimeWhileShort: Bool { get }

    /// A command that frees room without an operator, such as by dropping old versions. Default: nil.
    ///
    /// While the cluster is short of room, the leader reads it once a second between two transactions, and proposes it.
    var commandForRoom: Command? { get }

    /// Returns whether the part of the state that is in memory must not grow. Default: false.
    ///
    /// The member is then short of room, as with too little disk. Called whenever ``measureDisk()`` is.
    /// - Parameter wasShort: The last result. Ask for more room to end it, so that it does not flap.
    func isShortOfMemory(wasShort: Bool) -> Bool

    /// Returns the room on the disk of the state. Default: nil, and the disk of the log is measured instead.
    ///
    /// Called between two transactions, up to 200 times a second.
    func measureDisk() -> DiskSpace?

    /// Gives back the disk space that the state does not need, such as that of a write-ahead log. Default: does
    /// nothing.
    ///
    /// Called between two transactions, when the disk is full or short of room.
    func releaseSpace()
}

extension StoredStateMachine {
    public static var library: String? { nil }
    public var progress: UInt64 { 0 }
    public func copy() -> Self? { nil }
    public func usableVersion() -> Int { Self.version }
    public var problems: [RaftProblem] { [] }
    public var damage: String? { nil }
    public static var keepsTimeWhileShort: Bool { false }
    public var commandForRoom: Command? { nil }
    public func isShortOfMemory(wasShort: Bool) -> Bool { false }
    public func measureDisk() -> DiskSpace? { nil }
    public func releaseSpace() {}

    var encodedCommandForRoom: [UInt8]? { commandForRoom.flatMap { try? Self.encoded($0) } }
}

/// The error of a ``StoredStateMachine`` whose database has undone earlier commands of the batch, because of this one.
///
/// The node applies the earlier commands again and commits them. This command then begins the next batch, where it must
/// not throw this error. So no command is applied more than twice.
public struct TransactionLost: Error {
    public init() {}
}

/// A piece of the framework's own state, which a ``StoredStateMachine`` stores unchanged in its transactions (rule C5).
///
/// The records hold the last applied entry, the cluster, the version and library in use, and the client sessions.
public struct StateRecord: Hashable, Sendable {
    /// The primary key of the record.
    public var key: Int64
    /// The content; empty for a record that is deleted.
    public var value: [UInt8]

    public init(key: Int64, value: [UInt8]) {
        self.key = key
        self.value = value
    }
}

extension StateMachine {
    /// The state machine itself, or the one that it wraps, if that keeps its state on disk.
    package var stored: (any StoredStateMachine)? {
        (self as? any MachineWrapper)?.wrappedStore ?? self as? any StoredStateMachine
    }
}

extension Error {
    /// Whether a stored state machine may succeed if the same call is made later.
    package var isTemporary: Bool { (self as? StorageError).map { $0.code == .full || $0.code == .locked } ?? false }
}
