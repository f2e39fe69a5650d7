/// Saves the intact part of a damaged state on disk, when no other member can give a copy (rule C18).
///
/// If a ``StoredStateMachine`` also has this protocol, `raftd recover` and `RaftRecovery` can make a new cluster of
/// its damaged state. They show the losses, and go on only if the operator accepts them.
public protocol StateSalvager {
    /// Returns the last commit without its damaged parts, and one line for each part that is left out.
    ///
    /// Called after ``StoredStateMachine/close()``, on a thread that may block. It must not change the files.
    /// - Throws: `StorageError` if no usable state is left.
    func salvagedState() throws -> (view: any SnapshotView, losses: [String])
}
