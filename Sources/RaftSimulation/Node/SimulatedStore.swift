import RaftCore
import RaftMembership
import RaftTesting

/// Runs a workload's state machine as a `StoredStateMachine`, on the simulated database of one process.
///
/// A transaction is a copy of the state machine. Unchecked, because a simulation is confined to one thread.
final class SimulatedStore<Machine: StateMachine>: StoredStateMachine, @unchecked Sendable {
    let process: SimulatedProcess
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
    /// The first entry that must not be committed, because the start or its command has found corruption (rule C18).
    private var corruptFrom: LogIndex?

    init(_ machine: Machine, in process: SimulatedProcess) {
        self.process = process
        initial = machine
        let commit = process.node.disk.database.committed
        committed = WatchedState(machine: commit.machine as? Machine ?? machine, position: commit.position)
        committed.isFlawed = commit.isFlawed
        if simulatesSpace { committed.historyBytes = commit.historyBytes }
    }

    private var disk: SimulatedDisk { process.node.disk }
    private var world: World { process.cluster.world }
    private var simulatesSpace: Bool { process.cluster.options.has(.space) }
    private var corruption: SimulatedDatabase.Corruption? { process.isDead ? nil : disk.database.committed.corruption }

    var health: StateHealth {
        StateHealth(corruption: process.hasFoundCorruption ? "a checksum is wrong" : nil)
    }

    /// The state with the changes of the open transaction. A change begins one.
    var working: WatchedState<Machine> {
        get { transaction ?? committed }
        set { transaction = newValue }
    }

    /// Returns the state of the last commit to a reader.
    func read() -> WatchedState<Machine> {
        if !process.isDead { process.cluster.properties.willServe(committed.position, on: process.node) }
        if corruption == .header { world.fail("C18", "node \(process.node.id) reads a state that it knows is corrupt") }
        // This read gets intact rows, but it stands for another one beside it.
        if corruption != nil { findCorruption(.corruptionInRead) }
        return committed
    }

    func open() -> [StateRecord] {
        if corruption == .header {
            findCorruption(.corruptionAtStart)
            corruptFrom = committed.position.next
        }
        var records = disk.database.committed.records
        // The cluster follows the format, the term and the index.
        if disk.database.isForeign { records[0]?[20] ^= 0x80 }
        return records.sorted { $0.key > $1.key }.map { StateRecord(key: $0.key, value: $0.value) }
    }

    func apply(_ command: Machine.Command, at entry: EntryPosition) throws -> Machine.Output {
        if simulatesSpace, let write = Self.heavyWrite(command) {
            if write.exceedsBudget {
                working.machine.advance(to: entry)
                throw CommandRefused.heavy
            }
            process.cluster.properties.checkOutcome(of: write, at: working.position)
        }
        // An error comes when the command has changed the transaction.
        let result = Result { try working.machine.apply(command, at: entry) }
        if let history = working.historyBytes {
            let bytes = try Machine.encoded(command)
            working.historyBytes = SimulatedSpace.history(history, after: bytes)
            if bytes == SimulatedSpace.compaction { world.coverage.add(.leaderFreedSpace) }
        }
        try perform(.apply) { hasCommands = true }
        if let corruption, corruption != .coldRows {
            corruptFrom = corruptFrom ?? working.position
            throw findCorruption(.corruptionInCommand)
        }
        return try result.get()
    }

    func commit(_ changes: [StateRecord]) throws {
        if let corruptFrom, working.position >= corruptFrom, !process.isDead {
            world.fail(
                "C18", "node \(process.node.id) commits entry \(corruptFrom) to a state that it knows is corrupt")
        }
        try perform(.commit) { store(working, changes, over: disk.database.committed) }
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
        if !process.isDead { world.coverage.add(.stateCopied) }
        if corruption != nil { throw findCorruption(.corruptionInRead) }
        return try committed.snapshot()
    }

