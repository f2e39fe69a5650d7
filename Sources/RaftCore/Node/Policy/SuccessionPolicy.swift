import RaftMembership

/// Decides when a leader transfers leadership to a better one (rules T3, T4). One function weighs all reasons, so that
/// they cannot work against each other.
///
/// It depends only on what it is given. Its backoffs survive the loss of leadership, so that leadership does not flap
/// between nodes.
struct SuccessionPolicy {
    struct Transfer: Hashable {
        /// The successor; nil if the leader steps down in any case.
        var target: NodeID?
        var reason: String
    }

    /// The way in which a voter would be a better leader, the most urgent first.
    private enum Advantage: Comparable { case release, service, space, links, disk, priority }

    /// The commands that a quorum can commit. Voters that are low on space store only those that free some (rule D15).
    private enum Capacity: Comparable { case nothing, deletions, all }

    /// The wait after a transfer, successful or not. One that fails blocks proposals for a moment.
    private struct Backoff {
        private(set) var end = Duration.zero
        private var length = Duration.zero

        /// Starts a wait twice as long as the last, up to a limit. Ten quiet minutes reset the length.
        mutating func start(at now: Duration, unit: Duration) {
            if now > end + .seconds(600) {
                length = .zero
            }
            length = min(max(length, unit) * 2, unit * 1024)
            end = now + length
        }
    }

    private let options: EngineOptions
    /// The term of the last view. The next four properties belong to it.
    private var term = Term.zero
    private var leadsSince = Duration.zero
    /// The voters that would be better leaders, each with the time since which it has had that advantage.
    private var better: [Member: (advantage: Advantage, since: Duration)] = [:]
    /// The time since which this leader cannot commit, while another one could.
    private var blockedSince: Duration?
    /// Whether commands must wait, because a voter of the established release is about to take over (rule T4).
    private(set) var isYielding = false
    private var backoff = Backoff()
    /// The voters of the established release that were asked to take over, and have not been seen to lead since.
    private var unanswered: [NodeID: Backoff] = [:]

    private var timeout: Duration { .nanoseconds(options.electionTimeout.upperBound) }
    private var longestSilence: Duration { timeout + .nanoseconds(options.heartbeatInterval) }
    private var successionDelay: Duration { .nanoseconds(options.successionDelay) }

    init(_ options: EngineOptions) { self.options = options }

    /// Records that a node leads, so that an earlier transfer to it does not delay the next one.
    mutating func recordLeader(_ node: NodeID) { unanswered[node] = nil }

    /// Returns the transfer to request now; nil if this node should keep leading. Call it at the start of a leadership,
    /// and at least once per election timeout.
    mutating func decide(_ view: LeaderView) -> Transfer? {
        if view.term != term {
            term = view.term
            leadsSince = view.time
            better = [:]
            blockedSince = nil
        } else if view.isTransferring {
            better = [:]
            return nil
        }
        isYielding = expectsEstablishedVoter(view)
        if let transfer = yieldToQuorum(view) { return transfer }
        guard let (target, advantage, age) = betterLeader(view) else { return nil }
        let own = view.fitness
        let other = target.fitness
        let reason: String
        switch advantage {
        case .release:
            isYielding = true
            guard !expectsUpgradedQuorum(view) else { return nil }
            unanswered[target.member.id, default: Backoff()].start(at: view.time, unit: successionDelay)
            reason = "it runs the established release, and this node does not"
        case .service:
            // Members that lag behind the same long command notice it, and get past it, at slightly different times.
            guard age >= successionDelay else { return nil }
            reason = "this node does not serve, and that one does"
        case .space:
            // Identical disks fill and empty together, but members notice that seconds apart.
            guard age >= timeout * 10, view.time >= backoff.end else { return nil }
            backoff.start(at: view.time, unit: timeout)
            reason = "this node is low on space"
        case .links:
            // After a restart, connections in the two directions are made a moment apart.
            guard age >= successionDelay, view.time >= backoff.end else { return nil }
            backoff.start(at: view.time, unit: timeout)
            reason = "it can connect to \(other.dialledVoters) voters, and this node only to \(own.dialledVoters)"
        case .disk, .priority:
            // The next leader would send its own snapshot from the beginning, which only a slow disk is worth.
            let sendsSnapshot = view.peers.contains { $0.isReceivingSnapshot && $0.responds }
            guard age >= successionDelay, view.time >= backoff.end, view.isSettled, advantage == .disk || !sendsSnapshot
            else { return nil }
            backoff.start(at: view.time, unit: successionDelay)
            let (here, there) = (own.writeTime / 1_000_000, other.writeTime / 1_000_000)
            reason =
                advantage == .disk
                ? "a write to disk takes \(here) ms here and \(there) ms there"
                : "its raft.electionPriority is \(other.priority), and that of this node is \(own.priority)"
        }
        return Transfer(target: target.member.id, reason: reason)
    }

