import RaftCore
import RaftMembership
import RaftTesting

/// Runs a workload's state machine as a `StoredStateMachine`, on the simulated database of one process.
///
/// A transaction is a copy of the state machine. Unchecked, because a simulation is confined to one thread.
final class SimulatedStore<Machine: StateMachine>: StoredStateMachine, @unchecked Sendable {
    private let process: SimulatedProcess
    private let initial: Machine
    /// The state of the open transaction; nil between two transactions.
    private var transaction: WatchedState<Machine>? {
        didSet {
            process.isInTransaction = transaction != nil
            if transaction == nil { hasCommands = false }
        }
    }
    private var hasCommands = false
    /// The state of the last commit. It is kept here too, because a killed process may run on for a moment.
    private(set) var committed: WatchedState<Machine>

    init(_ machine: Machine, in process: SimulatedProcess) {
        self.process = process
        initial = machine
        let commit = process.node.disk.database.committed
        committed = WatchedState(machine: commit.machine as? Machine ?? machine, position: commit.position)
    }

    private var disk: SimulatedDisk { process.node.disk }
    private var world: World { process.cluster.world }

    /// The state with the changes of the open transaction. A change begins one.
    var working: WatchedState<Machine> {
        get { transaction ?? committed }
        set { transaction = newValue }
    }

    /// Returns the state of the last commit to a reader.
    func read() -> WatchedState<Machine> {
        if !process.isDead { process.cluster.properties.willServe(committed.position, on: process.node) }
        return committed
    }

    func open() -> [StateRecord] {
        var records = disk.database.committed.records
        // The cluster follows the format, the term and the index.
        if disk.database.isForeign { records[0]?[20] ^= 0x80 }
        return records.sorted { $0.key > $1.key }.map { StateRecord(key: $0.key, value: $0.value) }
    }

    func apply(_ command: Machine.Command) throws -> Machine.Output {
        // An error comes when the command has changed the transaction.
        let result = Result { try working.machine.apply(command) }
        try perform(.apply) { hasCommands = true }
        return try result.get()
    }

    func commit(_ changes: [StateRecord]) throws {
        try perform(.commit) { store(working, changes, over: disk.database.committed.records) }
        transaction = nil
    }

    func rollback() {
        transaction = nil
        process.watch?.rolledBack(to: committed.position)
    }

    func sync() throws -> @Sendable () throws -> Void {
        requireNoTransaction("is synced")
        let sync: @Sendable () throws -> Void = { [self] in try perform(.sync) { disk.database.sync() } }
        if process.storeMakesCopies { return sync }
        try sync()
        return {}
    }

    func copy() -> SimulatedStore? {
        guard process.storeMakesCopies else { return nil }
        requireNoTransaction("is copied for a read")
        let copy = SimulatedStore(initial, in: process)
        copy.committed = committed
        return copy
    }

    func snapshot() throws -> (any SnapshotView)? {
        requireNoTransaction("is copied")
        if !process.isDead { process.cluster.properties.willCopy(on: process) }
        return try committed.snapshot()
    }

    func install(_ source: SnapshotSource, records: [StateRecord]) throws {
        requireNoTransaction("is replaced")
        var state = WatchedState(machine: initial)
        try state.restore(from: source)
        try perform(.install) {
            store(state, records, over: [:])
            disk.database.isForeign = false
            process.watch?.restored(to: state.position)
            process.node.applied = state.position
        }
    }

    func makeTemporary() throws -> SimulatedStore { throw StorageError(.misuse, "a recovery is not simulated") }

    func close() {}

    static func encodeCommand(_ command: Machine.Command, into bytes: inout [UInt8]) throws {
        try Machine.encodeCommand(command, into: &bytes)
    }

    static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> Machine.Command {
        try Machine.decodeCommand(bytes)
    }

    private func store(_ state: WatchedState<Machine>, _ changes: [StateRecord], over former: [Int64: [UInt8]]) {
        var records = former
        for change in changes { records[change.key] = change.value.isEmpty ? nil : change.value }
        disk.database.append(
            SimulatedDatabase.Commit(position: state.position, machine: state.machine, records: records))
        committed = state
    }

    private func requireNoTransaction(_ what: String) {
        guard transaction != nil, !process.isDead else { return }
        world.fail("C13", "the state of node \(process.node.id) \(what) within a transaction")
    }

    // MARK: Faults

    /// Carries out a call unless it fails. The process may be killed before it, and after it.
    private func perform(_ call: DatabaseFaults.Call, _ work: () -> Void) throws {
        guard survives(call) else { throw StorageError(.io, "the process is dead") }
        if let error = obstacle(to: call) {
            world.coverage.add(error is TransactionLost ? .transactionLost : call.coveragePoint)
            world.trace.record(world.now, .event(process.node.id, "the database cannot \(call): \(error)"))
            process.watch?.postponed()
            throw error
        }
        if disk.databaseFaults.failing == call {
            disk.databaseFaults.failing = nil
            // The call may or may not have taken effect (rule D2).
            if disk.databaseRandom.chance(500) { work() }
            throw StorageError(.io, "Input/output error")
        }
        work()
        _ = survives(call)
    }

    private func survives(_ call: DatabaseFaults.Call) -> Bool {
        if !process.isDead, disk.databaseFaults.fatal == call, disk.databaseRandom.chance(500) {
            disk.databaseFaults.fatal = nil
            world.coverage.add(.crashInDatabase)
            process.cluster.crash(process.node, restartAfter: disk.databaseRandom.next(in: 0...1_000_000_000))
        }
        // The end of a process between two commands is no other than that before the commit.
        return call == .apply ? !process.isDead : process.passesBoundary()
    }

    private func obstacle(to call: DatabaseFaults.Call) -> (any Error)? {
        let faults = disk.databaseFaults
        let lacksRoom = disk.isFull || faults.isFilledByCopy && disk.image.snapshot?.size ?? 0 > 0
        if call == .commit && lacksRoom || call == .install && disk.isFull {
            return StorageError(.full, "no space left on device")
        }
        if call == .apply, hasCommands, disk.databaseRandom.chance(50) { return TransactionLost() }
        guard faults.blocked.contains(call), disk.databaseRandom.chance(faults.probability) else { return nil }
        return disk.databaseRandom.chance(500)
            ? StorageError(.full, "no space left on device") : StorageError(.locked, "the database is locked")
    }
}

extension SimulatedProcess {
    /// Whether a state on disk makes copies and syncs beside its commands, as the key-value store does. On every second
    /// node it has readers and syncs at once instead, as SQLite does.
    var storeMakesCopies: Bool { (cluster.seed &+ node.id.rawValue).isMultiple(of: 2) }
}

extension DatabaseFaults.Call {
    fileprivate var coveragePoint: CoveragePoint {
        switch self {
        case .apply: .applyPostponed
        case .commit: .commitPostponed
        case .sync: .syncPostponed
        case .install: .installPostponed
        }
    }
}
