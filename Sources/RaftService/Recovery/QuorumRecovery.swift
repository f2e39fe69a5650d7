package import RaftBackups
import RaftClient
import RaftCore
package import RaftMembership
import RaftPlatform

/// The work of `recover`: a `RaftRecovery` that also inspects the files, compares the logs of survivors, and reports
/// what may be lost.
///
/// Nothing is changed before `carryOut` has accepted the request.
package final class QuorumRecovery {
    /// A member of the old cluster that still exists.
    package struct Survivor: Hashable, Sendable {
        package var id: NodeID
        /// Its data directory, for a comparison; nil if it is not available on this host.
        package var directory: String?

        package init(id: NodeID, directory: String? = nil) {
            self.id = id
            self.directory = directory
        }

        /// Parses `2` or `2=/var/lib/raftd/2`. Returns nil for other text.
        package init?(_ text: String) {
            let sign = text.firstIndex(of: "=")
            guard let id = NodeID(typed: text[..<(sign ?? text.endIndex)]) else { return nil }
            self.id = id
            guard let sign else { return }
            guard let path = try? ValueText.path(String(text[sign...].dropFirst())), !path.isEmpty else { return nil }
            directory = path
        }
    }

    /// The findings, and after `carryOut` also the changes.
    package private(set) var report: RecoveryReport
    private let opened: ClusterRecovery
    private var recovery: RaftRecovery

    /// Verifies the node's directory, and reads those of other survivors.
    /// - Parameters:
    ///   - survivors: All survivors, including this node.
    ///   - address: The address at which other nodes will reach this node; nil to keep the old one.
    /// - Throws: `DaemonError` or `StorageError`.
    package init(of node: StoppedNode, survivors: [Survivor], address: String? = nil) throws {
        var node = node
        let directory = try node.directory().path
        guard survivors.contains(where: { $0.id == node.id }) else {
            throw DaemonError(
                .usage, "name every survivor with --survivor, including this one, node \(node.id)")
        }
        let address = try address.map(node.checked(address:))
        for survivor in survivors {
            guard survivor.id != node.id, let path = survivor.directory else { continue }
            try node.readAhead(survivor.id, in: path)
        }
        try node.prepareForNewCluster()
        // This finds corruption without changing anything.
        let inspection = try node.inspection()
        recovery = node.recovery
        recovery.addresses = address.map { [$0] } ?? []
        opened = try recovery.open()
        do {
            report = try Self.report(on: opened, in: directory, of: node, survivors: survivors)
            report.corruption = Self.losses(inspection, opened.found)
        } catch {
            opened.close()
            throw error
        }
    }

    /// Returns the corruption of a directory that could be opened, and what is lost with it.
    private static func losses(_ inspection: InspectionReport, _ found: RecoveredLog) -> [String] {
        var lines: [String] = []
        if let entry = inspection.corruption.first(where: { $0.index != nil }) {
            let loss =
                found.corruption == nil ? "the snapshot covers it" : "all entries after \(found.terms.last) are lost"
            lines.append("log entry \(entry.index ?? 0): \(entry.reason); \(loss)")
        }
        for corruption in inspection.corruption where corruption.index == nil {
            let isWriteAheadLog = corruption.reason == found.lostCommits
            lines.append(
                corruption.reason + (isWriteAheadLog ? "; all writes after entry \(found.terms.last) are lost" : ""))
        }
        if inspection.log?.snapshot?.isIntact == false {
            lines.append(
                found.terms.base == .zero
                    ? "the snapshot is not needed, because the log has all entries"
                    : "the state cannot be rebuilt without the snapshot, unless the state machine keeps it on disk")
        }
        return lines
    }

    package func close() { opened.close() }

    /// Makes the directory the beginning of the new cluster.
    /// - Parameters:
    ///   - cluster: The identity of the old cluster, which the operator enters as a confirmation.
    ///   - risks: The risks that the operator accepts.
    /// - Throws: `DaemonError` or `StorageError`. Nothing has been changed then, unless the message says so.
    package func carryOut(confirming cluster: String?, accepting risks: Set<RecoveryRisk> = []) throws {
        guard let cluster else {
            throw DaemonError(
                .usage,
                "nothing was changed: to abandon cluster \(report.cluster), repeat this with --confirm "
                    + report.cluster)
        }
        guard cluster.lowercased() == report.cluster else {
            throw DaemonError(
                .usage, "nothing was changed: --confirm names \(cluster), but this is cluster \(report.cluster)")
        }
        recovery.acceptedRisks = risks
        try recovery.checkMark(of: opened)
        if let corruption = report.corruption.first, !risks.contains(.corruption) {
            throw StorageError(
                .corrupt,
                "\(report.directory) is corrupt, \(corruption): if there is no better copy, repeat this with --accept "
                    + "corruption"
            )
        }
        if let newer = report.newer.first, !risks.contains(.older) {
            throw DaemonError(
                .failed,
                "node \(newer.id) has a newer log: recover \(newer.directory ?? "its directory") instead, or repeat "
                    + "this with --accept older")
        }
        defer { report.corruption += opened.losses }
        let snapshot = try recovery.recover(opened)
        report.isDone = true
        report.newCluster = "\(snapshot.cluster)"
        report.newMember = "\(snapshot.configuration.membership.members[0].member)"
        report.begins = .init(index: snapshot.last.index.rawValue, term: snapshot.last.term.rawValue)
    }

    private static func report(
        on opened: ClusterRecovery, in directory: String, of node: StoppedNode, survivors: [Survivor]
    ) throws -> RecoveryReport {
        guard let hard = opened.found.hardState, let cluster = hard.cluster, let logged = opened.configuration else {
            let reason =
                opened.found.lostCommits.map { "\($0); the remaining data has no cluster identity" }
                ?? "node \(node.id) never belonged to a cluster"
            throw DaemonError(
                .failed,
                "\(reason): there is nothing to recover; move the directory and its mark away, and then start a new "
                    + "node or restore a backup")
        }
        let membership = logged.membership
        for survivor in survivors where membership.slot(of: survivor.id) == nil && survivor.id != node.id {
            let ids = membership.members.map { "\($0.member.id)" }.joined(separator: ", ")
            throw DaemonError(
                .usage, "node \(survivor.id) was not a member of the cluster: the members were \(ids)")
        }
        let last = opened.found.terms.last
        var report = RecoveryReport(
            directory: directory, clusterName: node.recovery.clusterName, cluster: "\(cluster)",
            member: "\(hard.member)",
            term: hard.term.rawValue,
            committed: max(hard.commitHint, opened.found.snapshot?.last.index ?? .zero).rawValue,
            last: .init(index: last.index.rawValue, term: last.term.rawValue), voters: [], learners: [], survivors: [],
            lost: [], amnesia: opened.amnesia?.message)
        for record in membership.members {
            let id = record.member.id
            if membership.isVoter(id) {
                report.voters.append(id.rawValue)
            } else {
                report.learners.append(id.rawValue)
            }
            if !survivors.contains(where: { $0.id == id }) { report.lost.append(id.rawValue) }
        }
        for survivor in survivors where survivor.id != node.id {
            report.survivors.append(try compare(survivor, with: report, of: node))
        }
        return report
    }

    /// Reads another survivor's directory.
    private static func compare(
        _ survivor: Survivor, with report: RecoveryReport, of own: StoppedNode
    ) throws -> RecoveryReport.Survivor {
        guard let directory = survivor.directory else {
            return .init(id: survivor.id.rawValue, isNewer: false, isCorrupt: false)
        }
        func notComparable(_ reason: String) -> DaemonError {
            DaemonError(
                .usage,
                "the log in \(directory) cannot be compared: \(reason); if there is no better copy, name node "
                    + "\(survivor.id) without a directory")
        }
        let inspection = try own.inspection(of: survivor.id, in: directory)
        if inspection.node == nil, inspection.log == nil, let corruption = inspection.corruption.first {
            throw notComparable(corruption.reason)
        }
        guard let node = inspection.node else {
            throw DaemonError(
                .usage,
                "\(directory) has an unknown owner, because its file OWNER is missing or corrupt: "
                    + "copy the whole data directory of node \(survivor.id), with this file")
        }
        guard node == survivor.id.rawValue else {
            throw DaemonError(
                .usage, "\(directory) is not the data directory of node \(survivor.id): it belongs to node \(node)")
        }
        guard let log = inspection.log else {
            throw notComparable(inspection.corruption.first?.reason ?? "it is empty")
        }
        if let cluster = log.hardState?.cluster, cluster != report.cluster {
            throw DaemonError(.usage, "\(directory) belongs to cluster \(cluster), not to \(report.cluster)")
        }
        let theirs = log.last
        let ours = report.last
        // Compares logs as elections do (§5.4.1), and also by the known commit index.
        let isNewer =
            theirs.term > ours.term || (theirs.term == ours.term && theirs.index > ours.index)
            || (log.hardState?.commitHint ?? 0) > ours.index
        return .init(
            id: survivor.id.rawValue, directory: directory, last: theirs, isNewer: isNewer,
            isCorrupt: !inspection.isIntact)
    }
}

extension RecoveryRisk {
    /// Another survivor has a newer log.
    package static let older = RecoveryRisk("older")
}