    /// Returns the best successor among those with the most urgent advantage, and for how long it has had that.
    private mutating func betterLeader(_ view: LeaderView) -> (LeaderView.Peer, Advantage, age: Duration)? {
        let earlier = better
        better = [:]
        for peer in view.peers {
            guard let advantage = advantage(of: peer, in: view) else { continue }
            let last = earlier[peer.member]
            better[peer.member] = last?.advantage == advantage ? last : (advantage, view.time)
        }
        let candidates = view.successors.compactMap { peer in
            better[peer.member].map { (peer, $0.advantage, age: view.time - $0.since) }
        }
        return candidates.min { $0.1 < $1.1 }
    }

    /// Returns why a peer would be a better leader than this node; nil if it would not.
    ///
    /// The criteria are, in this order: it serves, has disk space, runs the established release while that is
    /// preferred, can connect to more voters, has a much faster disk, and has a higher priority. A peer that is worse
    /// by an earlier one would only transfer leadership back.
    private func advantage(of peer: LeaderView.Peer, in view: LeaderView) -> Advantage? {
        let own = view.fitness
        let other = peer.fitness
        guard peer.mayLead, peer.responds, peer.eligibility.serves, !wouldBeBlocked(peer, in: view) else { return nil }
        if yields(to: peer, in: view) { return .release }
        // A shutdown has a transfer of its own.
        guard !own.isStopping else { return nil }
        if !view.eligibility.serves { return .service }
        guard !other.isLowOnSpace else { return nil }
        if own.isLowOnSpace { return .space }
        guard own.runsOtherRelease || !other.runsOtherRelease || !view.prefersEstablishedRelease else { return nil }
        if dialsMoreVoters(peer, in: view) { return .links }
        guard other.dialledVoters >= own.dialledVoters else { return nil }
        guard !other.isDelayed, view.successors.contains(where: { $0.member == peer.member }) else { return nil }
        if isDiskTheBottleneck(view) { return hasMuchFasterDisk(peer, in: view) ? .disk : nil }
        return isPreferred(peer, in: view) ? .priority : nil
    }

    /// Returns whether a third voter does not serve because this leader cannot connect to it, and a peer can connect to
    /// more voters.
    ///
    /// Each such transfer raises the leader's count, so leadership comes to rest however many hosts have that fault. If
    /// the peer is the only such voter, the fault may be its own, and then no member could relay requests to it.
    private func dialsMoreVoters(_ peer: LeaderView.Peer, in view: LeaderView) -> Bool {
        peer.fitness.dialledVoters > view.fitness.dialledVoters
            && view.peers.contains { other in
                other.member != peer.member && other.responds && !other.isDialled
                    && view.membership.isVoter(other.member)
            }
    }

    // MARK: A quorum that cannot write

    /// Returns the transfer of a leader that cannot commit commands, if the voters that a peer reaches could.
    ///
    /// A voter that stores or applies nothing still answers heartbeats. So check-quorum keeps this leader (V9), and its
    /// followers ignore the candidates that it does not reach.
    private mutating func yieldToQuorum(_ view: LeaderView) -> Transfer? {
        let silent = view.silentVoters
        let own = capacityOfQuorum(view)
        let links = view.peers.filter { peer in
            guard own < .all, peer.responds, let reached = reach(of: peer, in: view) else { return false }
            return reached.contains(where: silent.contains) && capacity(in: view, isReached: reached.contains) > own
        }
        let isHeldBack = holdsBackQuorum(view)
        let isStranded = isCutOffFromSuccessors(view)
        blockedSince = links.isEmpty && !isHeldBack && !isStranded ? nil : blockedSince ?? view.time
        // A peer still names a voter that has died for one deadline (H1).
        guard let blockedSince, view.time - blockedSince >= successionDelay + .nanoseconds(options.healthDeadline),
            view.time >= backoff.end
        else { return nil }
        backoff.start(at: view.time, unit: timeout)
        guard !isHeldBack else {
            return Transfer(target: nil, reason: "its disk is too slow for a quorum to catch up with its log")
        }
        guard !isStranded else {
            let reason = "this node cannot serve, no voter that it reaches can take over, and a peer reaches another"
            return Transfer(target: nil, reason: reason)
        }
        let successor = view.successors.first { peer in links.contains { $0.member == peer.member } }
        let reason = "too few of the voters that this node reaches can store, and another node reaches enough"
        return Transfer(target: successor?.member.id, reason: reason)
    }

