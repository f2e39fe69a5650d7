package import RaftBackups
package import RaftCore
package import RaftMembership

/// The node on which a recovery command works, from the settings of a daemon or the code of an embedded service.
package struct StoppedNode {
    /// The node's state machine, storage and addresses. Its errors name the options of the commands.
    package var recovery: RaftRecovery
    /// The name of the storage in reports and errors.
    package var storageName: String
    /// The other members for which the node waits after a restore; nil if only the running program knows them.
    package var peers: [NodeID]?
    /// Whether the node finds its peers by discovery, so that it has no list of them.
    package var usesDiscovery = false
    /// The way to give the node an address without `--address`, for an error.
    package var addressAdvice = "pass addresses to RaftRecovery"
    /// Returns the storage of another survivor; nil to derive it from this node's storage.
    package var storageOfSurvivor: ((NodeID, _ directory: String) throws -> StorageProvider)?

    package init(_ recovery: RaftRecovery) {
        self.recovery = recovery
        self.recovery.advice = { "repeat this with --accept \($0)" }
        storageName = recovery.storage.directory?.storageName ?? "memory"
    }

    var id: NodeID { recovery.id }

    /// Returns the node's data directory.
    /// - Throws: `DaemonError` for a storage without one.
    func directory() throws -> StorageProvider.Directory {
        guard let directory = recovery.storage.directory else {
            throw DaemonError(.usage, "storage \(storageName) has no data directory: choose another storage")
        }
        return directory
    }

    /// Reads and verifies the node's data.
    /// - Throws: `StorageError` or `DaemonError` if the data is in use, or if there is none.
    package func inspection() throws -> InspectionReport {
        try inspection(of: id, in: directory().path, storage: recovery.storage)
    }

    /// Reads and verifies the data of another survivor, which has the same kind of storage.
    func inspection(of survivor: NodeID, in path: String) throws -> InspectionReport {
        let storage = try storageOfSurvivor?(survivor, path) ?? directory().storage(path)
        return try inspection(of: survivor, in: storage.directory?.path ?? path, storage: storage)
    }

    private func inspection(of node: NodeID, in path: String, storage: StorageProvider) throws -> InspectionReport {
        // Only LMDB can be read without opening it.
        if try directory().storageName == "lmdb" { return try .lmdb(path) }
        let context = StorageContext(node: node, clusterName: recovery.clusterName)
        return try .opening(storage, named: storageName, in: path, context: context)
    }
}
