import FoundationEssentials
import RaftCore
import RaftMembership
import RaftPlatform

/// The result of `raftd restore`, which makes a backup the first state of a new cluster. The properties have the names
/// of the JSON output.
package struct RestoreReport: Encodable, Hashable, Sendable {
    package typealias Position = InspectionReport.Position

    package var directory: String
    /// The size of the backup, or of the imported state, in bytes.
    package var bytes: UInt64
    /// The log position of the backup; nil for an imported file.
    package var index: UInt64?
    package var term: UInt64?
    /// The CRC-32C of the state, in hexadecimal.
    package var checksum: String
    /// The cluster from which the backup was taken; `unknown` for other files.
    package var backupCluster: String
    package var newCluster: String
    package var newMember: String
    /// The log position of the new cluster's first configuration.
    package var begins: Position
    /// The content of a converted file, and warnings about it.
    package var notes: [String]?

    /// Returns the report as one JSON object with sorted keys.
    package func json() throws -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        return String(decoding: try encoder.encode(self), as: UTF8.self) + "\n"
    }

    /// The report as text for people.
    package var text: String {
        let backup = index.map { "through entry \($0)@\(term ?? 0), checksum \(checksum), of cluster \(backupCluster)" }
        let lines = [
            backup.map { "backup        \(bytes) bytes, \($0)" } ?? "imported      \(bytes) bytes",
            "directory     \(directory)",
            "new cluster   \(newCluster)",
            "new node      \(newMember), the only voter, from entry \(begins.index)@\(begins.term) on",
            "next          start this node, then others with empty directories, and add each with raftctl member add "
                + "ID=ADDRESS",
        ]
        let noted = (notes ?? []).map { "note          " + $0 }
        return (noted + lines).map(\.onOneLine).joined(separator: "\n") + "\n"
    }
}

/// The work of `raftd restore`: a `RaftRecovery` from the settings of a daemon, with a report.
package enum BackupRestoration {
    /// Restores a backup into the empty data directory that the node's settings name.
    /// - Parameters:
    ///   - backup: The path of a file that `RaftRecovery.restore(from:)` takes, or that a gateway converts.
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
        func report(_ snapshot: Snapshot, from source: RestoreSource?) -> RestoreReport {
            RestoreReport(
                directory: directory, bytes: source?.fileBytes ?? snapshot.size,
                index: source?.snapshot.last.index.rawValue, term: source?.snapshot.last.term.rawValue,
                checksum: hexadecimal((source?.snapshot ?? snapshot).checksum),
                backupCluster: source?.cluster ?? "unknown", newCluster: "\(snapshot.cluster)",
                newMember: "\(snapshot.configuration.membership.members[0].member)",
                begins: .init(index: snapshot.last.index.rawValue, term: snapshot.last.term.rawValue))
        }
        if let snapshot = try recovery.importFile(at: backup) { return report(snapshot, from: nil) }
        let machine = try registry.machine(configuration.machineModule)
        // A value in a backup may look like a part of another file.
        for module in try BackupFileReader.beginsLikeBackup(backup) ? [] : registry.modules {
            guard case .gateway(let gateway) = module.body, machine.suits(gateway),
                let (state, notes) = try gateway.convertFile(backup)
            else { continue }
            var converted = report(try recovery.restore(state: state), from: nil)
            converted.notes = notes
            return converted
        }
        let source = try recovery.source(at: backup)
        return report(try recovery.restore(source), from: source)
    }
}
