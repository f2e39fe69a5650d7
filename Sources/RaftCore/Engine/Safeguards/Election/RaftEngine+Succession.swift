import RaftMembership

/// Measures how long one log position lags behind another, advancing one.
struct Lag: Hashable, Sendable {
    private var goal = LogIndex.zero
    private var since: Instant?
    /// The time that it took to reach the previous goal.
    private var previous = UInt64.max

    /// Sets `next` as the new goal, if the last one is reached.
    mutating func update(reached: LogIndex, next: LogIndex, at now: Instant) {
        guard reached >= goal else { return }
        previous = since.map { now - $0 } ?? .max
        goal = next
        since = now
    }

    /// Returns the time for which the current goal has not been reached.
    func waited(at now: Instant) -> UInt64 { now - (since ?? now) }

    /// Returns whether the previous goal was reached within `span`, and the current one still can be.
    func isWithin(_ span: UInt64, at now: Instant) -> Bool { max(previous, waited(at: now)) <= span }
}

// The choice of a successor when this leader steps down (rule T3). Whether a better leader is worth a transfer is
// decided outside the engine.
extension RaftEngine {
    /// The slots of the voters that are in contact and could take over, best first. The lower slot wins among equals.
    var successors: [Int] {
        let slots = membership.members.indices.filter { mayLead($0) && isResponsive($0) }
        return slots.sorted { rank($1).lexicographicallyPrecedes(rank($0)) }
    }

    /// Whether voters of the established release make better leaders than others.
    ///
    /// That holds until a quorum serves with other releases. The cluster then works without the remaining voters, and
    /// the last of them would otherwise have to lead however slow it is (rule T4).
    var prefersEstablishedRelease: Bool {
        let own = ownSlot
        return !quorum.isSatisfied { slot in
            let fitness = slot == own ? condition.fitness : peers[slot].fitness
            return fitness.runsOtherRelease && eligibility(of: slot).serves && (slot == own || isResponsive(slot))
        }
    }

    /// Returns whether a member is another voter, and has reported nothing that keeps it from leading.
    func mayLead(_ slot: Int) -> Bool {
        let record = membership.members[slot]
        guard record.member != member else { return false }
        return membership.voters.contains(record.member.id) && obstacleToTakingOver(slot) == nil
    }

    /// Returns the fault for which a peer must not take over from this leader; nil if there is none (rule H8).
    func obstacleToTakingOver(_ slot: Int) -> String? {
        let peer = eligibility(of: slot)
        return peer.mayTakeOver(from: eligibility) ? nil : peer.reason(for: peers[slot].member.id)
    }

    /// Returns the criteria for ranking a successor, the most important first.
    private func rank(_ slot: Int) -> [UInt64] {
        let fitness = peers[slot].fitness
        let peer = eligibility(of: slot)
        let hasPreferredRelease = !fitness.runsOtherRelease || !prefersEstablishedRelease
        let merits = [
            isUpToDate(slot), peer.grade > .impaired, peer.serves, peer.hasSpace, hasPreferredRelease, peer.stores,
            !fitness.isSlow,
        ]
        let counts = [UInt64(fitness.dialledVoters), UInt64(fitness.priority), peers[slot].matchIndex.rawValue]
        return merits.map { $0 ? 1 : 0 } + counts
    }

    /// Returns whether a peer has all committed entries, or gets them within an election timeout. Under load, a healthy
    /// peer nearly always lacks the last few.
    func isUpToDate(_ slot: Int) -> Bool {
        peers[slot].matchIndex >= commitIndex
            || peers[slot].times.lag.isWithin(options.electionTimeout.upperBound, at: now)
    }

    /// Measures for how long each peer has lacked committed entries. Runs with each heartbeat.
    mutating func measureLag() {
        for slot in progress.indices where slot != ownSlot {
            let match = peers[slot].matchIndex
            leadership.progress[slot].times.lag.update(reached: match, next: commitIndex, at: times.now)
        }
    }
}
