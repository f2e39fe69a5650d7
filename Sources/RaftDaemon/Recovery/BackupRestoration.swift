import FoundationEssentials
import Glibc
import RaftClient
import RaftCore
import RaftFiles
import RaftMembership

/// The result of `raftd restore`, which makes a backup the first state of a new cluster. The properties have the names
/// of the JSON output.
package struct RestoreReport: Encodable, Hashable, Sendable {
    package typealias Position = InspectionReport.Position

    package var directory: String
    /// The size of the file in bytes.
    package var bytes: UInt64
    /// The log position of the backup.
    package var index: UInt64
    package var term: UInt64
    /// The CRC-32C of the state, in hexadecimal.
    package var checksum: String
    /// The cluster from which the backup was taken; `unknown` for a snapshot file.
    package var backupCluster: String
    package var newCluster: String
    package var newMember: String
    /// The log position of the new cluster's first configuration.
    package var begins: Position

    /// Returns the report as one JSON object with sorted keys.
    package func json() throws -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        return String(decoding: try encoder.encode(self), as: UTF8.self) + "\n"
    }

    /// The report as text for people.
    package var text: String {
        let lines = [
            "backup        \(bytes) bytes, through entry \(index)@\(term), checksum \(checksum), of cluster "
                + backupCluster,
            "directory     \(directory)",
            "new cluster   \(newCluster)",
            "new node      \(newMember), the only voter, from entry \(begins.index)@\(begins.term) on",
            "next          start this node, then others with empty directories, and add each with raftctl member add "
                + "ID=ADDRESS",
        ]
        return lines.map(\.onOneLine).joined(separator: "\n") + "\n"
    }
}

/// Makes a backup the first state of a new cluster (rule Q1). This is the work of `raftd restore`.
package enum BackupRestoration {
    /// Restores a backup into the empty data directory that the node's settings name.
    /// - Parameters:
    ///   - backup: The path of a backup file, or of a snapshot file from a data directory. It is verified first.
    ///   - address: The address at which other nodes will reach this node; nil for the one in the settings.
    /// - Throws: `DaemonError`, `StorageError` or `ConfigurationProblem`. Nothing has been changed
    ///   then, unless the message says so.
    package static func carryOut(
        configuration: NodeConfiguration, registry: ModuleRegistry, backup: String, address: String? = nil,
        accepting risks: Set<RecoveryRisk> = []
    ) throws -> RestoreReport {
        if let address { try QuorumRecovery.check(address) }
        guard let directory = configuration.dataDirectory, configuration.storageModule != "memory" else {
            throw DaemonError(
                .usage, "storage \(configuration.storageModule) has no data directory: choose another storage")
        }
        let addresses = address.map { [$0] } ?? configuration.advertise
        guard !addresses.isEmpty else {
            throw DaemonError(
                .usage,
                "the settings have no address at which other members reach this node: set transport.advertise, or "
                    + "use --address")
        }
        let context = ModuleContext(configuration: configuration)
        let machine = try registry.machine(configuration.machineModule).make(context)
        let source = try Source(snapshotFile: backup, for: machine) ?? Source(backup: backup, for: configuration)
        let storage = DaemonNode.marked(
            try registry.storage(configuration.storageModule).make(context), configuration)
        let opened = try ClusterRecovery(of: storage, node: configuration.id, cluster: configuration.cluster)
        defer { opened.close() }
        if let amnesia = opened.amnesia, !risks.contains(.amnesia) {
            throw StorageError(
                .amnesiac, "\(amnesia.message); to discard that data, repeat this with --accept amnesia")
        }
        let snapshot = try opened.restore(source.snapshot, from: source.body, into: machine, as: .random(addresses))
        let digits = String(source.snapshot.checksum, radix: 16)
        return RestoreReport(
            directory: directory, bytes: source.fileBytes, index: source.snapshot.last.index.rawValue,
            term: source.snapshot.last.term.rawValue,
            checksum: String(repeating: "0", count: 8 - digits.count) + digits,
            backupCluster: source.cluster, newCluster: "\(snapshot.cluster)",
            newMember: "\(snapshot.configuration.membership.members[0].member)",
            begins: .init(index: snapshot.last.index.rawValue, term: snapshot.last.term.rawValue))
    }
}

/// A verified file with the state for a new cluster.
private struct Source {
    let snapshot: Snapshot
    let body: any SnapshotReader
    let fileBytes: UInt64
    let cluster: String

    init(backup path: String, for configuration: NodeConfiguration) throws {
        let file = try BackupFileReader(path)
        try file.verify()
        let header = file.header
        guard header.machine.isEmpty || header.machine == configuration.machineModule else {
            throw DaemonError(
                .failed,
                "\(path) is a backup of state machine \(header.machine), but machine.module is "
                    + configuration.machineModule)
        }
        snapshot = header.snapshot
        body = file
        fileBytes = file.fileBytes
        cluster = "\(header.snapshot.cluster)"
    }

    /// Opens a snapshot file of a node whose log is lost. The name of the file has its position and checksum.
    /// Returns nil for a file with another name.
    init?(snapshotFile path: String, for machine: AnyStateMachine) throws {
        guard let name = path.split(separator: "/").last, let file = SnapshotFile(named: String(name)),
            case .finished(let id) = file.kind
        else { return nil }
        // Only the log knows which version the cluster used (rule C10).
        guard machine.release.version == 1 else {
            throw DaemonError(
                .failed, "\(path) does not say which version of the state machine wrote it: restore a backup instead")
        }
        guard id.size > 0 else {
            throw DaemonError(.failed, "\(path) is the snapshot of a witness, and has no state: use another node's")
        }
        var configuration = LoggedMembership.none
        configuration.membership.versions = machine.release.versions
        snapshot = Snapshot(
            last: id.last, cluster: ClusterID(high: 0, low: 0), configuration: configuration, size: id.size,
            checksum: id.checksum)
        body = try SnapshotFileReader(Descriptor(opening: path, O_RDONLY), size: id.size)
        fileBytes = id.size
        cluster = "unknown"
        try snapshot.verify(body)
    }
}
