import RaftMembership

/// Decides when a leader transfers leadership to a better one: a voter that serves while the leader does not (rule H1),
/// or one with enough disk space (rule D15), a much faster disk or a higher priority (rule T3). One function weighs all
/// four, so that they cannot work against each other.
///
/// It depends only on the views that it is given. Its backoff survives the loss of leadership, so that leadership does
/// not flap between nodes.
struct SuccessionPolicy {
    struct Transfer: Hashable {
        var target: NodeID
        var reason: String
    }

    /// The time without a leadership transfer after which the backoff is reset.
    private static let backoffReset = Duration.seconds(600)

    private let options: EngineOptions
    /// The term of the last view. The next three properties belong to it.
    private var term = Term.zero
    /// The time since which each of these voters would be a better leader.
    private var betterSince: [Member: Duration] = [:]
    private var wasLowOnSpace = false
    /// The time since which a successor serves, and this leader does not.
    private var outservedSince: Duration?
    /// The time before which no transfer starts. One that fails blocks proposals for a moment.
    private var notBefore = Duration.zero
    private var backoff = Duration.zero

    init(_ options: EngineOptions) { self.options = options }

    /// Returns the transfer to request now; nil if this node should keep leading. Call it once per election timeout.
    mutating func decide(_ view: LeaderView) -> Transfer? {
        if view.term != term {
            term = view.term
            betterSince = [:]
            wasLowOnSpace = false
            outservedSince = nil
        }
        guard view.fitness.serves else { return transferToServingVoter(view) }
        outservedSince = nil
        return transferForSpace(view) ?? transferToBetterVoter(view)
    }

    private mutating func transferToServingVoter(_ view: LeaderView) -> Transfer? {
        guard let target = view.successors.first(where: \.fitness.serves) else {
            outservedSince = nil
            return nil
        }
        // Members that lag behind the same long command notice it, and get past it, at slightly different times.
        let since = outservedSince ?? view.time
        outservedSince = since
        guard view.time - since >= .nanoseconds(options.probation) else { return nil }
        outservedSince = nil
        return Transfer(target: target.member.id, reason: "this node does not serve, and that one does")
    }

    private mutating func transferForSpace(_ view: LeaderView) -> Transfer? {
        defer { wasLowOnSpace = view.fitness.isLowOnSpace }
        guard view.fitness.isLowOnSpace else { return nil }
        let timeout = Duration.nanoseconds(options.electionTimeout.upperBound)
        // Identical disks fill and empty together, but members notice that seconds apart, so leadership would move for
        // nothing.
        if !wasLowOnSpace || view.peers.allSatisfy(\.fitness.isLowOnSpace) {
            notBefore = max(notBefore, view.time + timeout * 10)
        }
        let target = view.successors.first { $0.fitness.serves && !$0.fitness.isLowOnSpace }
        guard view.time >= notBefore, let target else { return nil }
        backOff(at: view.time, unit: timeout)
        return Transfer(target: target.member.id, reason: "this node is low on space")
    }

    private mutating func transferToBetterVoter(_ view: LeaderView) -> Transfer? {
        let isForDisk = isDiskTheBottleneck(view)
        let better = view.successors.filter { peer in
            (isForDisk ? hasMuchFasterDisk(peer, in: view) : isPreferred(peer, in: view))
                && peer.fitness.serves && !peer.fitness.isDelayed && !peer.fitness.isLowOnSpace
        }
        betterSince = Dictionary(uniqueKeysWithValues: better.map { ($0.member, betterSince[$0.member] ?? view.time) })
        let probation = Duration.nanoseconds(options.probation)
        guard let target = better.first, let since = betterSince[target.member], view.time - since >= probation,
            view.time >= notBefore, view.isSettled, !view.fitness.isStopping
        else { return nil }
        // The next leader would send its own snapshot from the beginning, which only a slow disk is worth.
        guard isForDisk || !view.peers.contains(where: { $0.isReceivingSnapshot && $0.responds }) else { return nil }
        backOff(at: view.time, unit: probation)
        let own = view.fitness
        let other = target.fitness
        let reason =
            isForDisk
            ? "a write to disk takes \(own.writeTime / 1_000_000) ms here and \(other.writeTime / 1_000_000) ms there"
            : "its raft.electionPriority is \(other.priority), and that of this node is \(own.priority)"
        return Transfer(target: target.member.id, reason: reason)
    }

    /// Starts the backoff after a transfer, successful or not. It doubles each time, up to a limit.
    private mutating func backOff(at now: Duration, unit: Duration) {
        if now > notBefore + Self.backoffReset {
            backoff = .zero
        }
        backoff = min(max(backoff, unit) * 2, unit * 1024)
        notBefore = now + backoff
    }

    /// Returns whether a peer should lead because of its priority. A peer whose disk could cost it the leadership again
    /// is not preferred.
    private func isPreferred(_ peer: LeaderView.Peer, in view: LeaderView) -> Bool {
        peer.fitness.priority > view.fitness.priority && !view.isChosen && !peer.fitness.isSlow
            && peer.fitness.writeTime <= options.slowWrite && peer.roundTrip.nanoseconds <= options.longRoundTrip
    }

    /// Returns whether the leader's disk is slow, and a quorum without it is much faster. A leader answers its callers
    /// only when their entries are on its own disk (rule C6).
    private func isDiskTheBottleneck(_ view: LeaderView) -> Bool {
        guard view.fitness.hasSlowDisk, view.fitness.writeTime > options.slowWrite else { return false }
        let faster = view.peers.filter { $0.responds && !$0.isDiskFull && hasMuchFasterDisk($0, in: view) }
        return view.membership.quorum.isSatisfied { slot in
            faster.contains { $0.member == view.membership.members[slot].member }
        }
    }

    private func hasMuchFasterDisk(_ peer: LeaderView.Peer, in view: LeaderView) -> Bool {
        4 * peer.fitness.writeTime <= view.fitness.writeTime
    }
}
