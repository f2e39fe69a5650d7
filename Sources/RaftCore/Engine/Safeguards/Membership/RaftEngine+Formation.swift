import RaftMembership

// Cluster formation from empty nodes (rule M9) or from a restored one (rule M12), and how a node without data
// joins a cluster.
extension RaftEngine {
    /// Whether this node has neither a cluster nor a log. Only such a node can form or join a cluster.
    private var isPristine: Bool { hard.cluster == nil && log.last == .zero }

    mutating func bootstrap(_ id: CallID, _ members: [FormationMember]) {
        var members = members
        // The restore has recorded the addresses of this node.
        if isRestorePending {
            members = members.filter { $0.id != member.id } + [.init(id: member.id, addresses: [])]
        }
        members.sort { $0.id < $1.id }
        if formation?.members == members {
            joining.addCall(id)
            return
        }
        if let outcome = outcomeWithoutForming(members) {
            return effects.append(.callEnded(id, outcome))
        }
        joining.begin(
            Formation(
                members: members, calls: [id], isInitiator: members.first?.id == member.id || isRestorePending,
                nonce: times.random.next(), answers: [member], versions: knownVersions))
        effects.append(.membershipChanged)
        scheduleQueries()
        for survivor in namesakes {
            handleNamesake(survivor)
        }
        if formation?.isInitiator == true {
            askMembers()
        }
        formIfAllAnswered()
    }

    /// Whether this node has run for too short a time to have heard from all its namesakes.
    private var isListening: Bool { now < times.listensUntil }

    private mutating func scheduleQueries() {
        times.formation = now + 10 * options.heartbeatInterval
        if isListening {
            times.formation = min(times.formation, times.listensUntil)
        }
    }

    /// Returns the outcome of a call that cannot begin a formation; nil if it can.
    private func outcomeWithoutForming(_ members: [FormationMember]) -> CallOutcome? {
        if formation != nil { return .failed("this node is already forming a cluster with different members") }
        if let cluster = hard.cluster, !membership.isEmpty, !isRestorePending {
            // A program names the first members each time it starts, and the members may have changed since.
            return members.contains { $0.id == member.id } ? .formed(cluster) : .failed(alreadyFormed(cluster))
        }
        if let cluster = hard.cluster, !isRestorePending, let rejoinAdvice = joining.rejoinAdvice {
            return .failed(
                "this node lost the data that it had in cluster \(cluster), and waits for that cluster to add it "
                    + "again; \(rejoinAdvice)"
            )
        }
        return formationProblem(members).map { .failed("cannot form a cluster: \($0)") }
    }

    /// Cancels a call whose caller no longer waits. The formation continues.
    mutating func cancelBootstrap(_ id: CallID) {
        guard joining.removeCall(id) else { return }
        effects.append(.callEnded(id, .unknown("the bootstrap call was cancelled: the cluster may still be formed")))
    }

    /// Concludes the formation, and completes the calls that wait for it with `outcome`.
    private mutating func completeFormation(with outcome: CallOutcome) {
        for id in joining.completeFormation() {
            effects.append(.callEnded(id, outcome))
        }
        times.formation = .distantFuture
    }

    private func formationProblem(_ members: [FormationMember]) -> String? {
        guard members.count <= MembershipCodec.maximumMembers else {
            return "\(members.count) members exceed the limit of \(MembershipCodec.maximumMembers)"
        }
        do {
            _ = try membershipOf(members, answers: members.map { Member(id: $0.id, incarnation: 1) })
        } catch {
            return "\(error)"
        }
        if members.contains(where: { $0.id == member.id }) { return nil }
        return "this node, \(member.id), is not among its members: list it on every node; or, to join an existing "
            + "cluster, do not bootstrap, and run raftctl member add \(member.id)=ADDRESS"
    }

    mutating func formationDeadlineReached() {
        times.formation = .distantFuture
        guard let formation, formation.forming == nil else { return }
        scheduleQueries()
        askMembers()
        if !isListening, let missing = joining.reportMissing() {
            effects.append(.trace(.formationWaiting(missing)))
        }
        formIfAllAnswered()
    }

    mutating func formationPeerConnected(_ peer: Member) {
        guard let formation, formation.isInitiator, formation.forming == nil, formation.names(peer.id) else { return }
        send(.formationQuery(FormationQuery(nonce: formation.nonce)), to: peer)
    }

    /// Asks all members, also those that have answered, because a survivor may have connected to them since.
    private mutating func askMembers() {
        guard let formation, hard.cluster == nil || isRestorePending else { return }
        // Waiting members ask too, because the cluster may never be formed.
        for id in formation.members.map(\.id) where id != member.id {
            send(
                .formationQuery(FormationQuery(nonce: formation.nonce)),
                to: Member(id: id, incarnation: .unknown))
        }
    }

