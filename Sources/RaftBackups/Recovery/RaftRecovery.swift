public import RaftCore
public import RaftMembership

/// Makes a stopped node the only voter of a new cluster: with its own data after a lost quorum, or with a backup (rule
/// Q1).
///
/// ```swift
/// try RaftRecovery(Jobs(), as: 1, storage: .lmdb(at: folder)).recover(confirming: identity)
/// ```
///
/// Then start the node as usual. All other nodes, including survivors, join with empty storage: after a recovery you
/// add them, and a restored node adds those that it is bootstrapped with (rule M12). The new cluster rejects nodes of
/// the old one. The functions block as long as the disk and the state machine do. The guide
/// `RunningANode.md` has the steps.
public struct RaftRecovery: Sendable {
    /// The addresses at which other members will reach this node. If empty, ``recover(confirming:)`` keeps the old
    /// ones. ``restore(from:)`` needs at least one.
    public var addresses: [String] = []
    /// The risks that do not prevent the new cluster. Accept one only if there is no better copy of the data.
    public var acceptedRisks: Set<RecoveryRisk> = []
    /// Returns the words with which an error tells the operator to accept a risk.
    package var advice: @Sendable (RecoveryRisk) -> String = { "accept the risk .\($0)" }

    let machine: any StateMachine
    private let id: NodeID
    private let clusterName: String
    private let storage: StorageProvider

    /// Creates a recovery with the arguments that the node gives to `Raft.start`. It opens nothing yet.
    public init<Machine: StateMachine>(
        _ machine: Machine, as id: NodeID, cluster name: String = "raft", storage: StorageProvider
    ) {
        self.machine = machine
        self.id = id
        self.storage = storage
        clusterName = name
    }

    /// Makes a new cluster from all data of this node, including entries that may not have been committed.
    ///
    /// Use it only if a majority of the voters is lost forever. Stop every node first, and recover only the survivor
    /// with the newest log. Writes that only other nodes had are lost.
    ///
    /// - Parameter cluster: The identity of the old cluster. With nil or another text, nothing is changed, and the
    ///   error names the identity and the last log entry. So a program that is started again with the same arguments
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

    /// Makes a new cluster from a backup. The storage must be empty. Restore on one node only.
    ///
    /// The node serves nothing until it is bootstrapped, and all other members have answered that they are empty.
    ///
    /// - Parameter path: A file from `raftctl backup`; a file `snapshot-…` of a data directory whose log is lost; or a
    ///   file that the state machine takes as a `StateImporter`. It is verified first.
    /// - Returns: The identity of the new cluster.
    /// - Throws: `RaftError` of code `configuration`, or `StorageError`. Nothing was changed then, unless the message
    ///   says so.
    @discardableResult
    public func restore(from path: String) throws -> ClusterID {
        try (importFile(at: path) ?? restore(source(at: path))).cluster
    }

    // MARK: The steps, which a daemon reports on

    /// Opens, locks and verifies the storage. The caller closes it.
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
        let acceptsDamage = acceptedRisks.contains(.damage)
        let entries = found.damage.map { found.fault ?? "entries from \($0.firstIndex) on are damaged" }
        if let damage = entries ?? found.lostCommits, !acceptsDamage {
            throw StorageError(.damaged, "\(damage): if there is no better copy, \(advice(.damage))")
        }
        do {
            return try opened.recover(machine, as: .random(addresses), acceptingDamage: acceptsDamage)
        } catch  where !acceptsDamage && !opened.losses.isEmpty {
            let more = opened.losses.count > 10 ? "; and \(opened.losses.count - 10) more" : ""
            let losses = opened.losses.prefix(10).joined(separator: "; ") + more
            throw StorageError(
                .damaged, "the state is damaged (\(losses)): if there is no better copy, \(advice(.damage))")
        }
    }

    /// Opens and verifies a backup or a snapshot file.
    package func source(at path: String) throws -> RestoreSource {
        let release = MachineRelease(of: machine)
        return try RestoreSource(snapshotFile: path, for: release)
            ?? RestoreSource(backup: path, of: release.name, isImporter: machine.stored is any StateImporter)
    }

    /// Returns the first snapshot of the new cluster, after making it from `source`.
    package func restore(_ source: RestoreSource) throws -> Snapshot {
        try withEmptyNode { try $0.restore(source.snapshot, from: source.body, into: machine, as: .random(addresses)) }
    }

    /// Returns the first snapshot of the new cluster; nil if the state machine does not import such a file.
    package func importFile(at path: String) throws -> Snapshot? {
        guard let importer = machine.stored as? any StateImporter, importer.canImport(path) else { return nil }
        return try withEmptyNode {
            try $0.importState(of: machine, as: .random(addresses)) { try importer.importedState(from: path) }
        }
    }

    /// Returns the first snapshot of the new cluster, after making it from a state in memory.
    package func restore(state: some StateMachine) throws -> Snapshot {
        let beginning = ClusterRecovery.Beginning.random(addresses)
        var state = state
        state.beginNewCluster(at: beginning.wallClock)
        guard let view = try state.snapshot() else {
            throw StorageError(
                .misuse, "this state machine does not support snapshots, and a new cluster begins with one")
        }
        return try withEmptyNode { try $0.importState(of: machine, as: beginning) { view } }
    }

    func withEmptyNode(_ body: (ClusterRecovery) throws -> Snapshot) throws -> Snapshot {
        let opened = try open()
        defer { opened.close() }
        if let amnesia = opened.amnesia, !acceptedRisks.contains(.amnesia) {
            throw StorageError(.amnesiac, "\(amnesia.message); to discard that data, \(advice(.amnesia))")
        }
        return try body(opened)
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
