public import RaftCore
import RaftFiles
public import RaftMembership
import RaftPlatform

/// Turns a stopped node into the only voter of a new cluster, after quorum loss or from a backup (rule Q1).
///
/// ```swift
/// try RaftRecovery(Jobs(), as: 1, storage: .lmdb(at: folder)).recover(confirming: identity)
/// ```
///
/// Then start the node as usual. All other nodes, including survivors, join with empty storage: after a recovery you
/// add them, and a restored node adds those that it is bootstrapped with (rule M12). The new cluster rejects nodes of
/// the old one. The functions block on disk I/O and on the state machine.
///
/// Most programs do not call them, but mount the commands of `RecoverableCommand` in `RaftService`.
public struct RaftRecovery: Sendable {
    /// The addresses at which other members will reach this node. If empty, ``recover(confirming:)`` keeps the old
    /// ones. ``restore(from:onNote:)`` needs at least one.
    public var addresses: [String]
    /// The risks that the operator accepts, so that they do not block the recovery. Accept one only if there is no
    /// better copy of the data.
    public var acceptedRisks: Set<RecoveryRisk> = []
    /// The importers for files of other programs, in the order in which they are tried.
    ///
    /// Each must return a state in the snapshot format of this state machine. An on-disk state machine that is itself a
    /// `StateImporter` is tried first, and need not be listed.
    public var importers: [any StateImporter] = []
    /// Returns the words with which an error tells the operator to accept a risk.
    package var advice: @Sendable (RecoveryRisk) -> String = { "accept the risk .\($0)" }

    package let machine: any StateMachine
    package let id: NodeID
    package let clusterName: String
    package let storage: StorageProvider
    /// The directories that did not exist before a pipe was spooled into the data directory.
    private var missingBeforeSpooling: [String]?

    /// Creates a recovery with the arguments that the node passes to `Raft.start`, and its ``addresses``. It opens
    /// nothing yet.
    public init<Machine: StateMachine>(
        _ machine: Machine, as id: NodeID, cluster name: String = "raft", storage: StorageProvider,
        addresses: [String] = []
    ) {
        self.machine = machine
        self.id = id
        self.storage = storage
        self.addresses = addresses
        clusterName = name
    }

    /// Creates a new cluster from all data of this node, including entries that may not have been committed.
    ///
    /// Use it only if a majority of the voters is lost forever. Stop every node first, and recover only the survivor
    /// with the newest log. Writes that only other nodes had are lost.
    ///
    /// - Parameter cluster: The identity of the old cluster. With nil or any other value, nothing is changed, and the
    ///   error names the identity and the last log entry. A program that is restarted with the same arguments therefore
    ///   does not abandon its new cluster too.
    /// - Returns: The identity of the new cluster.
    /// - Throws: `RaftError` of code `configuration`, or `StorageError`. Nothing was changed then, unless the message
    ///   says so.
    @discardableResult
    public func recover(confirming cluster: String?) throws -> ClusterID {
        let opened = try open()
        defer { opened.close() }
        // Without an identity there is nothing to recover, and the last step says so.
        if let old = opened.found.hardState?.cluster, cluster?.lowercased() != "\(old)" {
            let last = opened.found.terms.last
            throw RaftError(
                .configuration,
                "nothing was changed: the log of node \(id) ends with entry \(last.index) of term \(last.term); if no "
                    + "survivor has a newer one, abandon its cluster by confirming \(old)")
        }
        return try recover(opened).cluster
    }

    /// Creates a new cluster from a backup. The storage must be empty. Restore on one node only.
    ///
    /// The node serves nothing until it is bootstrapped, and all other members have answered that they are empty.
    ///
    /// - Parameters:
    ///   - path: A file from `raftctl backup`; a file `snapshot-…` of a data directory whose log is lost; or a file
    ///     that the state machine or one of the ``importers`` can import. It is verified first.
    ///   - onNote: Receives each note of the importer, such as a warning, after the cluster is created.
    /// - Returns: The identity of the new cluster.
    /// - Throws: `RaftError` of code `configuration`, or `StorageError`. Nothing was changed then, unless the message
    ///   says so.
    @discardableResult
    public func restore(from path: String, onNote: (String) -> Void = { _ in }) throws -> ClusterID {
        let restoration = try restoreFile(at: path)
        for note in restoration.notes { onNote(note) }
        return restoration.snapshot.cluster
    }

    // MARK: The steps, which the commands report on

    /// Reads and verifies the storage. The caller closes it.
    package func open() throws -> ClusterRecovery {
        for address in addresses { try Self.check(address) }
        return try ClusterRecovery(of: storage, node: id, cluster: clusterName)
    }

    /// Throws if the data is not what the node last wrote, unless that risk is accepted.
    package func checkMark(of opened: ClusterRecovery) throws(StorageError) {
        // Lost commits are enough to make the data older than the mark. The operator accepts that loss once.
        guard let amnesia = opened.amnesia, opened.found.lostCommits == nil, !acceptedRisks.contains(.amnesia) else {
            return
        }
        throw StorageError(.amnesiac, "\(amnesia.message); if there is no better copy, \(advice(.amnesia))")
    }

