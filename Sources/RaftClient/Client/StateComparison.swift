package import RaftCore
public import RaftMembership

/// The result of ``RaftClient/verify(timeout:)``: the digests of the members' states at one entry of the log.
public struct StateComparison: Hashable, Sendable {
    /// One member's part in a comparison.
    public struct Member: Hashable, Sendable {
        public let id: NodeID
        /// The digest of its state; nil if it was not compared.
        public let digest: UInt64?
        /// The reason why it was not compared; nil if it was.
        public let reason: String?
        /// The highest version of the state machine that its program knows, and the library of that state machine, such
        /// as `version 2 with SQLite 3.40.1`. Nil if it has sent no report.
        public fileprivate(set) var release: String?
    }

    /// The entry after which the states were compared.
    public let index: LogIndex
    /// The configuration of the cluster.
    public let membership: Membership
    /// All members, in the order of `membership`.
    public let members: [Member]
    private let tally: DigestTally
    /// Whether digests differ that count only in a retest (rule C16).
    let needsRetest: Bool

    package init(index: LogIndex, membership: Membership, digests: [NodeID: StateDigest], reports: [MemberReport] = [])
    {
        self.index = index
        self.membership = membership
        let excluded = membership.audit.excludedDigests(at: index, of: reports.map { ($0.status, $0.digests) })
        needsRetest = excluded.values.contains(.untested)
        let digests = digests.merging(excluded.mapValues(\.digest)) { $1 }
        tally = DigestTally(digests, in: membership) { node in reports.first { $0.status.node == node }?.status }
        members = membership.members.map { record in
            let id = record.member.id
            var member =
                switch digests[id] {
                case .value(let digest): Member(id: id, digest: digest, reason: nil)
                case .pending(let reason): Member(id: id, digest: nil, reason: "it timed out, and \(reason)")
                case .missing(let reason): Member(id: id, digest: nil, reason: reason)
                case nil: Member(id: id, digest: nil, reason: "it has sent no report")
                }
            member.release = reports.first { $0.status.node == id }.map { report in
                "version \(report.programVersion)" + (report.status.library.map { " with \($0)" } ?? "")
                    + (membership.audit.isOtherRelease(report.status.executable) ? " (not established)" : "")
            }
            return member
        }
    }

    /// The members that were compared, grouped by equal states. More than one group means that the states have
    /// diverged.
    public var groups: [[NodeID]] {
        var groups: [[Member]] = []
        for member in members where member.digest != nil {
            if let position = groups.firstIndex(where: { $0[0].digest == member.digest }) {
                groups[position].append(member)
            } else {
                groups.append([member])
            }
        }
        return groups.map { $0.map(\.id) }
    }

    /// The group that has more than half of the voters, compared or not; nil if there is none.
    ///
    /// If states diverge, it needs at least two voters, and one of the established release among them (rule H7).
    /// Quarantined members do not count then. Nor does a member that has installed a snapshot since all were last found
    /// equal, because it only repeats its source (rule H4).
    public var majority: [NodeID]? {
        guard groups.count > 1 else { return tally.isAcceptedByMost ? groups.first : nil }
        return tally.majority.map { digest in members.filter { $0.digest == digest }.map(\.id) }
    }

    /// The members whose state diverges from that of the majority. Empty if there is no majority.
    public var diverged: [NodeID] {
        guard let majority else { return [] }
        return members.filter { $0.digest != nil && !majority.contains($0.id) }.map(\.id)
    }

    /// Whether the members that were compared run different releases.
    package var hasDifferentReleases: Bool { Set(members.filter { $0.digest != nil }.compactMap(\.release)).count > 1 }

    /// The members that were not compared.
    public var missing: [NodeID] { members.filter { $0.digest == nil }.map(\.id) }

    /// Whether every member was compared, and all states are equal.
    public var isVerified: Bool { groups.count == 1 && missing.isEmpty }
}