    /// Returns whether this leader cannot apply commands, has no successor, and a peer reaches another voter.
    ///
    /// That voter may be healthy, but its log is too short to win an election. So this leader steps down for the peer,
    /// which then sends it the entries, and transfers leadership to it (C11). Or the peer is healthy itself, but gets
    /// no transfer because its quorum needs that voter.
    private func isCutOffFromSuccessors(_ view: LeaderView) -> Bool {
        let responding = view.peers.filter { $0.responds && view.membership.isVoter($0.member.id) }
        guard view.fitness.isHung || !view.faults.isDisjoint(with: [.halted, .quarantined]),
            !responding.contains(where: { $0.mayLead && !wouldBeBlocked($0, in: view) })
        else { return false }
        let silent = view.silentVoters
        return responding.contains { peer in
            guard peer.eligibility.canStoreDeletions, let reached = reach(of: peer, in: view) else { return false }
            let canCommit = capacity(in: view, isReached: reached.contains) > .nothing
            return canCommit && reached.contains(where: silent.contains)
        }
    }

    /// Returns whether no quorum keeps up with this leader's log because of its slow disk, and one could do without it.
    ///
    /// Followers that have fallen behind get their entries from that disk, perhaps more slowly than new ones arrive.
    /// None of them then gets the whole log, which a transfer needs (T1), so the leader must step down. The disk of a
    /// voter that only a peer reaches is unknown, and counts as fast.
    private func holdsBackQuorum(_ view: LeaderView) -> Bool {
        func isQuorum(_ includes: (NodeID) -> Bool) -> Bool {
            view.membership.quorum.isSatisfied { includes(view.membership.members[$0].member.id) }
        }
        let faster = peersWithFasterDisks(view).filter(\.eligibility.canStore)
        let behind = view.standings.filter { !$0.stores }.map(\.node)
        guard !faster.isEmpty, !isQuorum({ !behind.contains($0) }) else { return false }
        let able = faster.map(\.member.id) + view.silentVoters
        return faster.contains { peer in
            guard peer.mayLead, let reached = reach(of: peer, in: view) else { return false }
            return isQuorum { reached.contains($0) && able.contains($0) }
        }
    }

    /// Returns whether the voters that a peer is known to reach can store less than those of this leader. A voter that
    /// this leader does not hear may be the one that has made that peer give way.
    private func wouldBeBlocked(_ peer: LeaderView.Peer, in view: LeaderView) -> Bool {
        guard let reached = reach(of: peer, in: view) else { return false }
        let silent = view.silentVoters
        return capacity(in: view) { reached.contains($0) && !silent.contains($0) } < capacityOfQuorum(view)
    }

    /// Returns a peer and the voters that it reaches; nil if it has not reported any.
    private func reach(of peer: LeaderView.Peer, in view: LeaderView) -> [NodeID]? {
        guard let reached = view.standings.first(where: { $0.node == peer.member.id })?.reaches, !reached.isEmpty else {
            return nil
        }
        return reached + [peer.member.id]
    }

    /// Returns what the voters that respond can commit. A voter that needs a snapshot gets none from a wrong state, and
    /// perhaps none from a state machine that hangs.
    private func capacityOfQuorum(_ view: LeaderView) -> Capacity {
        let sendsSnapshots = view.eligibility.hasIntactState && !view.fitness.isHung
        return capacity(in: view) { id in
            guard let peer = view.peers.first(where: { $0.member.id == id }) else { return true }
            return peer.responds && (sendsSnapshots || !peer.isReceivingSnapshot)
        }
    }

