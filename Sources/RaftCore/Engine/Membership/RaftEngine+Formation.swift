import RaftMembership

// Cluster formation (rule M9), and how a node without data joins a cluster.
extension RaftEngine {
    /// Whether this node has neither a cluster nor a log. Only such a node can form or join a cluster.
    private var isPristine: Bool { hard.cluster == nil && log.last == .zero }

    mutating func bootstrap(_ id: CallID, _ members: [FormationMember]) {
        let members = members.sorted { $0.id < $1.id }
        if formation?.members == members {
            joining.addCall(id)
            return
        }
        if let outcome = outcomeWithoutForming(members) { return effects.append(.callEnded(id, outcome)) }
        joining.begin(
            Formation(
                members: members, calls: [id], isInitiator: members.first?.id == member.id, nonce: times.random.next(),
                answers: [member], versions: knownVersions))
        effects.append(.membershipChanged)
        if formation?.isInitiator == true { askUnanswered() }
        formIfAllAnswered()
        if formation?.forming == nil { times.formation = now + 10 * options.heartbeatInterval }
    }

    /// Returns the outcome of a call that cannot begin a formation; nil if it can.
    private func outcomeWithoutForming(_ members: [FormationMember]) -> CallOutcome? {
        if formation != nil { return .failed("this node is already forming a cluster with different members") }
        if let cluster = hard.cluster, !membership.isEmpty {
            // A program names the first members each time it starts, and the members may have changed since.
            return members.contains { $0.id == member.id } ? .formed(cluster) : .failed(alreadyFormed(cluster))
        }
        if let cluster = hard.cluster, let wayToBeginAnew = joining.wayToBeginAnew {
            return .failed(
                "this node lost the data that it had in cluster \(cluster), and waits for that cluster to add it "
                    + "again; \(wayToBeginAnew)"
            )
        }
        return formationProblem(members).map { .failed("cannot form a cluster: \($0)") }
    }

    /// Ends a call whose caller no longer waits. The formation goes on.
    mutating func giveUpBootstrap(_ id: CallID) {
        guard joining.removeCall(id) else { return }
        effects.append(.callEnded(id, .unknown("the bootstrap call was cancelled: the cluster may still be formed")))
    }

    /// Ends the formation, and the calls that wait for it.
    private mutating func endFormation(with outcome: CallOutcome) {
        for id in joining.endFormation() { effects.append(.callEnded(id, outcome)) }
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
        return members.contains { $0.id == member.id } ? nil : "this node, \(member.id), is not among its members"
    }

    mutating func formationDeadlineReached() {
        times.formation = .distantFuture
        guard let formation, formation.forming == nil else { return }
        times.formation = now + 10 * options.heartbeatInterval
        askUnanswered()
        if let missing = joining.reportMissing() { effects.append(.trace(.formationWaiting(missing))) }
    }

    mutating func formationPeerConnected(_ peer: Member) {
        guard let formation, formation.isInitiator, formation.forming == nil,
            formation.members.contains(where: { $0.id == peer.id })
        else { return }
        send(.formationQuery(FormationQuery(nonce: formation.nonce)), to: peer)
    }

    private mutating func askUnanswered() {
        guard let formation, hard.cluster == nil else { return }
        // Waiting members ask too, because the cluster may never be formed.
        for id in formation.missing {
            send(
                .formationQuery(FormationQuery(nonce: formation.nonce)),
                to: Member(id: id, incarnation: .unknown))
        }
    }

    mutating func receive(_ query: FormationQuery, from sender: Member) {
        // With this answer the node promises to keep its identity (rule M11), and the others believe the cluster that
        // it names. Both must be durable first.
        if joining.isIdentityUnannounced { return }
        tellIfOutdated(sender, answering: query.nonce)
        // A log without a cluster should be impossible. If there is one, report it as history.
        let history = hard.cluster ?? (isPristine ? nil : ClusterID(high: 0, low: 1))
        send(
            .formationAnswer(FormationAnswer(nonce: query.nonce, cluster: history, versions: knownVersions)), to: sender
        )
        tellIfRemoved(sender, answering: query.nonce)
    }

