package import RaftMembership

/// The count of the members' digests at one entry, which decides which state is right (rules C16, H4, H7).
package struct DigestTally: Hashable, Sendable {
    /// The digest of the right state; nil if none has a majority.
    package let majority: UInt64?
    /// Whether members that are not quarantined disagree.
    package let isSplit: Bool
    /// The members whose digests decide, whether or not they have one.
    let deciders: [NodeID]

    /// - Parameters:
    ///   - hashes: The digests of the members that were compared.
    ///   - status: Returns the status of a member, if it has sent one.
    package init(_ hashes: [NodeID: UInt64], in membership: Membership, status: (NodeID) -> RaftStatus?) {
        let audit = membership.audit
        let counted = membership.members.map(\.member.id).filter { !audit.isQuarantined($0) }
        let voters = counted.filter { membership.isVoter($0) }
        isSplit = Set(counted.compactMap { hashes[$0] }).count > 1
        // New nodes must never outvote the state that clients have seen.
        let established = counted.filter { !audit.isOtherRelease(status($0)?.executable) }
        // Nor must nodes that were rolled back with the wrong state of such a release.
        let proven = established.filter { status($0)?.hasInheritedState != true }
        let hasProvenVoter = proven.contains { membership.isVoter($0) && status($0)?.halt == nil }
        deciders = hasProvenVoter ? proven : established
        let judges = deciders.filter { membership.isVoter($0) }
        let values = judges.compactMap { hashes[$0] }
        // Once states have diverged without a majority, the last node to be upgraded is no more right than the others.
        let isContested = Set(deciders.compactMap { hashes[$0] }).count > 1 || isSplit && audit.isUndecided
        guard isContested else {
            // Voters of a release that cannot be compared must not keep a repaired member in quarantine.
            let compared = voters.count { hashes[$0] != nil }
            let hasQuorum = 2 * compared > voters.count || 2 * values.count > judges.count
            majority = isSplit || hasQuorum ? values.first : nil
            return
        }
        // A copy is no second opinion. Otherwise a leader that has silently diverged seeds a new host, and the two
        // outvote the only correct state.
        let independent = judges.filter { status($0)?.copiedAt ?? .zero <= audit.unanimousAt }
        // A single voter is no more likely to be right than its learner.
        let needed = max(2, membership.members.count { membership.isVoter($0.member.id) } / 2 + 1)
        majority = values.first { value in independent.count { hashes[$0] == value } >= needed }
    }
}
