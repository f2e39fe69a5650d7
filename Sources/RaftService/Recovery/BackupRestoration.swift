package import RaftBackups
import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// The result of `restore`, which makes a backup the first state of a new cluster. The properties have the names
/// of the JSON output.
package struct RestoreReport: Encodable, Hashable, Sendable {
    package typealias Position = InspectionReport.Position

    /// The state that the entries of an archive have led to.
    package struct Reached: Encodable, Hashable, Sendable {
        /// The last entry that was applied.
        package var index: UInt64
        /// The digest of the state there, as `raftctl verify` prints it.
        package var digest: String
        /// The times of the last record that was used, and of the first one that was not; nil if they are not known.
        package var time: String?
        package var nextTime: String?

        fileprivate var lines: [String?] {
            [
                "restored      through entry \(index), digest \(digest)",
                time.map { "includes      what was archived until \($0)" },
                nextTime.map { "leaves out    what was archived from \($0) on" },
            ]
        }
    }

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
    /// The content of an imported file, and warnings about it.
    package var notes: [String]?
    /// The result of the entries after the backup; nil without an archive.
    package var reached: Reached?
    /// The other members in the settings, for which the node waits; nil for an embedded node.
    package var peers: [UInt64]?
    /// True if the node finds the other members by discovery; otherwise nil.
    package var discovery: Bool?

    private var next: String {
        // The old data of the others may be newer than the backup.
        let caution = "Keep their old data elsewhere, and do not restore the backup on them"
        if discovery == true {
            return "start this node, and the others with empty directories: it waits until discovery finds them, or "
                + "without the autopilot for raftctl bootstrap. \(caution)"
        }
        guard let peers else {
            return "start this node, and the other members that it is bootstrapped with, with empty directories: it "
                + "waits for them, and adds them. \(caution)"
        }
        guard !peers.isEmpty else {
            return "start this node. Its settings list no other member, so it serves alone at once: do not restore the "
                + "backup on other nodes, but add them empty with raftctl member add ID=ADDRESS"
        }
        let ids = peers.map { "\($0)" }.joined(separator: ", ")
        return "start this node, and \(peers.count == 1 ? "node" : "nodes") \(ids) with empty directories: it waits "
            + "for them, and adds them. \(caution)"
    }

    /// Returns the report as one JSON object with sorted keys.
    package func json() throws -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        return String(decoding: try encoder.encode(self), as: UTF8.self) + "\n"
    }

    /// The report as human-readable text.
    package var text: String {
        let backup = index.map { "through entry \($0)@\(term ?? 0), checksum \(checksum), of cluster \(backupCluster)" }
        var lines = [
            backup.map { "backup        \(bytes) bytes, \($0)" } ?? "imported      \(bytes) bytes",
            "directory     \(directory)",
            "new cluster   \(newCluster)",
            "new node      \(newMember), from entry \(begins.index)@\(begins.term) on",
            "next          " + next,
        ]
        lines.insert(contentsOf: reached?.lines.compactMap { $0 } ?? [], at: 1)
        let noted = (notes ?? []).map { "note          " + $0 }
        return (noted + lines).map(\.onOneLine).joined(separator: "\n") + "\n"
    }
}

/// The work of `restore`: a `RaftRecovery` with a report.
package enum BackupRestoration {
    /// Restores a backup into the node's empty data directory.
    /// - Parameters:
    ///   - backup: The path of a file that `RaftRecovery.restore(from:onNote:)` takes, or of an archive. It
    ///     may also be a pipe, or `-` for standard input.
    ///   - target: The state that is wanted if `backup` is the directory of an archive; nil for its end.
    ///   - address: The address at which other nodes will reach this node; nil for the node's own.
    /// - Throws: `DaemonError` or `StorageError`. Nothing has been changed then, unless the message says so.
    package static func carryOut(
        on node: StoppedNode, backup: String, upTo target: RaftArchive.Target? = nil,
        address: String? = nil, accepting risks: Set<RecoveryRisk> = []
    ) throws -> RestoreReport {
        let address = try address.map(node.checked(address:))
        let directory = try node.directory().path
        var recovery = node.recovery
        if let address { recovery.addresses = [address] }
        // No node answers at port 0, so the node moves to the address at which its discovery finds it (rule M8).
        if recovery.addresses.isEmpty, node.usesDiscovery { recovery.addresses = ["tcp:127.0.0.1:0"] }
        guard !recovery.addresses.isEmpty else {
            throw DaemonError(
                .usage,
                "node \(node.id) has no address at which other members reach it: \(node.addressAdvice), or use "
                    + "--address")
        }
        recovery.acceptedRisks = risks
        func report(_ snapshot: Snapshot, from source: RestoreSource?) -> RestoreReport {
            RestoreReport(
                directory: directory, bytes: source?.fileBytes ?? snapshot.size,
                index: source?.snapshot.last.index.rawValue, term: source?.snapshot.last.term.rawValue,
                checksum: hexadecimal((source?.snapshot ?? snapshot).checksum),
                backupCluster: source?.cluster ?? "unknown", newCluster: "\(snapshot.cluster)",
                newMember: "\(snapshot.configuration.membership.members[0].member)",
                begins: .init(index: snapshot.last.index.rawValue, term: snapshot.last.term.rawValue),
                peers: node.peers?.map(\.rawValue).sorted(), discovery: node.usesDiscovery ? true : nil)
        }
        let isDirectory = access(backup + "/", F_OK) == 0
        if isDirectory {
            let archive = try RaftArchive(at: backup, opensAhead: node.switchesUser)
            try node.prepareForNewCluster()
            let done = try recovery.restore(archive, upTo: target ?? .end) { "--before \($0)" }
            var restored = report(done.snapshot, from: done.backup)
            restored.notes = done.notes
            restored.reached = RestoreReport.Reached(
                index: done.point.index.rawValue, digest: hexadecimal(done.digest),
                time: done.point.time.map(ArchiveFolder.text), nextTime: done.point.nextTime.map(ArchiveFolder.text))
            return restored
        }
        guard target == nil else {
            throw DaemonError(.usage, "\(backup) is not a directory: --before and --until need that of raftctl archive")
        }
        // Importers open a path themselves, so they get a copy if another user could redirect it meanwhile.
        let needsCopy = node.switchesUser || PathControl.isUntrusted(backup)
        let pipe: PipedBackup? = needsCopy ? try PipedBackup(opening: backup) : PipedBackup(backup)
        try node.prepareForNewCluster()
        let done =
            if let pipe { try recovery.restore(pipe, spooledIn: directory) } else {
                try recovery.restoreFile(at: backup)
            }
        var restored = report(done.snapshot, from: done.source)
        restored.notes = done.notes.isEmpty ? nil : done.notes
        return restored
    }
}
