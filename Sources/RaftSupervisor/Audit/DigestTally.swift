package import RaftCore
package import RaftMembership

/// The tally of the members' digests at one entry, which decides which state is correct (rules C16, H4, H7).
///
/// A *reference* is a voter that is not quarantined, runs the established release, and has no inherited state. It has
/// the state that clients have seen, unless it is corrupt. So nodes of a new release never outvote the references, and
/// a reference never overwrites a state without a majority.
///
/// Two members of a new release that diverge from one reference leave the split undecided. A bad release and a corrupt
/// reference look alike there.
package struct DigestTally: Hashable, Sendable {
    private struct Ballot {
        let hash: UInt64?
        let isVoter: Bool
        let isQuarantined: Bool
        /// Whether only the established release has computed its state, for all that is known.
        let isEstablished: Bool
        /// Whether it has installed another member's snapshot since the last unanimous comparison.
        let isFromSnapshot: Bool
    }

    /// The digests of the members that were compared.
    package let hashes: [NodeID: UInt64]
    /// Whether a member's digest is still pending.
    let hasPendingDigest: Bool
    /// Whether members that are not quarantined disagree.
    let isSplit: Bool
    /// The digests of the references.
    let references: Set<UInt64>
    /// The digest of the right state; nil if none has a majority. Only this permits a repair.
    package let majority: UInt64?
    /// The digest that a member must have to stay out of quarantine, or to leave it; nil if there is none. It is that
    /// of the right state if there is one. A quarantine can be undone, so less evidence suffices for it.
    let accepted: UInt64?
    /// Whether more than half of the voters have the accepted digest, whatever their independence.
    package let isAcceptedByMost: Bool
    /// Whether a member with the accepted digest may trust a state that it has inherited from another executable.
    let confirmsInheritedState: Bool

    /// - Parameter status: Returns the status of a member, if it has sent one.
    package init(_ digests: [NodeID: StateDigest], in membership: Membership, status: (NodeID) -> RaftStatus?) {
        let audit = membership.audit
        let nodes = membership.members.map(\.member.id)
        let ballots = nodes.map { node in
            let status = status(node)
            return Ballot(
                hash: digests[node]?.hash, isVoter: membership.isVoter(node), isQuarantined: audit.isQuarantined(node),
                isEstablished: status?.isEstablished(under: audit) ?? true,
                isFromSnapshot: status?.copiedAt ?? .zero > audit.unanimousAt)
        }
        let voters = ballots.filter(\.isVoter)
        let compared = ballots.filter { $0.hash != nil && !$0.isQuarantined }
        hashes = digests.compactMapValues(\.hash)
        hasPendingDigest = nodes.contains { digests[$0]?.isPending == true }
        isSplit = Set(compared.map(\.hash)).count > 1
        references = Set(compared.filter { $0.isVoter && $0.isEstablished }.compactMap(\.hash))

        // A state from a snapshot is not independent evidence. Otherwise a leader that has silently diverged seeds a
        // new host, and the two outvote the only correct state. And a single voter is no more likely to be right than
        // its learner.
        let independent = compared.filter { $0.isVoter && !$0.isFromSnapshot }
        let candidates = independent.filter(\.isEstablished).compactMap(\.hash)
        let needed = max(2, voters.count / 2 + 1)
        majority = candidates.first { hash in independent.count { $0.hash == hash } >= needed }

        let accepted: UInt64?
        if majority != nil || hasPendingDigest {
            accepted = majority
        } else if isSplit {
            // Half of the voters may stop a faulty release: if they are wrong, no correct majority exists that the
            // quarantine could stop. Fewer look the same as one corrupt old node beside correct new ones.
            let areReferencesHalf = 2 * compared.count { $0.isVoter && $0.isEstablished } >= voters.count
            let isUnopposed = Set(compared.filter(\.isEstablished).map(\.hash)).count == 1
            accepted = areReferencesHalf && isUnopposed && !audit.isUndecided ? references.first : nil
        } else {
            // Without a reference, the voter that is missing may have the only right state.
            let isComplete = voters.allSatisfy { $0.hash != nil || $0.isQuarantined }
            accepted = !references.isEmpty || isComplete ? compared.first(where: \.isVoter)?.hash : nil
        }
        self.accepted = accepted
        let agreeing = accepted == nil ? 0 : voters.count { $0.hash == accepted }
        isAcceptedByMost = 2 * agreeing > voters.count
        // Quarantined voters count here. Otherwise two wrong states confirm each other, and then overwrite the third.
        confirmsInheritedState = agreeing == voters.count || candidates.contains { $0 == accepted }
    }

    /// Returns whether these members would be a majority if all that are not quarantined agreed.
    static func isMajorityPossible(among nodes: [NodeID], in membership: Membership, status: (NodeID) -> RaftStatus?)
        -> Bool
    {
        let digests = nodes.map { ($0, StateDigest.value(hash: 0)) }
        return DigestTally(Dictionary(digests) { first, _ in first }, in: membership, status: status).majority != nil
    }
}

extension RaftStatus {
    /// Returns whether the node runs the established release, and has no inherited state (rule H7).
    func isEstablished(under audit: StateAudit) -> Bool {
        !audit.isOtherRelease(executable) && hasInheritedState != true
    }
}
