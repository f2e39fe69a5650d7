package import RaftMembership
import Synchronization

/// An offline state machine, used to build the first snapshot of a new cluster (rule Q1) or to replay an archive.
///
/// It has the same applier as a running node, but no driver: all calls are synchronous.
package final class WorkingCopy {
    /// The reason why an entry cannot be applied. All entries before it can.
    package struct Halt: Error {
        package let index: LogIndex
        package let cause: StorageError

        package init(at index: LogIndex, because cause: StorageError) {
            self.index = index
            self.cause = cause
        }
    }

    private let applier: any AnyApplier
    private let outcome = Outcome()
    private let state: () -> ApplierState
    private let beginNewCluster: (Duration) throws -> Void
    /// The last configuration in the restored snapshot and in the batches after it.
    private(set) var membership = Membership()

    /// Runs `body` with the state machine itself, or with a temporary one if its state is on disk.
    package static func use<Value>(
        _ machine: some StateMachine, log: (any LogStorage)? = nil, crashes: CrashCounter? = nil,
        _ body: (WorkingCopy) throws -> Value
    ) throws -> Value {
        guard let temporary = try machine.stored?.makeTemporary() else {
            return try body(WorkingCopy(machine, store: nil, log: log, crashes: crashes))
        }
        let store = try StateStore(opening: temporary)
        defer { store.close() }
        return try body(WorkingCopy(temporary, store: store, log: log, crashes: crashes))
    }

    private init(_ machine: some StateMachine, store: StateStore?, log: (any LogStorage)?, crashes: CrashCounter?) {
        let applier = Applier(
            machine, stored: store.map { StoredState($0, readers: ReaderPool(limit: 0) { NoQueue() }) },
            in: ApplierContext(queue: NoQueue(), storage: log ?? NoLog(), report: { [outcome] in outcome.record($0) }),
            gauges: ApplierGauges(crashes: crashes ?? CrashCounter()))
        state = { applier.state }
        self.applier = applier
        // Only this copy counts from now on, so any library may make it. The first leader records its own (rule C17).
        applier.state.ownLibrary = nil
        beginNewCluster = { wallClock in
            if applier.state.sessions.library != nil { applier.state.sessions.library = nil }
            applier.state.sessions.skippedEntries = 0
            // The first leader brings a key of its own, before any command (rule C23).
            applier.state.sessions.randomKey = nil
            try applier.machine.beginNewCluster(timeSince1970: wallClock)
            try store?.commit(&applier.state.replicated)
        }
    }

    package func restore(_ snapshot: Snapshot, from body: any SnapshotReader) throws {
        membership = snapshot.configuration.membership
        try run(.restore(snapshot) { [outcome] in outcome.record($0) })
        guard let restoration = outcome.restoration else { return }
        try SnapshotBody.readState(snapshot, from: body, onProgress: { _ in }) {
            try restoration.restore($0, from: $1)
        }
        try run(.restored(restoration) { $0.release() })
    }

    /// Sets the entries that the cluster has skipped. The log says so only after them (rule C22).
    package func skip(_ indexes: [LogIndex]) throws {
        var orders = SkipOrders(named: indexes)
        orders.committed.decided = indexes
        try run(.skips(orders))
    }

    func apply(through index: LogIndex) throws {
        try run(.apply(through: index, entries: [], waiters: WaiterQueue()))
    }

    /// Applies entries that are not in a log. They must follow the applied ones.
    /// - Parameter release: This program, if the cluster must have used its library for these entries (rule C17).
    /// - Throws: `Halt`, or `StorageError` if the state cannot be written.
    package func apply(_ batch: EntryBatch, requiring release: StateMachineRelease?) throws {
        var next = batch.firstIndex
        func applyPart(through index: LogIndex) throws {
            guard index >= next else { return }
            if let library = release?.library, let use = state().sessions.library,
                use.used != library || use.excludesBuild(of: library, with: release?.libraryFingerprint)
            {
                let own = use.used == library ? "a build of it with other results" : library
                let reason = "the cluster applied entry \(next) with \(use.used), and this program has \(own)"
                throw Halt(at: next, because: StorageError(.foreign, reason))
            }
            let part = batch.slice(from: next).prefix(through: index)
            do {
                try run(.apply(through: index, entries: [part], waiters: WaiterQueue()))
            } catch let error as StorageError where state().condition == .halted {
                throw Halt(at: state().applied.next, because: error)
            }
            next = index.next
        }
        for position in 0..<(batch.isPlain ? 0 : batch.count) {
            let index = batch.firstIndex + position
            do { try check(position, of: batch) } catch {
                try applyPart(through: index.previous)
                throw Halt(at: index, because: StorageError(.tooNew, "entry \(index) cannot be applied: \(error)"))
            }
            if batch.kind(at: position) == .session, case .library = batch.controlCommand(at: position) {
                try applyPart(through: index)
            }
        }
        if !batch.isEmpty { try applyPart(through: batch.lastIndex) }
    }

    /// Checks an entry as a log does (rule L13), and remembers its configuration.
    private func check(_ position: Int, of batch: EntryBatch) throws {
        let kind = batch.kind(at: position)
        guard kind.isKnown else { throw StorageError.unknownKind(kind) }
        try batch.withUnsafeBytes(ofEntryAt: position) { try EntryBatch.checkMeaning(kind, of: $0) }
        guard kind == .configuration else { return }
        membership = try batch.withPayload(at: position) { try MembershipCodec.decodeStored($0) }.membership
    }

    /// Returns the digest of the current state, as a member computes it (rule C16).
    package func digest() throws -> UInt64 { try view().machine.digest(version: state().version) }

    /// Tells the state machine of the new cluster, and returns its state.
    func view(beginningAt beginning: ClusterRecovery.Beginning) throws -> StateView {
        try beginNewCluster(beginning.wallClock)
        return try view()
    }

    private func view() throws -> StateView {
        try run(.view { [outcome] in outcome.record($0) })
        guard let view = try outcome.removeView() else {
            throw StorageError(
                .misuse, "this state machine does not support snapshots, and a new cluster begins with one")
        }
        return view
    }

    private func run(_ request: ApplyRequest) throws {
        applier.submit(request)
        applier.run()
        try outcome.check()
    }
}

