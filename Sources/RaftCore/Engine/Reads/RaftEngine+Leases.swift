import RaftMembership

// The lease of a leader (D§6.4.1, rule R4): a quorum has promised to vote for no other node, so no other node can lead
// until the lease expires. A voter's promise starts when it receives a request. The leader counts from the time when it
// sent the request, which is earlier.
extension RaftEngine {
    /// The time when this leader's lease expires, by its own clock; the origin if it has no lease. It is computed after
    /// each step from the promises of a quorum in the effective configuration.
    var endOfLease: Instant {
        guard role == .leader, isServing, options.leaseDrift < 100, !isLeaseRevoked else { return .origin }
        // Copied once, because the search reads each peer several times.
        let peers = progress
        let own = ownSlot
        let promised = quorum.greatestReached(lowest: Instant.origin) { slot in
            slot == own ? .distantFuture : peers[slot].promiseExpiry
        }
        return min(promised, diskDeadline)
    }

    /// The time when the oldest pending write is late. After that, this leader may have to step down at any heartbeat,
    /// so its lease expires (rule D5). `distantFuture` if the others cannot elect a leader without it.
    private var diskDeadline: Instant {
        guard let oldest = times.writes.first, canOthersElect else { return .distantFuture }
        return oldest.submitted + options.diskStall + 1
    }

    /// Returns the latest time at which this node is known to have been the leader: a quorum has acknowledged messages
    /// sent at that time or later.
    func confirmedSince() -> Instant {
        let own = ownSlot
        return quorum.greatestReached(lowest: Instant.origin) { slot in
            if slot == own { return now }
            return peers[slot].isSuspect ? .origin : peers[slot].times.acknowledged ?? .origin
        }
    }

    /// Revokes this leader's lease for the rest of the term, because another node was told to take over (rule R5).
    mutating func revokeLease() {
        guard role == .leader, !isLeaseRevoked else { return }
        leadership.isLeaseRevoked = true
        effects.append(.trace(.leaseSuspended(term)))
    }

    // MARK: Promises of peers

    mutating func recordAcknowledgement(heartbeat round: UInt64, promise: UInt64, by slot: Int) {
        guard let sent = peers[slot].times.heartbeat.answer(round) else { return }
        peers[slot].times.roundTrip = now - sent
        effects.append(.roundTrip(peers[slot].member.id, nanoseconds: now - sent))
        renewPromise(of: slot, promise, sentAt: sent)
    }

    mutating func recordAcknowledgement(request sequence: UInt64, promise: UInt64, by slot: Int) {
        guard let sent = peers[slot].times.request.answer(sequence) else { return }
        renewPromise(of: slot, promise, sentAt: sent)
    }

    private mutating func renewPromise(of slot: Int, _ promise: UInt64, sentAt sent: Instant) {
        let counted = promise / 100 * UInt64(100 - options.leaseDrift)
        peers[slot].times.renewPromise(of: counted, sentAt: sent)
    }
}
