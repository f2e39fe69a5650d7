import RaftMembership

/// The state of a cluster formation (bootstrap) in progress (rule M9).
package struct Formation: Hashable, Sendable {
    package var members: [FormationMember]
    /// The calls that wait for the result.
    var calls: [CallID]
    /// Whether this node asks the other members and writes the first entry. Only the member with the lowest id does, or
    /// a node whose restore is pending; the others wait.
    package var isInitiator: Bool
    var nonce: UInt64
    /// The members that answered that they have no data, with the incarnation that they will have.
    var answers: [Member]
    /// The highest versions that all members know that have answered (rule C10).
    var versions: Versions
    /// The identity of the new cluster while its first entry is being written.
    var forming: ClusterID?
    /// The number of answers from members that already have a cluster, on a node that waits. A few are normal while the
    /// cluster is being formed.
    var pastAnswers = 0
    /// The members that were last reported as missing, so that the same report is not repeated.
    var reported: [NodeID] = []
    /// The survivors that members have reported in their last answers, while a restore waits for them to go.
    var survivors: [Sighting] = []

    struct Sighting: Hashable, Sendable {
        var reporter: NodeID
        var survivor: Namesake
    }

    func names(_ id: NodeID) -> Bool { members.contains { $0.id == id } }

    package var missing: [NodeID] {
        members.map(\.id).filter { id in !answers.contains { $0.id == id } }
    }
}

/// The state of a node that is joining its cluster: its formation, and a new identity.
struct Joining: Hashable, Sendable {
    private(set) var formation: Formation?
    /// The instructions for restarting this node as a new one; nil unless the node lost its data (rule M10).
    let rejoinAdvice: String?
    /// Whether a new identity of this node, or of its cluster, is not durable yet (rules M9, M11).
    private(set) var isIdentityUnannounced = false
    /// The namesakes that the transport has last reported. This node may have adopted the identity of some since.
    var namesakes: [Namesake] = []
    /// The clusters that this node may join, at most one; nil without discovery, when any cluster may adopt it.
    private var joinable: [ClusterID]?

    init(rejoinAdvice: String?) { self.rejoinAdvice = rejoinAdvice }

    /// Lets this node join only the cluster that its discovery has found, or none.
    mutating func restrict(to cluster: ClusterID?) { joinable = cluster.map { [$0] } ?? [] }

    func mayJoin(_ cluster: ClusterID) -> Bool { joinable?.contains(cluster) ?? true }

    // MARK: The formation

    mutating func begin(_ formation: Formation) { self.formation = formation }

    /// Completes the formation, and returns the calls that wait for it.
    mutating func completeFormation() -> [CallID] { formation.take()?.calls ?? [] }

    mutating func addCall(_ id: CallID) { formation?.calls.append(id) }

    /// Removes a call, and returns whether it was waiting.
    mutating func removeCall(_ id: CallID) -> Bool {
        guard let position = formation?.calls.firstIndex(of: id) else { return false }
        formation?.calls.remove(at: position)
        return true
    }

    /// Records that a member has no data.
    mutating func recordAnswer(of member: Member, knowing versions: Versions) {
        formation?.answers.append(member)
        formation?.versions.lower(to: versions)
    }

    /// Records the survivor that a member is in contact with, or that there is none.
    mutating func recordSurvivor(_ survivor: Namesake?, reportedBy reporter: NodeID) {
        formation?.survivors.removeAll { $0.reporter == reporter }
        if let survivor {
            formation?.survivors.append(Formation.Sighting(reporter: reporter, survivor: survivor))
        }
    }

    /// Discards the answer of a peer that has answered again, or has disconnected.
    mutating func discardAnswer(of id: NodeID) { formation?.answers.removeAll { $0.id == id } }

    mutating func countPastAnswer() { formation?.pastAnswers += 1 }

    /// Returns the members that the initiator waits for; nil if they were reported already.
    mutating func reportMissing() -> [NodeID]? {
        guard let formation, formation.isInitiator, formation.reported != formation.missing,
            !formation.missing.isEmpty
        else { return nil }
        self.formation?.reported = formation.missing
        return formation.missing
    }

    // MARK: A new identity

    /// Records that this node has begun to write the first entry of a cluster.
    mutating func form(_ cluster: ClusterID) {
        formation?.forming = cluster
        isIdentityUnannounced = true
    }

    /// Records that this node has begun to write the identity of a cluster that others have formed.
    mutating func join() { isIdentityUnannounced = true }

    /// Records that this node has begun to write a new incarnation.
    mutating func replace(_ former: Member, with next: Member) {
        if let at = formation?.answers.firstIndex(of: former) {
            formation?.answers[at] = next
        }
        isIdentityUnannounced = true
    }

    /// Records that the hard state is durable. Returns whether it has an identity that peers do not know yet.
    mutating func announceIdentity() -> Bool {
        defer { isIdentityUnannounced = false }
        return isIdentityUnannounced
    }
}

extension RaftEngine {
    package var formation: Formation? { joining.formation }

    /// Whether this node was restored from a backup, and must not serve yet (rule M12). The peers that it adds later
    /// get its first configuration too, in which they have no vote.
    package var isRestorePending: Bool { isVoter && membership.pendingRestore != nil }

    /// The namesakes that this node is in contact with (rule M9).
    var namesakes: [Namesake] { joining.namesakes.filter { $0.cluster != hard.cluster } }

    /// The namesakes, and those that delay a restore because they are in contact with one of its peers.
    var knownNamesakes: [Namesake] {
        var known = namesakes
        for sighting in formation?.survivors ?? []
        where !known.contains(where: { $0.member == sighting.survivor.member }) {
            known.append(sighting.survivor)
        }
        return known
    }
}
