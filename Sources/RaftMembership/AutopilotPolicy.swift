/// The settings of ``AutopilotPolicy``.
package struct AutopilotOptions: Hashable, Sendable {
    /// The bounds of the number of voters.
    package var voters: ClosedRange<Int>
    /// The silence after which a member is dead.
    package var deadAfter: Duration
    /// The time for which a learner must be fit to get a vote, and a voter unfit to lose its vote.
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
        case handOver, add, swap, demote, promote, spread, remove
    }

    /// A membership change that a rule asks for.
    package struct Change: Hashable, Sendable {
        package let rule: Rule
        /// The node that is added, gets a vote, or else loses its vote or is removed.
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
        /// All voters are fit, no member awaits its removal, and no learner is needed as a voter.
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
    /// The time since which each voter has been unfit in every view of this term, for a cause of its own.
    private var unfitSince: [Member: Duration] = [:]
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
        let inProgress = Decision.wait("a change of the membership or of the leader is in progress")
        guard let leader = view.leader else { return inProgress }
        // A standing outlasts the silence of its member by up to a deadline.
        let silent = view.peers.filter { !$0.responds }.map(\.member.id)
        let planner = VoterPlanner(
            view.membership, standings: view.standings.filter { !silent.contains($0.node) }, leader: leader,
            bounds: options.voters)
        updateTimers(view, planner)
        guard view.isSettled else { return inProgress }
        // A leader that resumes after a pause finds all peers silent, until it steps down.
        guard 2 * view.silentVoters.count < view.membership.voters.count else {
            return .wait("no quorum of the voters responds")
        }
        let changes =
            handovers(view, planner) + additions(view, candidates) + moves(view, planner) + removalsOfDead(view)
        if let change = changes.first(where: { failure(of: $0)?.retryTime ?? view.time <= view.time }) {
            return .change(change)
        }
        if let failure = changes.first.flatMap(failure) {
            return .wait("\(failure.change.reason); this failed, and will be retried: \(failure.reason)")
        }
        return obstacle(view, planner).map(Decision.wait) ?? .idle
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

    private mutating func updateTimers(_ view: LeaderView, _ planner: VoterPlanner) {
        if view.term != lastView?.term {
            caughtUpSince = [:]
            unfitSince = [:]
        }
        if view.term != lastView?.term || view.membershipID != lastView?.membershipID { failures = [] }
        for at in failures.indices where failures[at].retryTime == nil {
            failures[at].retryTime = view.time + failures[at].backoff
        }
        failures.removeAll { [options] in view.time - ($0.retryTime ?? view.time) > options.backoff }
        countRemovals(view)
        func continuing(_ timers: [Member: Duration], for peers: [LeaderView.Peer]) -> [Member: Duration] {
            Dictionary(uniqueKeysWithValues: peers.map { ($0.member, timers[$0.member] ?? view.time) })
        }
        // Links do not count here, because each promotion gives the other learners a new one to prove.
        caughtUpSince = continuing(caughtUpSince, for: eligibleLearners(view).filter(\.isCaughtUp))
        // Members get past a shared fault at different times, and the last one must not lose its vote for that.
        let unfit = planner.unfitVoters.filter { !planner.hasSharedFault || !planner.responds($0) }
        unfitSince = continuing(unfitSince, for: view.peers.filter { unfit.contains($0.member.id) })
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

    /// Returns the change for the voters that are stopping. They have only seconds left, so no timer applies (M15).
    private func handovers(_ view: LeaderView, _ planner: VoterPlanner) -> [Change] {
        let spares = planner.sortedBySpread(promotableLearners(view, planner).map(\.id))
        let changes = view.handover(minimumVoters: options.voters.lowerBound, spares: spares)
        let members = view.membership.members.map(\.member)
        let stopping = members.filter { changes.contains(.demote($0.id)) }
        let promoted = members.filter { changes.contains(.promote($0.id)) }
        guard let member = promoted.first ?? stopping.first else { return [] }
        let action = promoted.isEmpty ? "demoting" : "promoting \(list(promoted.map(\.id))) in place of"
        let reason = "\(action) \(list(stopping.map(\.id))), because of a graceful shutdown"
        return [Change(rule: .handOver, member: member, changes: changes, reason: reason)]
    }

    private func additions(_ view: LeaderView, _ candidates: [DiscoveredNode]) -> [Change] {
        candidates.filter { $0.usesAutopilot && view.membership.slot(of: $0.member.id) == nil }.map {
            Change(
                rule: .add, member: $0.member, changes: [.add($0.member.id, addresses: [$0.address], as: .learner)],
                reason: "adding node \($0.member.id) as a learner, because it was discovered at \($0.address)")
        }
    }

    /// Returns the planner's moves among the members whose timers have expired.
    private func moves(_ view: LeaderView, _ planner: VoterPlanner) -> [Change] {
        func expired(_ members: [Member], in timers: [Member: Duration]) -> [NodeID] {
            members.filter { timers[$0].map { view.time - $0 >= options.stabilization } ?? false }.map(\.id)
        }
        let peers = view.peers.map(\.member)
        let learners = expired(promotableLearners(view, planner), in: caughtUpSince)
        return planner.moves(replacing: expired(peers, in: unfitSince), with: learners).compactMap { move in
            guard let member = peers.first(where: { $0.id == move.promoted.first ?? move.demoted }) else { return nil }
            let (rule, reason) = explain(move, planner)
            return Change(rule: rule, member: member, changes: move.changes, reason: reason)
        }
    }

    private func explain(_ move: VoterPlanner.Move, _ planner: VoterPlanner) -> (Rule, reason: String) {
        let promoting = "promoting \(list(move.promoted))"
        guard let voter = move.demoted else {
            return (.promote, "\(promoting), because there are fewer than \(options.voters.upperBound) voters")
        }
        if planner.isFit(voter) {
            return (.spread, "\(promoting) in place of node \(voter), to spread the voters over the zones")
        }
        let cause = "node \(voter), because that voter \(planner.fault(of: voter))"
        return move.promoted.isEmpty ? (.demote, "demoting \(cause)") : (.swap, "\(promoting) in place of \(cause)")
    }

    private func list(_ ids: [NodeID]) -> String { ids.map { "node \($0)" }.joined(separator: " and ") }

    private func removalsOfDead(_ view: LeaderView) -> [Change] {
        // Unless a voter serves, the offline member may have the only state from which the others can be repaired.
        guard view.standings.contains(where: { $0.serves && view.membership.isVoter($0.node) }) else { return [] }
        return view.peers.filter { !$0.responds && $0.silence >= deadAfter(for: $0.member) && isRemovable($0, view) }
            .map {
                Change(
                    rule: .remove, member: $0.member, changes: [.remove($0.member.id)],
                    reason: "removing node \($0.member.id), because it has been silent for longer than deadAfter")
            }
    }

    private func isRemovable(_ peer: LeaderView.Peer, _ view: LeaderView) -> Bool {
        switch view.membership.kind(of: peer.member.id) {
        // No rule would add a read replica again.
        case .learner: !view.membership.members.contains { $0.member == peer.member && $0.isReadReplica }
        // Unless most voters store, the silent one may belong to the only quorum that can, and only lack a link.
        case .voter:
            view.membership.voters.count > options.voters.lowerBound
                && 2 * view.standings.count { $0.stores && view.membership.isVoter($0.node) }
                    > view.membership.voters.count
        case nil: false
        }
    }

    private func eligibleLearners(_ view: LeaderView) -> [LeaderView.Peer] {
        view.peers.filter { $0.usesAutopilot && view.membership.kind(of: $0.member.id) == .learner }
    }

    private func promotableLearners(_ view: LeaderView, _ planner: VoterPlanner) -> [Member] {
        eligibleLearners(view).filter { isPromotable($0) && planner.isFit($0.member.id) }.map(\.member)
    }

    /// Returns whether a learner's last heartbeat reply, which may be newer than its standing, allows it to vote.
    private func isPromotable(_ peer: LeaderView.Peer) -> Bool { peer.isCaughtUp && peer.keepsRunning }

    // MARK: Waiting

    /// Returns what must happen before a rule applies; nil if no change is needed.
    private func obstacle(_ view: LeaderView, _ planner: VoterPlanner) -> String? {
        let voters = view.membership.voters.count
        let unfit = planner.unfitVoters
        let spares = promotableLearners(view, planner).map(\.id)
        if let move = planner.moves(replacing: unfit, with: spares).first {
            return "waiting for stableAfter before \(explain(move, planner).reason)"
        }
        if planner.hasSharedFault {
            return "the leader or several voters are unfit, so the cause may be shared, and they keep their votes"
        }
        let learners = eligibleLearners(view).filter(\.keepsRunning).map(\.member.id)
        if spares.isEmpty, let id = learners.first, !unfit.isEmpty || voters < options.voters.upperBound {
            return "node \(id) gets no vote while it \(planner.isFit(id) ? "is behind" : planner.fault(of: id))"
        }
        if let id = unfit.first {
            return "voter \(id) \(planner.fault(of: id)), but its vote is needed: repair it, or start a node to "
                + "replace it"
        }
        if voters < options.voters.lowerBound {
            return "the cluster has \(voters) of at least \(options.voters.lowerBound) voters: start more nodes"
        }
        return view.peers.first { !$0.responds && isRemovable($0, view) }.map {
            "node \($0.member.id) does not respond, and is removed if it stays silent for deadAfter"
        }
    }
}
