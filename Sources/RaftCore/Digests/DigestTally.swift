package import RaftMembership

/// The count of the members' digests at one entry, which decides which state is right (rules C16, H4).
package struct DigestTally: Hashable, Sendable {
    /// The digest of the right state; nil if none has a majority.
    package let majority: UInt64?
    /// Whether members that are not quarantined disagree.
    package let isSplit: Bool

    /// - Parameters:
    ///   - hashes: The digests of the members that were compared.
    ///   - copiedAt: Returns the position of the last snapshot that a member has installed, if there was one.
    package init(_ hashes: [NodeID: UInt64], in membership: Membership, copiedAt: (NodeID) -> LogIndex?) {
        let audit = membership.audit
        let full = membership.members.filter { !$0.isWitness }.map(\.member.id)
        let counted = full.filter { !audit.isQuarantined($0) }
        let voters = counted.filter { membership.isVoter($0) }
        let values = counted.compactMap { hashes[$0] }
        isSplit = values.contains { $0 != values[0] }
        guard isSplit else {
            majority = 2 * voters.count { hashes[$0] != nil } > voters.count ? values.first : nil
            return
        }
        // A copy is no second opinion. Otherwise a leader that has silently diverged seeds a new host, and the two
        // outvote the only correct state.
        let independent = voters.filter { copiedAt($0) ?? .zero <= audit.unanimousAt }
        // A single voter is no more likely to be right than its learner.
        let needed = max(2, full.count { membership.isVoter($0) } / 2 + 1)
        majority = values.first { value in independent.count { hashes[$0] == value } >= needed }
    }
}
