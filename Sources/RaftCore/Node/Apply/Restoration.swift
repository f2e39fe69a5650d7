/// A copy of the state machine that is restored from a snapshot while the original is still in use.
class Restoration: @unchecked Sendable {
    // Unchecked, because only one queue at a time uses it: the applier's before and after, the builder's in between.
    let snapshot: Snapshot
    private(set) var sessions = SessionTable()
    /// The error of an on-disk state that may be able to install the snapshot later.
    fileprivate(set) var temporaryError: (any Error)?
    private let crashes: CrashCounter
    init(_ snapshot: Snapshot, _ crashes: CrashCounter) {
        self.snapshot = snapshot
        self.crashes = crashes
    }
    /// Restores the client sessions from `record`, and the state machine from `source`.
    func restore(_ record: [UInt8], from source: SnapshotSource) throws {
        sessions = try SessionTable(record: record)
        crashes.begin(.restoring(snapshot.last.index))
        defer { crashes.end() }
        try restore(from: source)
        // A quiet cluster restores the same snapshot at each start, so crashes for other reasons would add up.
        crashes.forgetCrashes(during: .restoring(snapshot.last.index))
    }
    fileprivate func restore(from source: SnapshotSource) throws {
        preconditionFailure("implemented by StateMachineRestoration")
    }
    func release() {}
}

/// A restoration of a state machine of a known type.
final class StateMachineRestoration<Machine: StateMachine>: Restoration, @unchecked Sendable {
    // Unchecked for the same reason as its superclass.
    private var machine: Machine?

    init(_ snapshot: Snapshot, _ machine: Machine, crashes: CrashCounter) {
        self.machine = machine
        super.init(snapshot, crashes)
    }

    fileprivate override func restore(from source: SnapshotSource) throws { try machine?.restore(from: source) }

    /// Swaps the restored state machine with the one in use.
    func exchange(with working: inout Machine) {
        guard let restored = machine else { return }
        machine = working
        working = restored
    }

    override func release() { machine = nil }
}

/// A restoration of an on-disk state, which is replaced in place.
final class StoreRestoration: Restoration, @unchecked Sendable {
    // Unchecked for the same reason as its superclass.
    private let store: StateStore

    init(_ snapshot: Snapshot, _ store: StateStore, crashes: CrashCounter) {
        self.store = store
        super.init(snapshot, crashes)
    }

    fileprivate override func restore(from source: SnapshotSource) throws {
        do {
            try store.install(source, as: FrameworkState(at: snapshot, sessions))
        } catch {
            if error.isTemporary { temporaryError = error }
            throw error
        }
    }
}