    mutating func receive(_ query: FormationQuery, from sender: Member) {
        // With this answer the node promises to keep its identity (rule M11), and the others trust the cluster that it
        // names. Both must be durable first.
        if joining.isIdentityUnannounced { return }
        notifyIfOutdated(sender, answering: query.nonce)
        if let slot = peerSlot(of: sender) {
            notifyIfSuspect(slot, answering: query.nonce)
        }
        // A log without a cluster should be impossible. If there is one, report it as history.
        let history = hard.cluster ?? (isPristine ? nil : ClusterID(high: 0, low: 1))
        var answer = FormationAnswer(nonce: query.nonce, cluster: history, versions: knownVersions)
        if history == nil {
            // A restored node that asks is a namesake itself, but no obstacle to its own restore.
            let asker = namesakes.first { $0.member == sender }?.cluster
            answer.survivor = namesakes.first { $0.cluster != asker }.map {
                Namesake(member: $0.member, cluster: $0.cluster)
            }
            answer.isListening = isListening
        }
        send(.formationAnswer(answer), to: sender)
        notifyIfRemoved(sender, answering: query.nonce)
    }

    mutating func receive(
        _ answer: FormationAnswer, from sender: Member
    ) {
        newcomerAnswered(answer, from: sender)
        if let cluster = answer.cluster, answer.nonce == queryNonce, mayBeAdopted(by: sender) {
            if joining.mayJoin(cluster) {
                join(cluster)
            }
            return
        }
        guard let formation, formation.forming == nil, formation.nonce == answer.nonce, formation.names(sender.id),
            sender.id != member.id
        else { return }
        joining.discardAnswer(of: sender.id)
        if isRestorePending {
            return recordAnswerToRestore(answer, from: sender)
        }
        guard isPristine else { return }
        if let survivor = answer.survivor {
            return handleNamesake(survivor)
        }
        if answer.cluster != nil, !formation.isInitiator {
            // Some members may have joined the new cluster already, and will soon ask this node to join too. If that
            // does not happen, this node is not part of the cluster.
            joining.countPastAnswer()
            guard formation.pastAnswers >= 8 else { return }
        }
        if let cluster = answer.cluster {
            return abandonFormation(
                because: namesakes.first { $0.member == sender } ?? Namesake(member: sender, cluster: cluster))
        }
        if let mismatch = knownVersions.mismatch(with: answer.versions, of: "node \(sender.id)"), formation.isInitiator
        {
            return rejectFormation("cannot form a cluster: \(mismatch)")
        }
        guard formation.isInitiator, !answer.isListening else { return }
        joining.recordAnswer(of: sender, knowing: answer.versions)
        formIfAllAnswered()
    }

    /// Records the answer of a node that a restored node is to add. The restore is never abandoned: it waits until an
    /// operator has removed the obstacle.
    private mutating func recordAnswerToRestore(_ answer: FormationAnswer, from sender: Member) {
        joining.recordSurvivor(answer.survivor, reportedBy: sender.id)
        guard answer.cluster ?? hard.cluster == hard.cluster, answer.survivor == nil, !answer.isListening else {
            return
        }
        if let obstacle = obstacle(toAdding: sender.id, with: answer.versions) {
            if health.recordIgnored(obstacle) {
                effects.append(.trace(.formationRejected(obstacle)))
            }
            return
        }
        joining.recordAnswer(of: sender, knowing: answer.versions)
        formIfAllAnswered()
    }

    // MARK: Namesakes

    mutating func namesakesChanged(_ current: [Namesake]) {
        let before = namesakes
        joining.namesakes = current
        for namesake in namesakes where !before.contains(namesake) {
            if hard.cluster != nil {
                effects.append(.trace(.namesakeFound(namesake)))
            }
            handleNamesake(namesake)
        }
        formIfAllAnswered()
    }

    /// Handles a node that shows that a cluster of this name exists. A founder abandons its bootstrap, so that the
    /// cluster can adopt it.
    private mutating func handleNamesake(_ survivor: Namesake) {
        guard let formation, formation.forming == nil else { return }
        // A founder that waits for the initiator sees the other founders as namesakes when they have joined the new
        // cluster.
        guard isPristine, formation.isInitiator || !formation.names(survivor.member.id) else { return }
        abandonFormation(because: survivor)
    }

    private mutating func abandonFormation(because survivor: Namesake) {
        let id = survivor.member.id
        guard survivor.restoredFiles == nil else {
            return rejectFormation(
                "no empty cluster is formed: node \(id) was restored from a backup, and adds its members")
        }
        let address = formation?.members.first { $0.id == id }?.addresses.first ?? "another address"
        rejectFormation(
            "cannot form a cluster: node \(id) at \(address) has history in cluster \(survivor.cluster), and this "
                + "node has none; if this node lost its data, it must rejoin that cluster instead, if need be with "
                + "raftctl member add; only if that cluster is abandoned, move away both the data and the mark of "
                + "node \(id)")
    }