    /// Returns what a quorum of the voters that are reached can store, as far as their faults are known.
    private func capacity(in view: LeaderView, isReached: (NodeID) -> Bool) -> Capacity {
        func isQuorum(_ stores: (Eligibility) -> Bool) -> Bool {
            view.membership.quorum.isSatisfied { slot in
                let member = view.membership.members[slot].member
                guard isReached(member.id) else { return false }
                guard let peer = view.peers.first(where: { $0.member == member }) else {
                    return stores(view.eligibility)
                }
                return !peer.responds || stores(peer.eligibility)
            }
        }
        return isQuorum(\.canStore) ? .all : isQuorum(\.canStoreDeletions) ? .deletions : .nothing
    }

    // MARK: The established release

    /// Returns whether this leader gives way to a peer because of their releases, once that peer can take over.
    private func yields(to peer: LeaderView.Peer, in view: LeaderView) -> Bool {
        guard view.fitness.runsOtherRelease, !peer.fitness.runsOtherRelease, view.prefersEstablishedRelease,
            peer.mayLead, view.fitness.isLowOnSpace || !peer.fitness.isLowOnSpace,
            view.time >= unanswered[peer.member.id]?.end ?? .zero
        else { return false }
        // An operator must be able to drain the last node of a rollout, and to keep the state of any node, which
        // must then lead until it has repaired the others (H4).
        let established = view.peers.count {
            view.membership.kind(of: $0.member.id) == .voter && !$0.fitness.runsOtherRelease
        }
        let audit = view.membership.audit
        let hasDiverged = audit.isUndecided || view.peers.contains { audit.isQuarantined($0.member.id) }
        return !view.isChosen || established > 1 && !hasDiverged
    }

    /// Returns whether a new leader cannot know yet that no voter of the established release will take over.
    ///
    /// No voter serves until it has learned of the term's first commit, and one that has not reported may run any
    /// release. The wait for a silent one outlasts check-quorum, so that an isolated leader steps down first (V9).
    private func expectsEstablishedVoter(_ view: LeaderView) -> Bool {
        isNewLeader(view) && view.peers.contains { yields(to: $0, in: view) && $0.silence <= longestSilence }
    }

    /// Returns whether a new leader cannot know yet that no quorum serves with other releases.
    ///
    /// An established voter may be the first to report that it serves. If the leader yielded then, that voter would
    /// return the leadership for its disk or priority, again and again.
    private func expectsUpgradedQuorum(_ view: LeaderView) -> Bool {
        guard isNewLeader(view) else { return false }
        return view.membership.quorum.isSatisfied { slot in
            guard let peer = view.peers.first(where: { $0.member == view.membership.members[slot].member }) else {
                return view.eligibility.grade == .able
            }
            guard peer.responds else { return peer.silence <= longestSilence }
            return peer.fitness.runsOtherRelease && peer.eligibility.grade == .able
        }
    }

    private func isNewLeader(_ view: LeaderView) -> Bool { view.time - leadsSince < timeout * 4 }

    // MARK: Disks and priorities

    /// Returns whether a peer should lead because of its priority. A peer whose disk could cost it the leadership again
    /// is not preferred.
    private func isPreferred(_ peer: LeaderView.Peer, in view: LeaderView) -> Bool {
        peer.fitness.priority > view.fitness.priority && !view.isChosen && !peer.fitness.isSlow
            && peer.fitness.writeTime <= options.slowWrite && peer.roundTrip.nanoseconds <= options.longRoundTrip
    }

    /// Returns whether the leader's disk is slow, and a quorum without it is much faster. A leader answers its callers
    /// only when their entries are on its own disk (rule C6).
    private func isDiskTheBottleneck(_ view: LeaderView) -> Bool {
        let faster = peersWithFasterDisks(view)
        return view.membership.quorum.isSatisfied { slot in
            faster.contains { $0.member == view.membership.members[slot].member }
        }
    }

    /// Returns the peers that respond, have space, and write much faster; none unless the leader's disk is slow.
    private func peersWithFasterDisks(_ view: LeaderView) -> [LeaderView.Peer] {
        guard view.fitness.hasSlowDisk, view.fitness.writeTime > options.slowWrite else { return [] }
        return view.peers.filter { $0.responds && $0.eligibility.hasSpace && hasMuchFasterDisk($0, in: view) }
    }

    private func hasMuchFasterDisk(_ peer: LeaderView.Peer, in view: LeaderView) -> Bool {
        4 * peer.fitness.writeTime <= view.fitness.writeTime
    }
}
