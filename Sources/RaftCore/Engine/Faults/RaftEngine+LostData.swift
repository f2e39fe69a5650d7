import RaftMembership

// Nodes that have lost their data. They return with a new incarnation, which the leader puts in the place of the old
// one (rules M10, M11).
extension RaftEngine {
    /// Stops this node from voting, acknowledging and leading, or allows it again.
    mutating func setMayHaveLostData(_ mayHaveLostData: Bool) {
        joining.mayHaveLostData = mayHaveLostData
        guard mayHaveLostData else { return }
        becomeFollower(of: nil)
        election.removeOwedVote()
        following = Following(verified: following.verified)
    }

    /// Whether a rejection by `peer` can show that this node has lost data (rule M10): `peer` is a member, and this
    /// node is not the only voter. Always true before the node has a configuration.
    func mayBeToldOfAmnesia(by peer: NodeID) -> Bool {
        if membership.isEmpty { return true }
        guard membership.slot(of: peer) != nil || committed.membership.slot(of: peer) != nil else { return false }
        return membership.isJoint || membership.voters != [member.id]
    }

    /// Returns whether this leader hears from exactly this member, and has never found that it lacks entries which it
    /// had acknowledged (rule M10).
    func trusts(_ peer: Member) -> Bool {
        guard role == .leader, let slot = peerSlot(of: peer) else { return false }
        return isInTouch(slot) && !peers[slot].wasSuspect && peers[slot].matchIndex >= termStart
    }

    // MARK: Members that return

    /// Records a node that the transport found at its address, and begins to replace an earlier incarnation of it.
    mutating func reached(_ peer: Member, knowing versions: Versions) {
        knownPeers.recordVersions(versions, of: peer.id)
        guard peer.id != member.id else { return }
        knownPeers.recordIncarnation(of: peer, in: membership)
        if isReturned(peer) { advanceMembership() }
    }

    /// Whether the configuration names an earlier incarnation of this node.
    private func isReturned(_ peer: Member) -> Bool {
        guard let slot = membership.slot(of: peer.id) else { return false }
        let recorded = membership.members[slot].member.incarnation
        return recorded < peer.incarnation && peer.incarnation.canFollow(recorded)
    }

    /// Replaces members that returned with a new incarnation. The old incarnation first loses its vote, then its place
    /// in the configuration; the new one then gets that vote like any other learner that awaits promotion. Each step
    /// can be continued from the configuration alone, so any leader can finish it.
    /// Returns true if a step was appended.
    mutating func readmitReturned() -> Bool {
        guard leaderTransfer == nil else { return false }
        for peer in knownPeers.incarnations where isReturned(peer) {
            guard let slot = progress.firstIndex(where: { $0.member.id == peer.id && $0.departure == nil }),
                let heard = peers[slot].times.lastHeard,
                // If the old incarnation still answers, a second process uses a copy of its data.
                now - heard > options.electionTimeout.upperBound
            else { continue }
            guard let next = membership.demoting(lost: peer.id) ?? membership.replacing(peer) else { continue }
            effects.append(.trace(.memberReturned(peer)))
            append(next)
            return true
        }
        return false
    }

    // MARK: Incarnations that were used before (rule M11)

    /// Tells connected nodes that their id had a higher incarnation than theirs. A node that lost both its data and its
    /// mark cannot know that. The notice may be lost, so it is repeated several times for each connection.
    mutating func notifyOutdated() {
        let isRepeatDue = now >= times.outdatedNotice
        for peer in knownPeers.incarnations {
            let sent = knownPeers.outdatedNotices[peer.id] ?? 0
            guard sent == 0 || isRepeatDue, notifyIfOutdated(peer) else { continue }
            if sent == 0, let highest = highestIncarnation(above: peer) {
                effects.append(.trace(.outdatedIncarnationMet(peer, highest: highest)))
            }
            knownPeers.countOutdatedNotice(to: peer)
            times.outdatedNotice = now + options.electionTimeout.upperBound
        }
    }

    /// - Returns: whether the incarnation of `peer` is outdated and the peer was told so.
    @discardableResult
    mutating func notifyIfOutdated(_ peer: Member, answering number: UInt64 = 0) -> Bool {
        // If the recorded member still answers, `peer` is a different node that was started with the same id.
        guard role == .leader, let highest = highestIncarnation(above: peer),
            !progress.indices.contains(where: { peers[$0].member.id == peer.id && isHeard($0) })
        else { return false }
        send(.outdatedIncarnation(OutdatedIncarnation(highest: highest, answers: number)), to: peer)
        return true
    }

    /// Returns the highest incarnation known for the id of `peer`; nil if `peer` is not older than that.
    private func highestIncarnation(above peer: Member) -> Incarnation? {
        membership.highestIncarnations.first { $0.id == peer.id && $0 > peer }?.incarnation
    }

    /// Takes the next incarnation, because the id of this node had a higher one before.
    ///
    /// The node keeps its incarnation if a configuration names this very member: its votes and acknowledgements may
    /// count.
    mutating func receive(
        _ message: OutdatedIncarnation, from sender: Member, to addressee: Member
    ) {
        // A wrong number must not use up the incarnations of this id.
        guard message.highest.canFollow(.unknown) else { return }
        guard addressee == member, message.highest >= member.incarnation, formation?.forming == nil, !isRemoved,
            configurations.last(naming: member) == nil
        else { return }
        let isAnswer = message.answers == question || message.answers > 0 && message.answers == formation?.nonce
        guard isAnswer else { return ask([sender.id]) }

        let former = member
        let next = Member(id: former.id, incarnation: message.highest.next(random: times.random.next()))
        hard.member = next
        // The node uses the new identity towards peers only when it is durable.
        joining.replace(former, with: next)
        effects.append(.trace(.incarnationRaised(from: former.incarnation, toldBy: sender)))
        persist(hardStateChanged: true)
    }
}
