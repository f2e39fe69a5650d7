import RaftCore
import RaftMembership

// The findings of a scrub that concern more than one member (rules C18, C19).
extension Diagnosis {
    /// Whether every member has reported its state as corrupt, so that none can repair the others.
    var isEveryStateCorrupt: Bool {
        members.allSatisfy { $0.silence == nil && $0.report?.isStateCorrupt == true }
    }

    var problemOfCorruptStates: Problem {
        let deployment = view.deployment(of: authority.status.node)
        let isEmbedded = deployment.manager == .embedded
        return Problem(
            kind: .corrupt, severity: .critical, node: nil,
            message: "the state of every member is corrupt, so none can repair the others",
            advice: "keep all data, check the disks, and restore a backup or the archive into a new cluster"
                + (isEmbedded ? " with the command restore of the program (see runRaftCommand)" : "")
                + ": see “Every state is corrupt” in the guide “Data problems”",
            command: isEmbedded ? Problem.watch : "\(deployment.daemon) restore --config FILE BACKUP")
    }

    /// The notices about states that the last scrub has not compared. A later comparison clears them.
    var problemsOfScrub: [Problem] {
        guard let last = authority.digests.last, last.isScrub else { return [] }
        let reports = members.compactMap(\.report).map { (status: $0.status, digests: $0.digests) }
        // A member warns by itself of a digest that is not reproducible.
        let incomparable = membership.audit.excludedDigests(at: last.index, of: reports)
            .filter { $0.value != .irreproducible && $0.value != .untested }
        // Corruption is a problem of its own.
        let skipped = members.compactMap { row -> (id: NodeID, reason: String)? in
            guard let report = row.report, !report.isCorrupt,
                case .missing(let reason) = incomparable[row.id]?.digest
                    ?? report.digests.first(where: { $0.index == last.index })?.digest
            else { return nil }
            return (row.id, reason)
        }
        guard let first = skipped.first else { return [] }
        let nodes = "node\(skipped.count == 1 ? "" : "s") \(Self.list(skipped.map(\.id)))"
        let notice = Problem(
            kind: .notCompared, severity: .notice, node: nil,
            message: "the last scrub did not compare \(nodes); node \(first.id): \(first.reason)",
            advice: "compare the states " + (incomparable.isEmpty ? "by hand" : "when the upgrade is complete"),
            command: "raftctl verify")
        return [notice]
    }
}
