public import RaftCore
import RaftFiles
public import RaftTracing
import Synchronization

/// The key-value store with its keys in memory and its values in a folder.
///
/// It has the commands, queries and snapshots of ``KeyValueMachine``, and a read gets such a value. A commit writes
/// nothing, because the log has its entries (rule C14). A background thread checkpoints the changes into immutable
/// files, the *segments*, so no routine work writes the whole store.
public final class KeyValueDatabase: SpaceAwareStateMachine {
    public typealias Command = KeyValueCommand
    public typealias Output = KeyValueOutput
    public typealias Query = KeyValueQuery
    public typealias Answer = KeyValueAnswer
    public typealias Reader = KeyValueMachine

    let checkpointer: StoreCheckpointer
    private let isTemporary: Bool
    /// The state of a ``copy()``; nil in the original.
    private let frozen: Result<KeyValueMachine, any Error>?

    /// Creates a database. No file is touched before a node opens it.
    /// - Parameters:
    ///   - folder: The folder for this database alone. It is created if it is missing.
    ///   - segmentBytes: The size of the changes after which a checkpoint is due, up to 1 GiB. It is lowered to
    ///     a 64th of a small disk. Puts wait while four times as much is pending. No result depends on it.
    public convenience init(at folder: String, segmentBytes: Int = 16 << 20) {
        var folder = folder
        while folder.count > 1, folder.hasSuffix("/") { folder.removeLast() }
        self.init(StoreCheckpointer(at: folder, segmentBytes: segmentBytes, isSynchronous: false))
    }

    init(
        _ checkpointer: StoreCheckpointer, isTemporary: Bool = false, frozen: Result<KeyValueMachine, any Error>? = nil
    ) {
        self.checkpointer = checkpointer
        self.isTemporary = isTemporary
        self.frozen = frozen
    }

    /// Passes the state with the open transaction to `body`, which must not keep it.
    func withMachine<Value: Sendable>(_ body: (KeyValueMachine) -> Value) -> Value {
        checkpointer.state.withLock { body($0.machine) }
    }

    // MARK: Files

    /// Locks the folder, and loads the keys. If that finds corruption, ``health`` shows it and no file changes; only
    /// ``install(_:records:)`` makes the database usable then.
    public func open() throws -> [StateRecord] { try checkpointer.open(isEmptied: isTemporary).map(StateRecord.init) }

    public func close() { checkpointer.close(isDeleted: isTemporary) }

    public func sync() -> @Sendable () throws -> Void { { [checkpointer] in try checkpointer.sync() } }

    public func install(_ source: SnapshotSource, records: [StateRecord]) throws {
        try checkpointer.install(source, records: Dictionary(records.map { ($0.key, $0.value) }) { $1 })
    }

    /// Returns an empty database in a folder beside this one.
    public func makeTemporary() -> KeyValueDatabase {
        let path = checkpointer.path + "-temporary"
        return KeyValueDatabase(
            StoreCheckpointer(
                at: path, segmentBytes: checkpointer.segmentBytes, isSynchronous: checkpointer.isSynchronous),
            isTemporary: true)
    }

    /// The first corruption in the files since they were opened or installed, a lack of memory, and a number that
    /// increases while keys are loaded, changed or checkpointed.
    public var health: StateHealth {
        StateHealth(
            corruption: checkpointer.corruption, problems: memoryProblems, progress: checkpointer.progress.value)
    }

    public func measureDisk() -> DiskSpace? {
        var space = File.diskSpace(at: checkpointer.path)
        let (unwritten, snapshotBytes) = withMachine { machine in
            // The next checkpoint writes a whole new root before it removes the old one.
            let unwritten = machine.state.keys.values.dirtyBytes + KeyValueSnapshot.headBytes(of: machine)
            return (unwritten, KeyValueSnapshot.estimatedBytes(of: machine))
        }
        space?.reusable = -unwritten
        space?.snapshotBytes = snapshotBytes
        return space
    }

    /// Starts to remove compacted values from the files, until they take at most a tenth of them.
    public func releaseSpace() { checkpointer.releaseSpace() }

    // MARK: Transactions

    // If the state is not usable, `advance` does nothing. The commit then throws.

    public func advance(to entry: EntryPosition) {
        checkpointer.state.withLock { try? $0.change { $0.advance(to: entry) } }
    }

    public func beginNewCluster(timeSince1970 wallClock: Duration) throws {
        try checkpointer.state.withLock { try $0.change { $0.beginNewCluster(timeSince1970: wallClock) } }
    }

    /// Applies a command.
    /// - Throws: `CommandRefused` with a ``KeyValueError``, or `StorageError` code `corrupt`.
    public func apply(_ command: KeyValueCommand, at entry: EntryPosition) throws -> KeyValueOutput {
        try checkpointer.state.withLock { try $0.change { try $0.apply(command, at: entry) } }
    }

