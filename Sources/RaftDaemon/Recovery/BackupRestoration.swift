import FoundationEssentials
import RaftCore
import RaftMembership
import RaftPlatform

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

/// The work of `raftd restore`: a `RaftRecovery` from the settings of a daemon, with a report.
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
        var recovery = try RaftRecovery(configuration, registry)
        recovery.addresses = addresses
        recovery.acceptedRisks = risks
        let source = try recovery.source(at: backup)
        let snapshot = try recovery.restore(source)
        return RestoreReport(
            directory: directory, bytes: source.fileBytes, index: source.snapshot.last.index.rawValue,
            term: source.snapshot.last.term.rawValue,
            checksum: hexadecimal(source.snapshot.checksum),
            backupCluster: source.cluster, newCluster: "\(snapshot.cluster)",
            newMember: "\(snapshot.configuration.membership.members[0].member)",
            begins: .init(index: snapshot.last.index.rawValue, term: snapshot.last.term.rawValue))
    }
}
