import RaftMembership

/// A node that was removed from the effective configuration. It is tracked until it acknowledges its removal.
package struct Departure: Hashable, Sendable {
    /// The index of the configuration that leaves it out.
    var configuration: LogIndex
    var addresses: [String]
    /// The first round whose reply shows that the node knows of its removal.
    var confirmingRound: UInt64?
}

// Members that leave the cluster. The leader notifies a removed node of its removal; the node trusts only a committed
// configuration, and then stops (rules M4, M6).
extension RaftEngine {
    /// The time for which a leader tries to tell a node of its committed removal, in nanoseconds.
    var departureTimeout: UInt64 { 16 * options.electionTimeout.upperBound }

    /// The nodes outside the configuration that a leader communicates with: new members and removed members.
    package var nonMemberPeers: [FormationMember] {
        let departing = progress.compactMap { peer in
            peer.departure.map { FormationMember(id: peer.member.id, addresses: $0.addresses) }
        }
        return (change?.unanswered ?? []) + departing
    }

    /// Records that a heartbeat told a removed node the commit index. A reply to the next round, or to a later one,
    /// then shows that the node knows of its removal.
    mutating func recordDeparture(_ slot: Int, told commit: LogIndex) {
        guard let departure = peers[slot].departure, departure.confirmingRound == nil,
            commit >= departure.configuration
        else { return }
        let next = readRound + 1
        peers[slot].departure?.confirmingRound = next
    }

    /// Removes the progress of removed nodes that know of their removal, or that did not confirm it in time (rule M6).
    mutating func expireDepartures() {
        var hasChanged = false
        for slot in progress.indices.reversed() {
            guard let departure = peers[slot].departure else { continue }
            // Before the commit there is nothing to tell, however long that takes.
            if commitIndex < departure.configuration {
                peers[slot].times.departBy = now + departureTimeout
            }
            let knows = departure.confirmingRound.map { peers[slot].confirmedRound >= $0 } ?? false
            guard knows || now >= peers[slot].times.departBy else { continue }
            if !knows {
                effects.append(.trace(.departureGivenUp(peers[slot].member.id)))
            }
            leadership.highestDepartedAttempt = max(leadership.highestDepartedAttempt, peers[slot].attempt)
            leadership.progress.remove(at: slot)
            hasChanged = true
        }
        if hasChanged {
            cancelOrphanedSnapshotTransfers()
            effects.append(.membershipChanged)
        }
    }

    /// Cancels the snapshot transfers to nodes that the leader no longer communicates with.
    mutating func cancelOrphanedSnapshotTransfers() {
        let known = progress.map(\.member)
        leadership.transfers.removeAll { !known.contains($0.member) }
        leadership.transferBackoffs.removeAll { !known.contains($0.member) }
    }

    // MARK: The removed node

    /// Notifies a node that it was removed, if a committed configuration leaves it out (rule M6). This happens when the
    /// node connects or asks for votes, whatever the answer to its request is. Learners never ask for votes.
    /// - Parameter number: The nonce of the peer's query; zero if the notice is unsolicited.
    mutating func notifyIfRemoved(_ peer: Member, answering number: UInt64 = 0) {
        let known = committed
        guard !isMember(peer), !known.membership.isEmpty, known.membership.highestIncarnations.contains(peer) else {
            return
        }
        send(.removed(Removed(configuration: known.id, answers: number)), to: peer)
    }

    mutating func receive(_ message: Removed, from sender: Member) {
        let named = configurations.last(naming: member)?.id ?? configurations.lastNamed
        guard !isRemoved, named > .zero, message.configuration.index > named.index else { return }
        let isAnswer = message.answers == queryNonce || (message.answers == election.campaign && election.campaign > 0)
        guard isAnswer else {
            // The sender's information may be old, so ask all members (rule N6). A reply that comes too late is resent
            // at the next campaign.
            if message.answers == 0 {
                queryMembership(from: [sender.id] + others.map(\.id).filter { $0 != sender.id })
            }
            return
        }
        configurations.recordRemoval(by: message.configuration)
        becomeFollower(of: nil)
        becameRemoved(by: message.configuration)
    }

    mutating func becameRemoved(by configuration: LogID) {
        effects.append(.trace(.removed(by: configuration)))
        effects.append(.membershipChanged)
    }
}
