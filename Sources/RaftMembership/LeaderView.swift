/// A leader's knowledge of its cluster at one moment: the input of its policies, such as ``AutopilotPolicy``.
package struct LeaderView: Hashable, Sendable {
    /// A member other than the leader.
    package struct Peer: Hashable, Sendable {
        package var member: Member
        /// The time since its last reply. It is never longer than this leadership, or than its membership.
        package var silence = Duration.zero
        /// Whether it has replied to this leader within an election timeout, and has all that it acknowledged.
        package var responds = true
        /// Whether it responds, stores and serves, and would not delay commits as a voter.
        package var isCaughtUp = true
        /// Whether it has reported that its own settings enable the autopilot.
        package var usesAutopilot = true
        /// Its last report on how well it could lead.
        package var fitness = Fitness()
        package var faults = MemberFaults()
        package var isReceivingSnapshot = false
        /// Whether this leader has connected to it. Otherwise it takes no commands from it (rule W9).
        package var isDialled = true
        /// Whether it is a voter that has reported no obstacle to leading, such as a halt or a shutdown.
        package var mayLead = false
        /// The time between the last heartbeat that it has answered and that answer.
        package var roundTrip = Duration.zero

        package init(member: Member) { self.member = member }

        package var eligibility: Eligibility { Eligibility(faults, fitness) }
    }

    /// The time on the leader's monotonic clock.
    package var time: Duration
    package var term: Term
    /// The configuration in effect.
    package var membership: Membership
    /// The position of that configuration in the log.
    package var membershipID: LogID
    /// Whether a change can begin: the configuration is committed, and no change or leadership transfer is in progress.
    package var isSettled = true
    /// The other members, sorted by id.
    package var peers: [Peer]
    /// The condition of the leader itself.
    package var fitness = Fitness()
    package var faults = MemberFaults()
    /// Whether a caller has chosen this node as the leader of this term.
    package var isChosen = false
    /// Whether the established release should lead, because no quorum serves with other releases (rule T4).
    package var prefersEstablishedRelease = true
    /// Whether a leadership transfer is in progress.
    package var isTransferring = false
    /// The voters that are up to date and could take over now, best first. Empty during a leadership transfer.
    package var successors: [Peer] = []
    /// The standings of the leader's last assessment. The engine does not know them, so its driver adds them.
    package var standings: [Standing] = []

    package init(time: Duration, term: Term, membership: Membership, membershipID: LogID, peers: [Peer]) {
        self.time = time
        self.term = term
        self.membership = membership
        self.membershipID = membershipID
        self.peers = peers
    }

    package var eligibility: Eligibility { Eligibility(faults, fitness) }

    /// The voters that do not respond.
    package var silentVoters: [NodeID] {
        peers.filter { !$0.responds && membership.isVoter($0.member.id) }.map(\.member.id)
    }

    /// The id of the leader; nil if it is no longer a member.
    package var leader: NodeID? {
        membership.members.first { record in !peers.contains { $0.member == record.member } }?.member.id
    }
}
