import RaftMembership
import Synchronization

extension ClusterRecovery {
    /// The source of the first state of a new cluster.
    enum FirstState {
        case view(StateView)
        /// The node's own snapshot.
        case snapshot(Snapshot)
    }

    /// Returns the latest state that can be had without a change on disk, and the last entry whose effects it holds.
    ///
    /// A state machine in memory gets all entries, from the same applier as in a running node. A durable one gets none.
    /// Its snapshot might lack what `makeDurable` has not stored, and nothing may be stored: some entries may not be
    /// committed, and the old cluster may start again.
    func latestState(of machine: some StateMachine) throws -> (state: FirstState, applied: LogIndex) {
        guard found.snapshot != nil || found.terms.base == .zero else {
            throw StorageError(.misuse, "the log begins after \(found.terms.base), and there is no snapshot")
        }
        if let mismatch = configuration?.membership.versions.mismatch(
            with: MachineRelease(of: machine).versions, of: "this node")
        {
            throw StorageError(.foreign, mismatch)
        }
        let outcome = Outcome()
        let applier = MachineApplier(
            machine: machine, applied: .zero, serialQueue: NoQueue(), isInline: true, storage: storage, group: .first,
            report: { outcome.take($0) })
        applier.recoverDurableState()
        try outcome.check()
        if applier.state.isDurable == true {
            let cluster = found.hardState?.cluster
            let isOwn = applier.state.cluster == cluster
            if let snapshot = found.snapshot, !isOwn || applier.state.applied < snapshot.last.index {
                return (.snapshot(snapshot), snapshot.last.index)
            }
            _ = applier.confirmState(in: cluster)
        } else {
            // A log that begins with its first entry needs no snapshot, which may be damaged.
            if let snapshot = found.snapshot, found.terms.base != .zero {
                try restore(snapshot, through: applier, outcome)
            }
            applier.submit(.apply(through: found.terms.last.index, entries: [], waiters: WaiterQueue()))
            applier.run()
        }
        try outcome.check()
        applier.submit(.view { outcome.take($0) })
        applier.run()
        guard let view = try outcome.view() else {
            throw StorageError(
                .misuse, "this state machine does not support snapshots, and a new cluster begins with one")
        }
        // The first entry is a configuration, which does not change the state.
        return (.view(view), max(view.applied, 1))
    }

    /// Opens and verifies the body of the node's snapshot, for a state that cannot be computed without it.
    func body(of snapshot: Snapshot) throws -> any SnapshotReader {
        do {
            guard let reader = try storage.snapshots?.open(snapshot.id, of: .first) else { throw snapshot.damaged }
            try snapshot.verify(reader)
            return reader
        } catch let error as StorageError {
            throw StorageError(
                error.code,
                "\(error); the log begins after entry \(found.terms.base), so the state cannot be rebuilt: put the "
                    + "snapshot file back, recover another survivor, or restore a backup")
        }
    }

    private func restore(_ snapshot: Snapshot, through applier: any Applier, _ outcome: Outcome) throws {
        applier.submit(.restore(snapshot) { outcome.take($0) })
        applier.run()
        try outcome.check()
        guard let restoration = outcome.restoration else { return }
        try SnapshotBody.readState(snapshot, from: try body(of: snapshot), isCancelled: { false }) {
            try restoration.restore($0, from: $1)
        }
        applier.submit(.restored(restoration) { $0.release() })
        applier.run()
    }
}

/// Collects the results of an applier that is run without a driver.
private final class Outcome: Sendable {
    private struct State {
        var failure: StorageError?
        var view: Result<StateView?, any Error> = .success(nil)
        var restoration: Restoration?
    }

    private let state = Mutex(State())

    func take(_ report: Mail) {
        switch report {
        case .entryMissing(let index):
            state.withLock { $0.failure = StorageError(.damaged, "log entry \(index) is missing") }
        case .input(.machineHalted(let halt)):
            let message = "the state machine cannot apply entry \(halt.index): \(halt.reason)"
            state.withLock { $0.failure = StorageError(.io, message) }
        case .failure(let failure): state.withLock { $0.failure = StorageError(.io, failure.reason) }
        default: break
        }
    }

    func take(_ view: Result<StateView?, any Error>) { state.withLock { $0.view = view } }

    func take(_ restoration: Restoration) { state.withLock { $0.restoration = restoration } }

    func check() throws {
        if let failure = state.withLock({ $0.failure }) { throw failure }
    }

    func view() throws -> StateView? { try state.withLock { $0.view }.get() }

    var restoration: Restoration? { state.withLock { $0.restoration } }
}

/// A queue that runs nothing, for an applier whose caller runs it.
private struct NoQueue: SerialQueue {
    func schedule(_ job: any Job) {}
}
