/// The settings of ``AutopilotPolicy``.
package struct AutopilotOptions: Hashable, Sendable {
    /// The bounds of the number of voters, including witnesses.
    package var voters: ClosedRange<Int>
    /// The silence after which a member is dead.
    package var deadAfter: Duration
    /// The time for which a learner must be caught up to get a vote, and a voter silent to lose its vote in a swap.
    package var stabilization = Duration.seconds(10)
    /// The longest time for which a failed change is not retried. The backoff starts at 2 s, and doubles.
    package var backoff = Duration.seconds(60)

    package init(voters: ClosedRange<Int>, deadAfter: Duration) {
        self.voters = voters
        self.deadAfter = deadAfter
    }

    /// The reason why these options are invalid, beginning with the name of the option; nil if they are valid.
    package var problem: String? {
        if voters.lowerBound < 1 || voters.upperBound > Membership.maximumMembers {
            return "voters must be between 1 and \(Membership.maximumMembers)"
        }
        return deadAfter < .seconds(1) ? "deadAfter must be at least 1s" : nil
    }
}

/// Maps a leader's view and the discovered nodes to at most one membership change (rule M13).
///
/// It does no I/O, has no clock and persists nothing. Its timers are sampled, so call ``decide(_:candidates:)`` about
/// once a second.
package struct AutopilotPolicy: Sendable {
    /// The rules, in the order of their precedence.
    package enum Rule: String, CaseIterable, Sendable {
        case add, swap, promote, remove
    }

    /// A membership change that a rule asks for.
    package struct Change: Hashable, Sendable {
        package let rule: Rule
        /// The node that is added, gets a vote, or is removed.
        package let member: Member
        package let changes: [MembershipChange]
        /// The action and its reason, in one line.
        package let reason: String

        package var node: NodeID { member.id }
    }

    package enum Decision: Hashable, Sendable {
        /// Make this change, if the configuration is still that of the view.
        case change(Change)
        /// No rule applies until the condition in this line clears.
        case wait(String)
        /// All members respond, and no learner is needed as a voter.
        case idle
    }

    private struct Failure {
        let change: Change
        let reason: String
        let backoff: Duration
        /// The end of the backoff; nil until the next view gives the time.
        var retryTime: Duration?
    }

    /// The removals of a member that has not caught up since.
    private struct Removals {
        var count = 0
        /// The last time when it was a member.
        var lastSeen: Duration
    }

    package let options: AutopilotOptions
    private var lastView: LeaderView?
    /// The time since which each learner has been caught up in every view of this term.
    private var caughtUpSince: [Member: Duration] = [:]
    /// The changes that failed recently on the current configuration. Another term or configuration clears them,
    /// because a change also fails when it loses the race against another one.
    private var failures: [Failure] = []
    /// The members that were removed while they were silent. A node that discovery finds is added again, and would be
    /// removed again and again if it can answer a probe, but no heartbeat.
    private var removals: [Member: Removals] = [:]

    package init(_ options: AutopilotOptions) { self.options = options }

    /// Returns the change of the first rule that applies and is not backing off, or else what the rules wait for.
    /// - Parameter candidates: The ``DiscoveryResult/candidates`` of the last round of discovery.
    package mutating func decide(_ view: LeaderView, candidates: [DiscoveredNode]) -> Decision {
        updateTimers(view)
        guard view.isSettled else { return .wait("a change of the membership or of the leader is in progress") }
        // A leader that resumes after a pause finds all peers silent, until it steps down.
        guard view.failureTolerance >= 0 else { return .wait("no quorum of the voters responds") }
        let changes = additions(view, candidates) + swaps(view) + promotions(view) + removalsOfDead(view)
        if let change = changes.first(where: { failure(of: $0)?.retryTime ?? view.time <= view.time }) {
            return .change(change)
        }
        if let failure = changes.first.flatMap(failure) {
            return .wait("\(failure.change.reason); this failed, and will be retried: \(failure.reason)")
        }
        return obstacle(view).map(Decision.wait) ?? .idle
    }

    /// Starts the backoff of a change that the last decision asked for.
    package mutating func recordFailure(of change: Change, reason: String) {
        let backoff = min((failure(of: change)?.backoff ?? .seconds(1)) * 2, options.backoff)
        failures.removeAll { $0.change.changes == change.changes }
        failures.append(Failure(change: change, reason: reason, backoff: backoff))
    }

    private func failure(of change: Change) -> Failure? {
        failures.first { $0.change.member == change.member && $0.change.changes == change.changes }
    }

    private mutating func updateTimers(_ view: LeaderView) {
        if view.term != lastView?.term { caughtUpSince = [:] }
        if view.term != lastView?.term || view.membershipID != lastView?.membershipID { failures = [] }
        for at in failures.indices where failures[at].retryTime == nil {
            failures[at].retryTime = view.time + failures[at].backoff
        }
        failures.removeAll { [options] in view.time - ($0.retryTime ?? view.time) > options.backoff }
        countRemovals(view)
        let previous = caughtUpSince
        caughtUpSince = [:]
        for peer in eligibleLearners(view) where peer.isCaughtUp {
            caughtUpSince[peer.member] = previous[peer.member] ?? view.time
        }
        lastView = view
    }

    private mutating func countRemovals(_ view: LeaderView) {
        for peer in lastView?.peers ?? [] where !peer.responds && view.membership.slot(of: peer.member) == nil {
            removals[peer.member] = Removals(count: (removals[peer.member]?.count ?? 0) + 1, lastSeen: view.time)
        }
        for peer in view.peers {
            if peer.isCaughtUp {
                removals[peer.member] = nil
            } else {
                removals[peer.member]?.lastSeen = view.time
            }
        }
        removals = removals.filter { [options] in view.time - $0.value.lastSeen <= options.deadAfter + options.backoff }
    }

    /// Returns the silence after which a member is removed. It doubles with each repeated removal, up to 64 times.
    private func deadAfter(for member: Member) -> Duration {
        options.deadAfter * (1 << min(removals[member]?.count ?? 0, 6))
    }

    // MARK: The rules

    private func additions(_ view: LeaderView, _ candidates: [DiscoveredNode]) -> [Change] {
        candidates.filter { $0.usesAutopilot && view.membership.slot(of: $0.member.id) == nil }.map {
            Change(
                rule: .add, member: $0.member, changes: [.add($0.member.id, addresses: [$0.address], as: .learner)],
                reason: "adding node \($0.member.id) as a learner, because it was discovered at \($0.address)")
        }
    }

    private func swaps(_ view: LeaderView) -> [Change] {
        let replaceable = view.peers.filter { peer in
            view.membership.kind(of: peer.member.id) == .voter && isSilent(peer, for: options.stabilization)
        }
        guard let voter = replaceable.max(by: { $0.silence < $1.silence })?.member.id else { return [] }
        return stableLearners(view).map {
            Change(
                rule: .swap, member: $0, changes: [.promote($0.id), .demote(voter)],
                reason: "promoting node \($0.id) in place of node \(voter), because that voter is silent")
        }
    }

    private func promotions(_ view: LeaderView) -> [Change] {
        // Beside a silent voter, a fourth voter would look like a replacement, and raise the quorum instead.
        guard view.silentVoters.isEmpty, view.membership.voters.count < options.voters.upperBound else { return [] }
        return stableLearners(view).map {
            Change(
                rule: .promote, member: $0, changes: [.promote($0.id)],
                reason: "promoting node \($0.id), because it has caught up and there are fewer than "
                    + "\(options.voters.upperBound) voters")
        }
    }

    private func removalsOfDead(_ view: LeaderView) -> [Change] {
        view.peers.filter { isSilent($0, for: deadAfter(for: $0.member)) && isRemovable($0, view) }.map {
            Change(
                rule: .remove, member: $0.member, changes: [.remove($0.member.id)],
                reason: "removing node \($0.member.id), because it has been silent for longer than deadAfter")
        }
    }

    private func isSilent(_ peer: LeaderView.Peer, for time: Duration) -> Bool {
        !peer.responds && peer.silence >= time
    }

    private func isRemovable(_ peer: LeaderView.Peer, _ view: LeaderView) -> Bool {
        switch view.membership.kind(of: peer.member.id) {
        case .learner: true
        case .voter: view.membership.voters.count > options.voters.lowerBound
        case .witness, nil: false
        }
    }

    private func eligibleLearners(_ view: LeaderView) -> [LeaderView.Peer] {
        view.peers.filter { $0.usesAutopilot && view.membership.kind(of: $0.member.id) == .learner }
    }

    private func stableLearners(_ view: LeaderView) -> [Member] {
        eligibleLearners(view).map(\.member).filter { member in
            caughtUpSince[member].map { view.time - $0 >= options.stabilization } ?? false
        }
    }

    // MARK: Waiting

    /// Returns what must happen before a rule applies; nil if no change is needed.
    private func obstacle(_ view: LeaderView) -> String? {
        let voters = view.membership.voters.count
        let silent = view.peers.filter { !$0.responds }
        let silentVoter = silent.first { view.membership.isVoter($0.member.id) }
        if let id = silentVoter?.member.id, view.membership.kind(of: id) == .witness {
            return "witness \(id) does not respond, so no learner is promoted: start it, or remove it"
        }
        let learners = eligibleLearners(view).filter(\.responds)
        if let learner = learners.first(where: \.isCaughtUp) ?? learners.first,
            silentVoter != nil || voters < options.voters.upperBound
        {
            let id = learner.member.id
            guard learner.isCaughtUp else {
                return "node \(id) gets a vote once it has caught up, with a working state machine and enough space"
            }
            guard let silentVoter else { return "node \(id) gets a vote if it stays caught up" }
            return "node \(id) replaces voter \(silentVoter.member.id) if that stays silent"
        }
        if let silentVoter, !isRemovable(silentVoter, view) {
            return "voter \(silentVoter.member.id) does not respond, and \(options.voters.lowerBound) voters are "
                + "required: start it, or a node to replace it"
        }
        if voters < options.voters.lowerBound {
            return "the cluster has \(voters) of at least \(options.voters.lowerBound) voters: start more nodes"
        }
        return (silentVoter ?? silent.first { isRemovable($0, view) }).map {
            "node \($0.member.id) does not respond, and is removed if it stays silent for deadAfter"
        }
    }
}