    // MARK: The first entry

    /// Writes the first entry of the cluster, once every named member has answered that it has no data, and no cluster
    /// of this name has shown itself.
    private mutating func formIfAllAnswered() {
        guard let formation, formation.isInitiator, formation.forming == nil else { return }
        guard formation.missing.isEmpty else { return }
        // An operator who restores a node to run alone has decided that it serves, as with a recovery (rule Q1).
        // With the autopilot, every restore begins alone.
        let runsAlone = isRestorePending && formation.members.count == 1 && autopilotVoters == nil
        guard runsAlone || !isListening && namesakes.isEmpty else { return }
        guard var membership = try? membershipOf(formation.members, answers: formation.answers) else { return }
        if isRestorePending, let cluster = hard.cluster {
            let peers = membership.members.filter { $0.member.id != member.id }
            if let next = try? self.membership.completingRestore(adding: peers) {
                form(cluster, with: next)
            }
        } else if isPristine {
            membership.versions = formation.versions
            hard.term = Term(1)
            form(ClusterID(high: times.random.next() | 1, low: times.random.next()), with: membership)
        }
    }

    /// Appends the configuration with which a cluster begins to serve. No election is needed, because no other node
    /// has a log of that cluster.
    private mutating func form(_ cluster: ClusterID, with membership: Membership) {
        let membership = awaitingVoters(membership)
        joining.form(cluster)
        times.formation = .distantFuture
        hard.cluster = cluster
        let batch = entry(of: membership, in: cluster)
        log.append(batch)
        configurations.append(LoggedMembership(id: log.last, membership: membership), for: member)
        persist(entries: batch, hardStateChanged: true)
    }

    /// Announces this node's new identity and cluster, now that they are durable.
    mutating func formationBecameDurable() {
        guard joining.announceIdentity() else { return }
        effects.append(.identityChanged)
        guard let formation, let cluster = formation.forming else { return }
        effects.append(.trace(.clusterFormed(cluster)))
        effects.append(.trace(.configurationAdopted(effective.id, membership)))
        effects.append(.membershipChanged)
        completeFormation(with: .formed(cluster))
        // No election could have succeeded so far, so callers must wait for the first one (rule W9).
        election.timeouts = 0
        times.election = now
    }

    mutating func receive(
        _ adopt: Adopt, from sender: Member, to addressee: Member
    ) {
        // The message is valid only for the member that answered that it has no data, and only while that is true.
        guard addressee == member, mayBeAdopted(by: sender) else { return }
        // Any node that connects can send this message, so only the reply to a query is trusted (rule N6).
        queryMembership(from: [sender.id])
    }

    /// Whether this node may join the cluster of `sender`. A node that waits for a cluster to be formed joins only the
    /// cluster of the named members.
    private func mayBeAdopted(by sender: Member) -> Bool {
        guard isPristine, !joining.isIdentityUnannounced else { return false }
        return formation?.names(sender.id) ?? true
    }

    /// Tells a member which cluster it belongs to, because it may not know that yet (rule M9).
    mutating func invite(_ peer: Member) {
        if let cluster = hard.cluster {
            send(.adopt(Adopt(cluster: cluster)), to: peer)
        }
    }

    private mutating func join(_ cluster: ClusterID) {
        hard.cluster = cluster
        joining.join()
        times.formation = .distantFuture
        effects.append(.trace(.clusterAdopted(cluster)))
        persist(hardStateChanged: true)
    }

    /// Completes the formation on a waiting member when it receives a configuration. This may be a later one than the
    /// first, with other members.
    mutating func completeFormation(_ cluster: ClusterID) {
        guard let formation, formation.forming == nil else { return }
        completeFormation(with: .formed(cluster))
    }

    private mutating func rejectFormation(_ reason: String) {
        effects.append(.trace(.formationRejected(reason)))
        completeFormation(with: .failed(reason))
        effects.append(.membershipChanged)
    }

    private func alreadyFormed(_ cluster: ClusterID) -> String {
        let ids = membership.members.map { "\($0.member.id)" }.joined(separator: ", ")
        return "this node already belongs to cluster \(cluster), with members \(ids)"
    }

    private func membershipOf(_ members: [FormationMember], answers: [Member]) throws -> Membership {
        try Membership(
            members: members.map { named in
                Membership.Record(
                    member: answers.first { $0.id == named.id } ?? Member(id: named.id, incarnation: .unknown),
                    addresses: named.addresses)
            },
            voters: members.map(\.id))
    }
}
