import RaftMembership
import Synchronization

/// The state machine from which the first snapshot of a new cluster is made (rule Q1). It has the same applier as in a
/// running node, but no driver: each call returns when its work is done.
struct WorkingCopy {
    private let applier: any AnyApplier
    private let outcome = Outcome()
    private let beginNewCluster: (Duration) throws -> Void

    init(_ machine: some StateMachine, store: StateStore?, _ storage: any LogStorage) {
        let applier = Applier(
            machine, stored: store.map { StoredState($0, readers: ReaderPool(limit: 0) { NoQueue() }) },
            in: ApplierContext(queue: NoQueue(), storage: storage, report: { [outcome] in outcome.record($0) }))
        self.applier = applier
        // Only this copy counts from now on, so any library may make it. The first leader records its own (rule C17).
        applier.state.ownLibrary = nil
        beginNewCluster = { wallClock in
            if applier.state.sessions.library != nil { applier.state.sessions.library = nil }
            applier.machine.beginNewCluster(at: wallClock)
            try store?.commit(&applier.state.replicated)
        }
    }

    func restore(_ snapshot: Snapshot, from body: any SnapshotReader) throws {
        try run(.restore(snapshot) { [outcome] in outcome.record($0) })
        guard let restoration = outcome.restoration else { return }
        try SnapshotBody.readState(snapshot, from: body, isCancelled: { false }) {
            try restoration.restore($0, from: $1)
        }
        try run(.restored(restoration) { $0.release() })
    }

    func apply(through index: LogIndex) throws {
        try run(.apply(through: index, entries: [], waiters: WaiterQueue()))
    }

    /// Tells the state machine of the new cluster, and returns its state.
    func view(beginningAt beginning: ClusterRecovery.Beginning) throws -> StateView {
        try beginNewCluster(beginning.wallClock)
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
        case .entryMissing(let index): failure = StorageError(.damaged, "log entry \(index) is missing")
        case .input(.machineHalted(let halt)):
            failure = StorageError(.io, "the state machine cannot apply entry \(halt.index): \(halt.reason)")
        case .applyLater(_, let reason): failure = StorageError(.full, "the state cannot be written: \(reason)")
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

/// A queue that runs nothing, for an applier whose caller runs it.
private struct NoQueue: SerialQueue {
    func schedule(_ job: any Job) {}
}
