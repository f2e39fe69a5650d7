/// Makes the first state of a new cluster from a file of another program, such as an ordinary SQLite database.
///
/// If a ``StoredStateMachine`` also has this protocol, `raftd restore` and `RaftRecovery.restore(from:)` take such
/// files beside backups. They call it while the state machine is not open, on a thread that may block.
public protocol StateImporter {
    /// Returns whether a file is of the kind that ``importedState(from:)`` takes. It should read only the first bytes.
    func canImport(_ path: String) -> Bool

    /// Checks a file, and returns its content as a state. The cluster begins with the state machine's highest version.
    /// - Throws: `StorageError` that names everything in the file that cannot be used.
    func importedState(from path: String) throws -> any SnapshotView
}