    func install(_ source: SnapshotSource, records: [StateRecord]) throws {
        requireNoTransaction("is replaced")
        var state = WatchedState(machine: initial, historyBytes: simulatesSpace ? 0 : nil)
        try state.restore(from: source)
        try perform(.install) {
            checkInstall(at: state.position)
            store(state, records, over: SimulatedDatabase.Commit())
            corruptFrom = nil
            process.hasFoundCorruption = false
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

    private func store(_ state: WatchedState<Machine>, _ changes: [StateRecord], over former: SimulatedDatabase.Commit)
    {
        var commit = former
        commit.position = state.position
        commit.machine = state.machine
        commit.isFlawed = state.isFlawed
        for change in changes { commit.records[change.key] = change.value.isEmpty ? nil : change.value }
        if let history = state.historyBytes {
            commit.historyBytes = history
            disk.space.writeAheadLog = min(disk.space.writeAheadLog + 500, SimulatedSpace.reserve / 4)
            // The operator takes the added space back once it is not needed.
            // Taking the added space away again is a fault, so it ends with the others.
            if history < committed.historyBytes ?? 0, history < SimulatedSpace.reserve, !process.cluster.areFaultsOver {
                disk.space.addedBytes = 0
            }
        }
        disk.database.append(commit)
        committed = state
    }

    /// Records that a call has found the corruption, and returns its error.
    @discardableResult
    private func findCorruption(_ point: CoveragePoint) -> StorageError {
        if !process.hasFoundCorruption { world.coverage.add(point) }
        process.hasFoundCorruption = true
        return StorageError(.corrupt, "a checksum is wrong")
    }

    /// Checks that a snapshot does not take the state back (rules C17, C18).
    private func checkInstall(at position: LogIndex) {
        guard process.cluster.options.watchesState, !disk.database.isForeign else { return }
        if position < committed.position {
            world.fail(
                "C18", "the state of node \(process.node.id) goes back from \(committed.position) to \(position)")
        }
        if corruption != nil { world.coverage.add(.corruptionRepaired) }
        if process.driver?.engine.halt?.cause == .library { world.coverage.add(.skippedOtherLibrary) }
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
            if call == .sync { process.hasPostponedSync = true }
            throw error
        }
        if disk.databaseFaults.failing == call {
            disk.databaseFaults.failing = nil
            process.hasFailedSync = true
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
        let lacksSpace = disk.isFull || faults.isFilledByCopy && disk.image.snapshot?.size ?? 0 > 0
        if call == .commit && lacksSpace || call == .install && disk.isFull {
            return StorageError(.full, "no space left on device")
        }
        if call == .commit, isOutOfSpace {
            process.cluster.enlargeDisk(of: process.node)
            return StorageError(.full, "no space left on device")
        }
        if call == .apply, hasCommands, disk.databaseRandom.chance(50) { return TransactionLost() }
        guard faults.blocked.contains(call), disk.databaseRandom.chance(faults.probability) else { return nil }
        return disk.databaseRandom.chance(500)
            ? StorageError(.full, "no space left on device") : StorageError(.locked, "the database is locked")
    }
}

extension SimulatedStore: UpgradeAwareStateMachine {
    var library: String? { process.library }

    /// No limit of its own, because each process has its own simulated release.
    static var version: Int { .max }

    func usableVersion() -> Int { process.knownVersion }
}

extension SimulatedStore: SpaceAwareStateMachine {
    func measureDisk() -> DiskSpace? {
        guard let history = committed.historyBytes else { return nil }
        requireNoTransaction("is measured")
        let available = max(0, disk.space.available(beside: history))
        process.space.available = available
        var space = DiskSpace(total: SimulatedSpace.total, available: available)
        if disk.space.countsOtherFilesAsState { space.stateBytes = disk.space.otherFiles }
        return space
    }

    func releaseSpace() {
        guard disk.space.writeAheadLog > 0, !process.isDead else { return }
        disk.space.writeAheadLog = 0
        world.coverage.add(.spaceReleased)
    }

    /// Also completes a measurement, of which this is the last call.
    func isLowOnMemory(wasLow: Bool) -> Bool {
        process.space.finishMeasurement(isLowOnMemory: disk.space.isLowOnMemory)
        return disk.space.isLowOnMemory
    }

    var commandToFreeSpace: Machine.Command? {
        guard committed.historyBytes ?? 0 > 0 else { return nil }
        process.cluster.properties.times.timerCommands.insert(SimulatedSpace.compaction)
        return try? SimulatedSpace.compaction.withUnsafeBytes { try Machine.decodeCommand($0) }
    }

    /// Whether the open transaction grows, and does not fit on the disk.
    private var isOutOfSpace: Bool {
        guard let history = working.historyBytes, history > committed.historyBytes ?? 0 else { return false }
        return disk.space.available(beside: history) < 0
    }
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
