package import RaftCore
package import RaftMembership

/// The part of a member's report that concerns its state.
package struct StateEvidence: Sendable {
    let status: RaftStatus
    let digests: [IndexedDigest]
    /// The entry whose command not all members have refused; nil if this one knows of none (rule C7).
    let disputedEntry: LogIndex?

    /// - Parameter digests: The latest digests, taken no earlier than the status.
    package init(_ status: RaftStatus, digests: [IndexedDigest], disputedEntry: LogIndex? = nil) {
        self.status = status
        self.disputedEntry = disputedEntry
        // A digest that is newer than the status may come from a snapshot which the status does not show yet.
        self.digests = digests.filter { $0.index <= status.appliedIndex }
    }

    var node: NodeID { status.node }
    var copiedAt: LogIndex { status.copiedAt ?? .zero }
    var isComputing: Bool { digests.contains(where: \.digest.isPending) }
    /// The entry of the last comparison in which this process has taken part; zero if there was none.
    var lastCompared: LogIndex { digests.last?.index ?? .zero }

    subscript(index: LogIndex) -> IndexedDigest? { digests.first { $0.index == index } }
}

extension RaftStatus {
    /// Returns whether this member's program may send the snapshot that repairs another member.
    ///
    /// It must be the same program, or a repair could hide a difference between the two. But once a release has been
    /// blamed, the repair is the way to test its successor, which may be a new build.
    package func mayRepair(_ other: Self, under verdict: StateAudit.Verdict) -> Bool {
        let isSameProgram = executable != nil && executable == other.executable
        return library == other.library && (isSameProgram || verdict.blamedRelease != nil)
    }
}
