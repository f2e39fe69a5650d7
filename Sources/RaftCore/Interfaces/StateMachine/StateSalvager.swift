/// A state machine that can salvage the intact part of a corrupt on-disk state when no other member can supply a
/// snapshot (rule C18).
///
/// If a ``StoredStateMachine`` conforms to this protocol, `raftd recover` and `RaftRecovery` can create a new cluster
/// from its corrupt state. They show the losses, and continue only if the operator accepts them.
public protocol StateSalvager {
    /// Returns the last commit without its corrupt parts, and one line for each part that is left out.
    ///
    /// Called after ``StoredStateMachine/close()``, on a thread that may block. It must not change the files.
    /// - Throws: `StorageError` if no usable state is left.
    func salvagedState() throws -> (view: any SnapshotView, losses: [String])
}