    /// Returns the first snapshot of the new cluster, after making it from the node's data.
    package func recover(_ opened: ClusterRecovery) throws -> Snapshot {
        try checkMark(of: opened)
        let found = opened.found
        let acceptsCorruption = acceptedRisks.contains(.corruption)
        let entries = found.corruption.map { found.fault ?? "entries from \($0.firstIndex) on are corrupt" }
        if let corruption = entries ?? found.lostCommits, !acceptsCorruption {
            throw StorageError(.corrupt, "\(corruption): if there is no better copy, \(advice(.corruption))")
        }
        let logged = (found.configurations + found.detached).last ?? found.snapshot?.configuration
        if logged?.membership.audit.isQuarantined(id) == true, !acceptsCorruption {
            throw StorageError(
                .corrupt,
                "node \(id) is quarantined, because its state has diverged: if there is no better copy, "
                    + advice(.corruption))
        }
        do {
            return try opened.recover(machine, as: .random(addresses), acceptingCorruption: acceptsCorruption)
        } catch  where !acceptsCorruption && !opened.losses.isEmpty {
            let more = opened.losses.count > 10 ? "; and \(opened.losses.count - 10) more" : ""
            let losses = opened.losses.prefix(10).joined(separator: "; ") + more
            throw StorageError(
                .corrupt, "the state is corrupt (\(losses)): if there is no better copy, \(advice(.corruption))")
        }
    }

    /// The result of a restore from a file.
    package struct FileRestoration {
        /// The first snapshot of the new cluster.
        package let snapshot: Snapshot
        /// The backup or snapshot file; nil for an imported file.
        package let source: RestoreSource?
        /// The notes of the importer.
        package let notes: [String]
    }

    /// Restores from a file, and returns the details.
    /// - Parameter original: The path of the file of which this is a copy, if any.
    package func restoreFile(at path: String, copyOf original: String? = nil) throws -> FileRestoration {
        let ownImporter = machine.stored as? any StateImporter
        let candidates = (ownImporter.map { [$0] } ?? []) + importers
        // A value in a backup may look like a part of another file, so importers are not asked about backups.
        if !candidates.isEmpty, try !BackupFileReader.beginsLikeBackup(path),
            let importer = candidates.first(where: { $0.canImport(path) })
        {
            return try importFile(at: path, with: importer)
        }
        let release = StateMachineRelease(of: machine)
        let source =
            try RestoreSource(snapshotFile: path, named: original ?? path, for: release)
            ?? RestoreSource(backup: path, of: release.name, isImporter: ownImporter != nil)
        let snapshot = try withEmptyNode {
            try $0.restore(source.snapshot, from: source.body, into: machine, as: .random(addresses))
        }
        return FileRestoration(snapshot: snapshot, source: source, notes: [])
    }

    private func importFile(at path: String, with importer: any StateImporter) throws -> FileRestoration {
        let beginning = ClusterRecovery.Beginning.random(addresses)
        func read() throws -> ImportedState {
            let imported = try importer.importedState(from: path, at: beginning.wallClock)
            guard imported.doubts.isEmpty || acceptedRisks.contains(.corruption) else {
                let doubts = imported.doubts.joined(separator: "; ")
                throw StorageError(
                    .corrupt, "nothing was changed: \(doubts); if there is no better copy, \(advice(.corruption))")
            }
            return imported
        }
        // A state machine on disk writes temporary files in the data directory, so it needs the storage's lock. Other
        // importers run before the storage is opened, so that a rejected file leaves no data directory behind.
        let readEarly = importer is any StoredStateMachine ? nil : try read()
        var notes: [String] = []
        let snapshot = try withEmptyNode { node in
            try node.importState(of: machine, as: beginning) {
                let imported = try readEarly ?? read()
                notes = imported.notes + imported.doubts.map { "warning: " + $0 }
                return imported.view
            }
        }
        return FileRestoration(snapshot: snapshot, source: nil, notes: notes)
    }

    /// Restores from a pipe, which is read only if the node is empty.
    package func restore(_ pipe: PipedBackup, spooledIn directory: String) throws -> FileRestoration {
        var recovery = self
        let missing = missingPaths
        recovery.missingBeforeSpooling = missing
        do {
            try withEmptyNode { try $0.requireNoHistory() }
            return try pipe.withFile(in: directory) { try recovery.restoreFile(at: $0, copyOf: pipe.path) }
        } catch {
            for path in missing { rmdir(path) }
            throw error
        }
    }

    /// The data directory and those of its parents that a restore creates, innermost first.
    private var missingPaths: [String] {
        missingBeforeSpooling ?? storage.directory.flatMap { try? DataDirectory($0.path).missingPaths() } ?? []
    }

    /// Calls `body` with the node's storage. If that throws before a cluster is made, the directories that were created
    /// are removed. A crash leaves them, so the next attempt finds the crash counter and can name the entry.
    func withEmptyNode<Value>(_ body: (ClusterRecovery) throws -> Value) throws -> Value {
        let missing = missingPaths
        let opened = try open()
        do {
            if let amnesia = opened.amnesia, !acceptedRisks.contains(.amnesia) {
                throw StorageError(.amnesiac, "\(amnesia.message); to discard that data, \(advice(.amnesia))")
            }
            let value = try body(opened)
            opened.close()
            return value
        } catch {
            if let directory = missing.first, opened.holdsEmptyStorage {
                DataDirectory(directory).discard(unlock: opened.close)
                for parent in missing.dropFirst() { rmdir(parent) }
            } else {
                opened.close()
            }
            throw error
        }
    }

    /// Throws if no node can connect to `address`. The transport of a plugin may write addresses in its own way, so one
    /// that cannot be parsed is accepted.
    package static func check(_ address: String) throws(RaftError) {
        guard (try? RaftAddress(address))?.isWildcard == true else { return }
        throw RaftError(
            .configuration,
            "\(address) is a wildcard address, and no program can connect to it: use the host's own address or name")
    }
}
