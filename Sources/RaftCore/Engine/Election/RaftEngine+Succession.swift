import RaftMembership

/// The backoff state that prevents leadership from flapping between nodes (rule T3). It survives the loss of
/// leadership.
struct Succession: Sendable {
    /// The time without a leadership transfer after which the backoff is reset, in nanoseconds.
    private static let forgetting: UInt64 = 600_000_000_000

    /// The term whose leadership a caller gave to this node. Priorities do not end that leadership.
    var chosenTerm = Term.zero
    /// The time before which this node starts no leadership transfer to a better leader.
    private(set) var pauseEnd = Instant.origin
    private var pause: UInt64 = 0

    /// Starts no leadership transfer before `time`.
    mutating func postpone(until time: Instant) { pauseEnd = max(pauseEnd, time) }

    /// Starts the backoff after a leadership transfer, successful or not. It doubles each time, up to a limit.
    mutating func startPause(at now: Instant, unit: UInt64) {
        if now > pauseEnd + Self.forgetting { pause = 0 }
        pause = min(2 * max(pause, unit), 1024 * unit)
        pauseEnd = now + pause
    }
}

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

// The choice of a successor, and leadership transfers to a better leader: one with a higher priority or a much faster
// disk (rule T3). One function decides on both, so that they cannot work against each other.
extension RaftEngine {
    /// Returns the slot of the best voter to take over, among those that are in contact, can serve clients and are not
    /// witnesses. The first slot wins among equals.
    func bestSuccessor(where isEligible: (Int) -> Bool = { _ in true }) -> Int? {
        var best: Int?
        for slot in membership.members.indices {
            let record = membership.members[slot]
            guard !record.isWitness, record.member != member, membership.voters.contains(record.member.id),
                isInTouch(slot), obstacleToServing(slot) == nil, isEligible(slot)
            else { continue }
            if best.map({ rank(slot) > rank($0) }) ?? true { best = slot }
        }
        return best
    }

    /// Returns the criteria for ranking a successor, the most important first.
    private func rank(_ slot: Int) -> (Int, Int, Int, UInt8, LogIndex) {
        let fitness = peers[slot].fitness
        return (
            isUpToDate(slot) ? 1 : 0, fitness.isLowOnSpace ? 0 : 1, fitness.isSlow ? 0 : 1, fitness.priority,
            peers[slot].matchIndex
        )
    }

    /// Returns whether a peer has all committed entries, or gets them within an election timeout. Under load, a healthy
    /// peer nearly always lacks the last few.
    func isUpToDate(_ slot: Int) -> Bool {
        peers[slot].matchIndex >= commitIndex
            || peers[slot].times.lag.isWithin(options.electionTimeout.upperBound, at: now)
    }

    /// Transfers leadership to a voter that has been the better leader for some time. Runs with each heartbeat.
    mutating func transferToBetterVoter() {
        guard role == .leader else { return }
        let isForDisk = isDiskTheBottleneck
        for slot in progress.indices where slot != ownSlot {
            let match = peers[slot].matchIndex
            let commit = commitIndex
            let now = self.now
            peers[slot].times.lag.update(reached: match, next: commit, at: now)
            let isBetter =
                (isForDisk ? hasMuchFasterDisk(slot) : isPreferred(slot)) && !peers[slot].fitness.isDelayed
                && isInTouch(slot) && isUpToDate(slot) && obstacleToServing(slot) == nil
                && !peers[slot].fitness.isLowOnSpace
            let since: Instant? = isBetter ? peers[slot].times.betterSince ?? now : nil
            peers[slot].times.betterSince = since
        }
        guard let slot = bestSuccessor(where: { peers[$0].times.betterSince != nil }),
            let since = peers[slot].times.betterSince, now - since >= options.probation,
            now >= times.succession.pauseEnd, mayTransferLeadership(isForDisk: isForDisk)
        else { return }
        times.succession.startPause(at: now, unit: options.probation)
        let own = condition.fitness
        let other = peers[slot].fitness
        let reason =
            isForDisk
            ? "a write to disk takes \(own.writeTime / 1_000_000) ms here and \(other.writeTime / 1_000_000) ms there"
            : "its raft.electionPriority is \(other.priority), and that of this node is \(own.priority)"
        begin(LeaderTransfer(id: nil, target: peers[slot].member, givesUp: false), because: reason)
    }

    /// Returns whether a leadership transfer would interrupt nothing more important.
    private func mayTransferLeadership(isForDisk: Bool) -> Bool {
        guard leaderTransfer == nil, change == nil, configurations.isSettled, !condition.fitness.isStopping else {
            return false
        }
        // The next leader would send its own snapshot from the beginning.
        return isForDisk || !progress.indices.contains { peers[$0].mode == .snapshot && isInTouch($0) }
    }

    /// Returns whether a peer should lead because of its priority. A peer whose disk could cost it the leadership again
    /// is not preferred.
    private func isPreferred(_ slot: Int) -> Bool {
        let fitness = peers[slot].fitness
        return fitness.priority > condition.fitness.priority && term != times.succession.chosenTerm
            && !fitness.isSlow && fitness.writeTime <= options.slowWrite
            && (peers[slot].times.roundTrip ?? 0) <= options.longRoundTrip
    }

    /// Whether this leader's disk is slow, and a quorum without it is much faster. A leader answers its callers only
    /// when their entries are on its own disk (rule C6).
    private var isDiskTheBottleneck: Bool {
        guard condition.fitness.hasSlowDisk, condition.fitness.writeTime > options.slowWrite else { return false }
        let own = ownSlot
        return quorum.isSatisfied { $0 != own && isInTouch($0) && hasSpaceToLead($0) && hasMuchFasterDisk($0) }
    }

    private func hasMuchFasterDisk(_ slot: Int) -> Bool {
        4 * peers[slot].fitness.writeTime <= condition.fitness.writeTime
    }
}