    public func _apply(
        encoded command: UnsafeRawBufferPointer, at entry: EntryPosition, receive: (KeyValueOutput) -> Void
    ) throws {
        receive(try checkpointer.state.withLock { try $0.change { try $0.apply(encoded: command, at: entry) } })
    }

    public func _prefetch(encoded commands: UnsafeBufferPointer<UnsafeRawBufferPointer>) {
        withMachine { $0._prefetch(encoded: commands) }
    }

    public func commit(_ changes: [StateRecord]) throws { try checkpointer.commit(changes) }

    public func rollback() { checkpointer.state.withLock { $0.rollback() } }

    public var nextTimer: CommandTimer<KeyValueCommand>? { withMachine { $0.nextTimer } }
    public var metrics: [StateMachineMetric] { withMachine { $0.metrics } }

    // MARK: Reading

    public func copy() -> KeyValueDatabase? { KeyValueDatabase(checkpointer, frozen: Result { try withReader { $0 } }) }

    /// Passes the last commit to `body`. It may be kept, but holds its memory and its files then.
    public func withReader<Value>(_ body: (KeyValueMachine) throws -> Value) throws -> Value {
        try body(frozen?.get() ?? checkpointer.state.withLock { try $0.lastCommit() })
    }

    public func answer(_ query: KeyValueQuery) throws -> KeyValueAnswer { try withReader { try $0.answer(query) } }

    public func isSlow(_ query: KeyValueQuery) -> Bool { (try? withReader { $0.isSlow(query) }) ?? false }

    public func _answer(encoded query: UnsafeRawBufferPointer, into answer: inout [UInt8], unlessSlow: Bool) throws
        -> Bool
    {
        try withReader { try $0._answer(encoded: query, into: &answer, unlessSlow: unlessSlow) }
    }

    public func snapshot() throws -> (any SnapshotView)? {
        KeyValueSnapshot(machine: try withReader { $0.withoutTree }) { [weak checkpointer] in
            checkpointer?.state.withLock { $0.machine.state.keys.values.checkpointed.segments } ?? []
        }
    }
}

extension KeyValueDatabase: TracedStateMachine, StreamingStateMachine {
    public func useTracer(_ tracer: RaftTracer) {
        checkpointer.state.withLock { $0.use(StoreReporter(tracer, compacted: 0)) }
    }

    public func makeStreamSet() -> any StreamSet<KeyValueDatabase> { Streams() }

    /// The streams of ``KeyValueMachine``. A node passes it copies, so a part sees the state of the last `advance`.
    private struct Streams: StreamSet {
        private var streams = KeyValueStreams()

        mutating func advance(to copy: KeyValueDatabase) -> [StreamID] {
            (try? copy.withReader { streams.advance(to: $0) }) ?? []
        }

        mutating func nextPart(
            of id: StreamID, at cursor: KeyValueQuery, in copy: KeyValueDatabase, isIdle: Bool
        ) throws -> StreamPart<KeyValueQuery, KeyValueAnswer> {
            try copy.withReader { try streams.nextPart(of: id, at: cursor, in: $0, isIdle: isIdle) }
        }

        mutating func close(_ id: StreamID) { streams.close(id) }
    }
}

// Clients and other members cannot tell a database from the state machine in memory.
extension KeyValueDatabase {
    public static var name: String { Reader.name }
    public static var version: Int { Reader.version }

    public static func traits(of command: Command) -> CommandTraits { Reader.traits(of: command) }

    public static func _traits(ofEncoded command: UnsafeRawBufferPointer) throws -> CommandTraits {
        try Reader._traits(ofEncoded: command)
    }

    public static func encodeCommand(_ command: Command, into bytes: inout [UInt8]) throws {
        try Reader.encodeCommand(command, into: &bytes)
    }

    public static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> Command {
        try Reader.decodeCommand(bytes)
    }

    public static func encodeOutput(_ output: Output, into bytes: inout [UInt8]) {
        Reader.encodeOutput(output, into: &bytes)
    }

    public static func decodeOutput(_ bytes: UnsafeRawBufferPointer) throws -> Output { try Reader.decodeOutput(bytes) }

    public static func encodeQuery(_ query: Query, into bytes: inout [UInt8]) throws {
        try Reader.encodeQuery(query, into: &bytes)
    }

    public static func decodeQuery(_ bytes: UnsafeRawBufferPointer) throws -> Query { try Reader.decodeQuery(bytes) }

    public static func encodeAnswer(_ answer: Answer, into bytes: inout [UInt8]) {
        Reader.encodeAnswer(answer, into: &bytes)
    }

    public static func decodeAnswer(_ bytes: UnsafeRawBufferPointer) throws -> Answer { try Reader.decodeAnswer(bytes) }
}