    mutating func receive(
        _ answer: FormationAnswer, from sender: Member
    ) {
        newcomerAnswered(answer, from: sender)
        if let cluster = answer.cluster, answer.nonce == question, mayBeAdopted(by: sender) {
            join(cluster)
            return
        }
        guard let formation, formation.forming == nil, formation.nonce == answer.nonce, isPristine,
            let named = formation.members.first(where: { $0.id == sender.id })
        else { return }
        if answer.cluster != nil, !formation.isInitiator {
            // Some members may have joined the new cluster already, and will soon ask this node to join too. If that
            // does not happen, this node is not part of the cluster.
            joining.countPastAnswer()
            guard formation.pastAnswers >= 8 else { return }
        }
        if let cluster = answer.cluster {
            let address = named.addresses.first ?? "an unknown address"
            refuseFormation(
                "cannot form a cluster: node \(sender.id) at \(address) has history in cluster \(cluster), and this "
                    + "node has none; if this node lost its data, it must rejoin that cluster instead; if that cluster "
                    + "is abandoned, delete both the data and the mark of node \(sender.id)"
            )
            return
        }
        if let mismatch = knownVersions.mismatch(with: answer.versions, of: "node \(sender.id)"), formation.isInitiator
        {
            return refuseFormation("cannot form a cluster: \(mismatch)")
        }
        guard formation.isInitiator else { return }
        joining.recordAnswer(of: sender, knowing: answer.versions)
        formIfAllAnswered()
    }

    /// Writes the first entry of the cluster, once every named member has answered that it has no data.
    private mutating func formIfAllAnswered() {
        guard let formation, formation.isInitiator, formation.forming == nil, isPristine else { return }
        guard formation.missing.isEmpty else { return }
        guard var membership = try? membershipOf(formation.members, answers: formation.answers) else { return }
        membership.versions = formation.versions
        let cluster = ClusterID(high: times.random.next() | 1, low: times.random.next())
        joining.form(cluster)
        times.formation = .distantFuture
        hard.cluster = cluster
        hard.term = Term(1)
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
        endFormation(with: .formed(cluster))
        times.election = now
    }

    mutating func receive(
        _ adopt: Adopt, from sender: Member, to addressee: Member
    ) {
        // The message is valid only for the member that answered that it has no data, and only while that is true.
        guard addressee == member, mayBeAdopted(by: sender) else { return }
        // Any node that connects can send this message, so only the answer to a question is believed (rule N6).
        ask([sender.id])
    }

    /// Whether this node may join the cluster of `sender`. A node that waits for a cluster to be formed joins only the
    /// cluster of the named members.
    private func mayBeAdopted(by sender: Member) -> Bool {
        guard isPristine, !joining.isIdentityUnannounced else { return false }
        return formation?.members.contains { $0.id == sender.id } ?? true
    }

    /// Tells a member which cluster it belongs to, because it may not know that yet (rule M9).
    mutating func invite(_ peer: Member) {
        if let cluster = hard.cluster { send(.adopt(Adopt(cluster: cluster)), to: peer) }
    }

    private mutating func join(_ cluster: ClusterID) {
        hard.cluster = cluster
        joining.join()
        times.formation = .distantFuture
        effects.append(.trace(.clusterAdopted(cluster)))
        persist(hardStateChanged: true)
    }

    /// Ends the formation on a waiting member when it receives a configuration. This may be a later one than the first,
    /// with other members.
    mutating func endFormation(_ cluster: ClusterID) {
        guard let formation, formation.forming == nil else { return }
        endFormation(with: .formed(cluster))
    }

    private mutating func refuseFormation(_ reason: String) {
        effects.append(.trace(.formationRefused(reason)))
        endFormation(with: .failed(reason))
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
