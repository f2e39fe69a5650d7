package import RaftMembership
import Synchronization

/// The part of the replicated state that belongs to the framework, at one entry of the log.
package struct FrameworkState: Sendable {
    /// The last entry whose effects the state has.
    package var last = LogID.zero
    /// The cluster whose log was applied; nil before the first configuration.
    package var cluster: ClusterID?
    /// The version of the state machine that the cluster uses (rule C10).
    package var version = 1
    package var sessions = SessionTable()

    package init() {}

    init(at snapshot: Snapshot, _ sessions: SessionTable) {
        last = snapshot.last
        cluster = snapshot.cluster
        self.sessions = sessions
        version = snapshot.configuration.membership.machineVersion
    }
}

/// An open ``StoredStateMachine``, with the framework's records of its last commit (rule C5).
///
/// The record with key 0 has the format (4 bytes, 1 or 2), term and index of the last entry (8, 8), the cluster (16),
/// the version in use (4), and the head of the `SessionTable`. All other records belong to that table.
///
/// `@unchecked Sendable`: one queue at a time uses it. Only `close` may come during `install`, and a lock orders them.
package final class StateStore: @unchecked Sendable {
    private let machine: any StoredStateMachine
    /// The state machine again, if it conforms to these optional protocols.
    private let spaceAware: (any SpaceAwareStateMachine)?
    private let upgradeAware: (any UpgradeAwareStateMachine)?
    /// The records of the last commit. A rollback decodes them, so that a batch need not copy all sessions.
    private var records: [Int64: [UInt8]] = [:]
    /// The idempotency keys that were opened or installed; nil after `takeState`. They are not in `records`, because
    /// they are too many to keep twice, or for a rollback to decode.
    private var loadedKeys: IdempotencyKeys?
    private let isClosed = Mutex(false)
    /// The last entry that a new reader sees; the largest number during a change.
    private let visibleIndex = Atomic<UInt64>(0)
    /// Whether the log was not known to contain the state's last entry at the start (rule C15).
    var isUnconfirmed = false
    /// Whether the state machine makes copies, which all reads and streams then use (rule C13).
    package let makesCopies: Bool

    /// Opens the state machine, and syncs what an earlier process has committed (rule C14).
    package init(opening machine: any StoredStateMachine) throws {
        self.machine = machine
        spaceAware = machine as? any SpaceAwareStateMachine
        upgradeAware = machine as? any UpgradeAwareStateMachine
        let found = try machine.open()
        makesCopies = machine.copy() != nil
        do {
            replaceRecords(with: found, of: try Self.decode(found.filter { !$0.value.isEmpty }))
            visibleIndex.store(committed.last.index.rawValue, ordering: .sequentiallyConsistent)
            try syncIfSpaceAllows()
        } catch {
            machine.close()
            throw error
        }
    }

    /// The state of the last commit, without its idempotency keys.
    package var committed: FrameworkState {
        guard var state = try? Self.decode(records.map(StateRecord.init)) else {
            preconditionFailure("the records were checked or written here")
        }
        state.sessions.recordChanges()
        return state
    }

    /// Returns the whole state, once after it was opened or installed. The caller then owns the idempotency keys.
    func takeState() -> FrameworkState {
        guard let keys = loadedKeys.take() else { preconditionFailure("the state was taken already") }
        var state = committed
        state.sessions.keys = keys
        state.sessions.keys.markCommitted()
        return state
    }

    /// Commits the transaction with the records that have changed.
    package func commit(_ state: inout FrameworkState) throws {
        var changes = [Self.head(of: state)] + state.sessions.drainChangedRecords()
        if state.sessions.keys.hasChanges {
            changes += state.sessions.keys.changedRecords
        }
        try changeVisibleState(to: state.last.index) { try machine.commit(changes) }
        remember(changes)
        state.sessions.keys.markCommitted()
    }

    /// Rolls back the transaction, and returns `committed`.
    package func rollback() -> FrameworkState {
        machine.rollback()
        return committed
    }

    /// Returns a copy of the last commit, as a value of the type of `original`; nil if the state machine makes none.
    /// - Parameter original: The stored state machine, or its wrapper.
    package func copy<Machine: StateMachine>(of original: Machine) -> Machine? {
        guard makesCopies else { return nil }
        guard let copy = machine.copy() else { preconditionFailure("`copy()` must return nil always or never") }
        guard let wrapper = original as? any StateMachineWrapper else { return copy as? Machine }
        return wrapper.wrapping(copy) as? Machine
    }

    func sync() throws -> @Sendable () throws -> Void { try machine.sync() }
    func measureDisk() -> DiskSpace? { spaceAware?.measureDisk() }
    func releaseSpace() { spaceAware?.releaseSpace() }
    func isLowOnMemory(wasLow: Bool) -> Bool { spaceAware?.isLowOnMemory(wasLow: wasLow) ?? false }
    var commandToFreeSpace: [UInt8]? { spaceAware?.encodedCommandToFreeSpace }
    var keepsTimeWhileLowOnSpace: Bool { spaceAware?.keepsTimeWhileLowOnSpace ?? false }

    /// Returns the highest version that the node can offer to its cluster (rule C10).
    package func usableVersion() -> Int {
        let known = type(of: machine).version
        return max(1, min(upgradeAware?.usableVersion() ?? known, known))
    }

    /// The problems of the state machine. Any thread may read them.
    package var problems: [RaftProblem] {
        let health = machine.health
        guard let corruption = health.corruption else { return health.problems }
        let problem = RaftProblem("the state is corrupt: \(corruption)", advice: StorageError.adviceOnCorruptState)
        return [problem] + health.problems
    }

    /// The corruption that the state machine has found (rule C18). Any thread may read it.
    var corruption: String? { machine.health.corruption }

    /// Replaces the state with that of a snapshot.
    func install(_ source: SnapshotSource, as state: FrameworkState) throws {
        try isClosed.withLock { isClosed in
            guard !isClosed else { throw StorageError(.io, "the node is shutting down") }
            let all = [Self.head(of: state)] + state.sessions.allRecords
            try changeVisibleState(to: state.last.index) { try machine.install(source, records: all) }
            replaceRecords(with: all, of: state)
        }
    }

    /// Syncs after `open` and `install`. Nothing relies on it yet: another sync comes before the log is shortened.
    func syncIfSpaceAllows() throws {
        do { try machine.sync()() } catch let error where error.isTemporary {}
    }

    /// Treats the state as empty, because it belongs to another history, and a snapshot replaces it next.
    func disregard() {
        replaceRecords(with: [], of: FrameworkState())
        isUnconfirmed = true
    }

    package func close() {
        isClosed.withLock { isClosed in
            if !isClosed { machine.close() }
            isClosed = true
        }
    }

    // MARK: The position of a reader

    private func changeVisibleState(to index: LogIndex, _ change: () throws -> Void) rethrows {
        var visible = visibleIndex.exchange(.max, ordering: .sequentiallyConsistent)
        defer { visibleIndex.store(visible, ordering: .sequentiallyConsistent) }
        try change()
        visible = index.rawValue
    }

    /// Reads the state, and finds out which entries it has. Any thread may call this, and no commit waits for it.
    /// - Parameter body: Opens a reader, calls `check`, and then reads.
    /// - Returns: Nil if a commit was under way while the reader was opened.
    package func read<Value>(
        _ body: (_ check: () throws -> Void) throws -> Value
    ) throws -> (value: Value, index: LogIndex)? {
        let index = visibleIndex.load(ordering: .sequentiallyConsistent)
        guard index != .max else { return nil }
        var hasChanged = false
        do {
            let value = try body {
                hasChanged = visibleIndex.load(ordering: .sequentiallyConsistent) != index
                if hasChanged { throw CancellationError() }
            }
            return (value, LogIndex(index))
        } catch  where hasChanged {
            return nil
        }
    }

    // MARK: Records

    private func remember(_ changes: [StateRecord]) {
        for change in changes where !change.hasIdempotencyKey {
            records[change.key] = change.value.isEmpty ? nil : change.value
        }
    }

    private func replaceRecords(with all: [StateRecord], of state: FrameworkState) {
        records = [:]
        remember(all)
        loadedKeys = state.sessions.keys
    }

    private static func head(of state: FrameworkState) -> StateRecord {
        var writer = ByteWriter(capacity: 80)
        writer.write(state.sessions.format)
        writer.write(state.last.term.rawValue)
        writer.write(state.last.index.rawValue)
        writer.write(state.cluster?.high ?? 0)
        writer.write(state.cluster?.low ?? 0)
        writer.write(UInt32(clamping: state.version))
        state.sessions.encodeHead(to: &writer)
        return StateRecord(key: 0, value: writer.bytes)
    }

    private static func decode(_ records: [StateRecord]) throws -> FrameworkState {
        var state = FrameworkState()
        guard !records.isEmpty else { return state }
        let others = records.filter { $0.key != 0 }
        do {
            try (records.first { $0.key == 0 }?.value ?? []).withUnsafeBytes { raw in
                var reader = ByteReader(raw)
                let format = try SessionTable.readFormat(of: "the state machine's database", from: &reader)
                state.last = LogID(term: Term(try reader.readBounded()), index: LogIndex(try reader.readBounded()))
                let cluster = ClusterID(high: try reader.read(), low: try reader.read())
                state.cluster = cluster == ClusterID(high: 0, low: 0) ? nil : cluster
                state.version = Int(try reader.read(UInt32.self))
                state.sessions = try SessionTable(head: &reader, records: others, format: format)
                try reader.finish()
            }
        } catch let error as WireError {
            throw StorageError(.corrupt, "a `StateRecord` in the state machine's database \(error)")
        }
        return state
    }
}

extension StateMachine {
    /// Opens a reader, calls the `check` of `StateStore.read`, and passes the reader to `body`.
    package func withReader<Value>(after check: () throws -> Void, _ body: (Reader) throws -> Value) throws -> Value {
        try withReader { reader in
            try check()
            return try body(reader)
        }
    }
}
