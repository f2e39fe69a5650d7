package import RaftBackups
import RaftClient
package import RaftCore
import RaftFiles
package import RaftMembership

/// The node on which a recovery command works, from the settings of a daemon or the code of an embedded service.
package struct StoppedNode {
    /// The node's state machine, storage and addresses. Its errors name the options of the commands.
    package var recovery: RaftRecovery
    /// The name of the storage in reports and errors.
    package var storageName: String
    /// The data directory in the settings. A state machine may use it even if the storage has no directory.
    package var configuredDirectory: String?
    /// The other members for which the node waits after a restore; nil if only the running program knows them.
    package var peers: [NodeID]?
    /// Whether the node finds its peers by discovery, so that it has no list of them.
    package var usesDiscovery = false
    /// The way to give the node an address without `--address`, for an error.
    package var addressAdvice = "pass addresses to RaftRecovery"
    /// Returns the storage of another survivor from a daemon's modules; nil if the daemon has none with this name.
    package var storageOfSurvivor: ((_ module: String, NodeID, _ directory: String) throws -> StorageProvider?)?
    /// Throws if the node's transport could never connect to an address; nil if the transport is unknown.
    package var checkWithTransport: ((_ address: String) throws -> Void)?
    /// The data of other survivors that was read before the process changed its user.
    private var survivorReports: [NodeID: Result<InspectionReport, any Error>] = [:]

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

    /// Checks a new address of this node, and returns it as a configuration records it.
    /// - Throws: `DaemonError` if it is not valid, or if other nodes cannot connect to it.
    func checked(address text: String) throws -> String {
        let address: String
        do { address = try MemberAddress.parse(text) } catch { throw DaemonError(.usage, "\(error)") }
        try checkWithTransport?(address)
        return address
    }

    /// Returns the user as whom a command must work on the data; nil for the one that it has.
    private func user() throws -> DirectoryUser? {
        guard let path = recovery.storage.directory?.path ?? configuredDirectory else { return nil }
        return try DirectoryUser(of: DataDirectory(path))
    }

    /// Whether `switchToOwner` changes the user of the process, who may then be unable to open the command's input.
    var switchesUser: Bool { (try? user()) != nil }

    /// Continues as the user who controls the data directory if the process runs as root, so that this user cannot
    /// redirect root's writes, and can open the files that the command creates. Call it after opening the input, and
    /// before opening the data.
    func switchToOwner() throws {
        try user()?.switchProcess()
        try (recovery.storage.mark as? FileMarkStore)?.checkTrusted()
    }

    /// Does `switchToOwner` for a command that creates a cluster. That cannot be repeated, so the mark, which is
    /// written last, is checked first.
    func prepareForNewCluster() throws {
        try switchToOwner()
        try (recovery.storage.mark as? FileMarkStore)?.checkWritable()
    }

    /// Reads the data of another survivor now if the process runs as root, as the user who controls its path.
    mutating func readAhead(_ survivor: NodeID, in path: String) throws {
        let owner = try DirectoryUser(of: DataDirectory(path))
        guard owner != nil || switchesUser else { return }
        let report = Result<InspectionReport, any Error> {
            try owner?.withRights { try inspection(of: survivor, in: $0) } ?? inspection(of: survivor, in: path)
        }
        survivorReports[survivor] = report
    }

    /// Reads and verifies the node's data.
    /// - Throws: `StorageError` or `DaemonError` if the data is in use or of another storage, or if there is none.
    package func inspection() throws -> InspectionReport {
        let directory = try directory()
        try DataDirectory(directory.path).checkStorage(is: directory.storageName)
        // Only LMDB can be read without opening it.
        if directory.storageName == "lmdb" { return try .lmdb(directory.path) }
        return try .opening(recovery.storage, named: storageName, in: directory.path, context: context(of: id))
    }

    /// Reads and verifies the data of another survivor, with the storage that its directory names.
    func inspection(of survivor: NodeID, in path: String) throws -> InspectionReport {
        if let report = survivorReports[survivor] { return try report.get() }
        let own = try directory()
        let name = try DataDirectory(path).storageName() ?? own.storageName
        if name == "lmdb" { return try .lmdb(path) }
        // Opening would make the survivor the owner of a directory that has none.
        let owner = try DirectoryOwner(of: DataDirectory(path))
        if owner?.node != survivor, try DataDirectory(path).exists(path) {
            return InspectionReport(
                directory: path, storage: name, clusterName: owner?.clusterName, node: owner?.node.rawValue)
        }
        let isOwnKind = name == own.storageName
        let module = try storageOfSurvivor?(isOwnKind ? storageName : name, survivor, path)
        guard let storage = module ?? (isOwnKind ? own.storage(path) : nil) else {
            throw DaemonError(
                .usage,
                "\(path) has the storage \(name), which this program lacks: use a program that has it, or name node "
                    + "\(survivor) without a directory")
        }
        return try .opening(storage, named: name, in: storage.directory?.path ?? path, context: context(of: survivor))
    }

    private func context(of node: NodeID) -> StorageContext {
        var context = StorageContext(node: node, clusterName: recovery.clusterName)
        // The report then has what is left after a loss of commits, and no snapshot file is removed.
        context.isSalvaging = true
        return context
    }
}
