/// A converter from a file of another program, such as an ordinary SQLite database, to the first state of a cluster.
///
/// `raftd restore` and `RaftRecovery` accept such files as well as backups. They ask a ``StoredStateMachine`` that
/// conforms to this protocol first, and then the importers in `RaftRecovery.importers`. An importer is called while the
/// state machine is not open, on a thread that may block.
public protocol StateImporter: Sendable {
    /// Returns whether a file has the format that this importer reads, even if the file is corrupt.
    ///
    /// It should read only the file's header.
    func canImport(_ path: String) -> Bool

    /// Verifies a file, and returns its content as a state.
    ///
    /// The cluster begins with exactly this state, at the state machine's highest version.
    /// ``StateMachine/beginNewCluster(timeSince1970:)`` is not called on it, so an importer that needs it calls it
    /// itself.
    /// - Parameter wallClock: The time since 1970 at which the new cluster begins.
    /// - Throws: `StorageError` that names everything in the file that cannot be used.
    func importedState(from path: String, at wallClock: Duration) throws -> ImportedState
}

/// The state that a ``StateImporter`` has read from a file.
public struct ImportedState: Sendable {
    /// The state, in the snapshot format of the cluster's state machine.
    public var view: any SnapshotView
    /// The lines that the operator is shown, such as a summary of the file and warnings.
    public var notes: [String]
    /// The reasons why the state may be corrupt or lack writes, such as a missing checksum.
    ///
    /// A restore rejects a state that has any, unless the operator accepts the risk `corruption`.
    public var doubts: [String]

    /// Creates the result of an import.
    public init(_ view: any SnapshotView, notes: [String] = [], doubts: [String] = []) {
        self.view = view
        self.notes = notes
        self.doubts = doubts
    }
}
