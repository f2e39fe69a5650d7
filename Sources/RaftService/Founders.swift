import RaftTracing

/// The members that a node's settings list, from which it bootstraps a cluster or completes a restore (rules M9, M12).
package struct Founders: Sendable {
    /// The address of each member; nil if the program has not named them, and may call `Raft.bootstrap` itself.
    let members: [NodeID: String]?
    /// Whether an empty node bootstraps at each start, and not only when an operator asks for it.
    let bootstrapsAtStart: Bool
    /// The discovery that takes the place of `members`; nil if the node has none (rule N7).
    var discoverer: Discoverer?

    package init(_ discoverer: Discoverer) {
        self.init()
        self.discoverer = discoverer
    }

    package init(members: [NodeID: String]? = nil, bootstrapsAtStart: Bool = false) {
        self.members = members
        self.bootstrapsAtStart = bootstrapsAtStart
    }

    /// Completes a pending restore, or takes part in forming a new cluster unless this node already belonged to one.
    ///
    /// If the bootstrap is rejected, the node logs that. It then runs without a cluster, so that an existing cluster
    /// can add it.
    /// - Returns: The error if the members are not valid.
    func bootstrapAtStart(_ raft: Raft<some StateMachine>) async -> RaftError? {
        guard let members else { return nil }
        let status = await raft.status()
        if status.pendingRestore == nil {
            guard bootstrapsAtStart, status.cluster == nil, status.lastIndex == .zero else { return nil }
            guard members[status.node] != nil else {
                let message =
                    "node \(status.node) is not among the first members, and waits until the leader adds it: "
                    + "run raftctl member add \(status.node)=ADDRESS"
                raft.tracer.notice(.settingsHint, message, fields: [.reason(message)])
                return nil
            }
        }
        guard members[0] == nil, members.count <= Membership.maximumMembers else {
            let rule = "ids start at 1, and there are at most \(Membership.maximumMembers) members"
            return RaftError(.configuration, "the first members cannot form a cluster: \(rule)")
        }
        _ = try? await raft.bootstrap(members)
        return nil
    }

    /// Bootstraps a cluster because an operator asks for it.
    /// - Parameter named: The members that the operator has named; empty for those of the settings.
    /// - Returns: The identity of the new cluster, or of the one that this node is a member of already.
    func bootstrap(_ raft: Raft<some StateMachine>, with supervisor: SupervisorRunner, named: [NodeID: String] = [:])
        async throws(RaftError) -> ClusterID
    {
        let status = try await CancellableCall<RaftStatus>.run(ifCancelled: .cancelledWait) { call in
            raft.status { call.complete(with: .success($0)) }
        }
        let isFormed = !status.membership.isEmpty && status.pendingRestore == nil
        if isFormed { try Self.checkWereMembers(named.isEmpty ? members ?? [:] : named, of: status.membership) }
        guard named.isEmpty else {
            if discoverer == nil { return try await raft.bootstrap(named) }
            throw RaftError(.formation, "node \(raft.host.node) uses discovery: bootstrap it without naming members")
        }
        if let cluster = status.cluster, isFormed { return cluster }
        if let discoverer {
            if let problem = discoverer.problem(of: raft) { throw problem }
            let reply = try await supervisor.call(.bootstrap)
            guard case .formed(let cluster) = reply else { preconditionFailure("a bootstrap names its cluster") }
            return cluster
        }
        guard let members, let lowest = members.keys.min() else {
            throw RaftError(
                .formation, "the settings of node \(status.node) list no members: name each with --member ID=ADDRESS")
        }
        guard lowest == status.node || status.cluster != nil else {
            throw RaftError(
                .configuration,
                "this is node \(status.node), and node \(lowest) forms the cluster: use its endpoint instead")
        }
        return try await raft.bootstrap(members)
    }

    /// Throws if a repeated bootstrap names a node that the cluster never had, because success would suggest that it
    /// was added. A founder that was removed since is no obstacle, so the call stays idempotent.
    private static func checkWereMembers(_ listed: [NodeID: String], of membership: Membership) throws(RaftError) {
        let known = Set(membership.highestIncarnations.map(\.id))
        guard let stranger = listed.filter({ !known.contains($0.key) }).min(by: { $0.key < $1.key }) else { return }
        throw RaftError(
            .formation,
            "the cluster exists already, and a bootstrap does not add node \(stranger.key): run raftctl member add "
                + "\(stranger.key)=\(stranger.value)")
    }
}