/// Collects the results of an applier that is run without a driver.
private final class Outcome: Sendable {
    private struct State {
        var failure: StorageError?
        var view: Result<StateView?, any Error>?
        var restoration: Restoration?
    }

    private let state = Mutex(State())

    func record(_ report: Mail) {
        let failure: StorageError
        switch report {
        case .entryMissing(let index): failure = StorageError(.corrupt, "log entry \(index) is missing")
        case .input(.machineHalted(let halt)):
            failure = StorageError(.io, "the state machine cannot apply entry \(halt.index): \(halt.reason)")
        case .retryApply(_, let reason): failure = StorageError(.full, "the state cannot be written: \(reason)")
        case .failure(let cause): failure = StorageError(.io, cause.reason)
        default: return
        }
        state.withLock { $0.failure = failure }
    }

    func record(_ view: Result<StateView?, any Error>) { state.withLock { $0.view = view } }

    func record(_ restoration: Restoration) { state.withLock { $0.restoration = restoration } }

    func check() throws {
        if let failure = state.withLock({ $0.failure }) { throw failure }
    }

    func removeView() throws -> StateView? { try state.withLock { $0.view.take() }?.get() }

    var restoration: Restoration? { state.withLock { $0.restoration } }
}

/// A log without entries, for an applier whose caller passes them.
private final class NoLog: LogStorage {
    func recover() -> RecoveredLog { RecoveredLog() }
    func commit(_ batches: [StorageBatch]) {}
    func close() {}

    func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        throw StorageError(.missing, "there is no log")
    }
}

/// A queue that runs nothing, for an applier whose caller runs it.
private struct NoQueue: SerialQueue {
    func schedule(_ job: any Job) {}
}
