import RaftMembership

/// Decides how long a stopping node keeps running, and when it transfers its leadership (rule M15).
///
/// The node does not change the membership itself. It reports that it is stopping, and the leader's autopilot demotes
/// it. The leader has said beforehand whether that is worth waiting for, so a node without a substitute stops at once.
struct ShutdownPolicy: Sendable {
    enum Decision: Hashable {
        case wait
        case transferLeadership
        /// The node may shut down. The failure says what it could not hand over.
        case stop(failure: String?)
    }

    /// The time between two decisions, in nanoseconds.
    static let interval: UInt64 = 10_000_000

    private let start: Instant
    private let timeout: UInt64
    /// The last decision at which this node was the leader.
    private var led: (term: Term, time: Instant)?

    init(within timeout: UInt64, at now: Instant) {
        start = now
        self.timeout = timeout
    }

    mutating func decide(_ engine: RaftEngine, offer: HandoverOffer, at now: Instant) -> Decision {
        guard !engine.hasFailed else { return .stop(failure: nil) }
        let leads = engine.role == .leader
        if leads {
            led = (engine.term, now)
        }
        // The old voters must elect a leader until the final configuration is committed (§6).
        let votes = engine.configurations.all.contains { $0.membership.isVoter(engine.member) }
        // The offer lapses during an election, and until the new leader has heard from the spares.
        let isAwaited = offer.wasOpen(within: votes ? 3 * engine.options.electionTimeout.upperBound : 0, at: now)
        let hasTime = now - start < timeout

        if hasTime, engine.leaderTransfer != nil { return .wait }
        if hasTime, leads {
            // A demoted leader transfers by itself (M4), and by then knows which other voters are stopping too. Half
            // of the time is reserved for a transfer, in case the demotion does not come.
            if isAwaited, now - start < timeout / 2 { return .wait }
            if !engine.successors.isEmpty { return .transferLeadership }
            if mayGetSuccessor(engine) { return .wait }
        }
        if hasTime, isAwaited { return .wait }

        if let led, leads || engine.leader == nil, engine.membership.voters.count > 1 {
            // The transfer ends when the successor campaigns, but that one may still need this node's vote.
            let isElecting = engine.term > led.term && now - led.time < engine.options.electionTimeout.upperBound
            return hasTime && isElecting ? .wait : .stop(failure: "no other voter has taken over the leadership")
        }
        return .stop(failure: isAwaited && votes ? "no other member has taken over the vote" : nil)
    }

    /// Returns whether a voter keeps running that may become able to lead.
    private func mayGetSuccessor(_ engine: RaftEngine) -> Bool {
        engine.membership.members.indices.contains { slot in
            slot != engine.ownSlot && engine.quorum.contains(slot) && engine.isResponsive(slot)
                && engine.eligibility(of: slot).mayRecoverSoon
        }
    }
}

/// The leader's request that this node wait for a handover of votes before it shuts down (rule M15).
struct HandoverOffer {
    private var isOpen = false
    private var closedAt: Instant?

    mutating func update(isOpen: Bool, at now: Instant) {
        if self.isOpen, !isOpen {
            closedAt = now
        }
        self.isOpen = isOpen
    }

    /// Returns whether the offer is open, or was less than `span` nanoseconds ago.
    func wasOpen(within span: UInt64, at now: Instant) -> Bool { isOpen || closedAt.map { now - $0 < span } == true }

    /// Returns the members to which this node makes the offer; none unless it leads with the autopilot.
    static func recipients(_ engine: inout RaftEngine, at now: Instant) -> [NodeID] {
        guard let minimum = engine.autopilotVoters?.lowerBound, engine.membership.members.count > minimum,
            let view = engine.leaderView(at: now)
        else { return [] }
        let members = view.membership.members.map(\.member.id)
        // A change in progress may need any vote, also that of a learner which it promotes.
        if engine.change?.goal != nil || !engine.configurations.isSettled || view.membership.isJoint { return members }
        return members.filter { view.expectsHandover(ifStopping: $0, minimumVoters: minimum) }
    }
}
