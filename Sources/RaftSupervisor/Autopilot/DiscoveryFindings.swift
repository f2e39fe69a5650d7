package import RaftCore
package import RaftMembership

/// One round of discovery: the listed addresses, and the answer of each.
package struct DiscoveryRound: Sendable {
    package typealias Answer = Result<DiscoveredNode, TransportError>

    /// The answer at the address of each host.
    package var answers: [String: Answer]
    /// The reason why the list of addresses is missing or incomplete; nil if it is neither.
    package var failure: String?

    package init(answers: [String: Answer] = [:], failure: String? = nil) {
        self.answers = answers
        self.failure = failure
    }

    var nodes: [DiscoveredNode] { answers.values.compactMap { try? $0.get() } }

    /// The addresses at which no node of this cluster's name has answered, in order, each with its reason.
    var unanswered: [String] {
        answers.sorted { $0.key < $1.key }.compactMap { address, answer in
            if case .failure(let error) = answer { "\(address): \(error)" } else { nil }
        }
    }
}

/// The consequences of one round of discovery: addresses, the next step, and a report for operators (rule N7).
package struct DiscoveryFindings: Sendable {
    let status: RaftStatus
    let round: DiscoveryRound
    package let result: DiscoveryResult
    /// The address at which other members reach this node; nil if it is unknown.
    package let ownAddress: String?
    /// The address of this node in its configuration, which survives a DNS outage.
    package let recordedAddress: String?
    /// The autopilot's lower bound of voters; nil if it is off.
    private let minimumVoters: Int?

    /// - Parameters:
    ///   - run: The nonce of this process.
    ///   - advertised: The address that the node's settings name for it.
    ///   - listening: An address on which it listens, for the case that it does not find itself.
    init(
        _ round: DiscoveryRound, status: RaftStatus, run: UInt64, advertised: String? = nil, listening: String? = nil,
        minimumVoters: Int?
    ) {
        let found = round.nodes.filter { $0.member.id == status.node && $0.run == run }.map(\.address).sorted()
        let recorded = status.membership.members.first { $0.member.id == status.node }?.addresses ?? []
        let ownAddress = advertised ?? found.first(where: recorded.contains) ?? found.first ?? listening
        let own = DiscoveredNode(
            member: status.member, cluster: status.cluster, address: ownAddress ?? "this host", run: run,
            summary: ClusterSummary(status.membership, hasLeader: status.leader != nil))
        self.status = status
        self.round = round
        self.ownAddress = ownAddress
        self.minimumVoters = minimumVoters
        recordedAddress = recorded.first
        result = DiscoveryResult(own: own, answers: round.nodes)
    }

    /// Whether the node is in its own configuration, and past a restore.
    var isMember: Bool {
        status.membership.slot(of: status.member) != nil && status.role != .removed && status.pendingRestore == nil
    }

    /// The reason why the node must not bootstrap a cluster, whether empty or restored; nil if it may.
    var bootstrapObstacle: String? {
        if let obstacle = round.failure ?? result.bootstrapObstacle {
            return obstacle + (round.nodes.isEmpty ? unansweredSuffix : "")
        }
        return ownAddress == nil ? "discovery does not list this node, and it advertises no address" : nil
    }

    /// Returns the request that bootstraps a cluster of this node alone.
    /// - Throws: The reason why it must not.
    func bootstrapRequest() throws(RaftError) -> Supervisor.Request {
        guard bootstrapObstacle == nil, let ownAddress else {
            // DNS often lists new nodes late, and a client retries `notFormed` until its timeout.
            let isFinal = result.conflict != nil || result.others.contains { $0.cluster != nil }
            throw RaftError(isFinal ? .formation : .notFormed, "cannot bootstrap: \(bootstrapObstacle ?? "")")
        }
        return .bootstrap(address: ownAddress)
    }

    /// The answers of this process and of its cluster, which stay valid while their connections are open.
    var reusableAnswers: [String: DiscoveredNode] {
        // The connection to a host that was replaced may outlive it, and would prolong the conflict.
        guard result.conflict == nil else { return [:] }
        return round.answers.compactMapValues { try? $0.get() }.filter { _, node in
            node.run == result.own.run || node.cluster != nil && node.cluster == result.own.cluster
        }
    }

    /// Whether a pending restore may complete. Until enough empty nodes are found, the old cluster may only be
    /// unreachable, and the restored data can still be deleted without a loss (rule M12). Without the autopilot,
    /// nothing says how many are enough, so an operator decides.
    var mayCompleteRestore: Bool {
        status.pendingRestore != nil && bootstrapObstacle == nil && minimumVoters != nil && missingNodes == 0
    }

    private var missingNodes: Int { max(0, (minimumVoters ?? 1) - 1 - result.candidates.count(where: \.usesAutopilot)) }

    /// Returns the addresses at which to look for each node.
    /// - Parameter previous: The last result. A member keeps its entry while it is not found, because a connection may
    ///   depend on it.
    func addresses(after previous: [NodeID: [String]]) -> [NodeID: [String]] {
        let kept = previous.filter { id, _ in status.membership.slot(of: id) != nil && !result.isDuplicate(id) }
        let found = Dictionary(result.peers.map { ($0.member.id, [$0.address]) }, uniquingKeysWith: +)
        var addresses = kept.merging(found.mapValues { Set($0).sorted() }) { $1 }
        if let ownAddress, !result.isDuplicate(status.node) { addresses[status.node] = [ownAddress] }
        return addresses
    }

    // MARK: The report

    var report: DiscoveryReport {
        let severity: RaftProblem.Severity = isMember ? .warning : .critical
        func report(_ message: String, advice: String, needsBootstrap: Bool = false) -> DiscoveryReport {
            DiscoveryReport(RaftProblem(message, advice: advice, severity: severity), needsBootstrap: needsBootstrap)
        }
        let node = "node \(status.node)"
        let check = "check the setting discovery, the network, and that nodes are listed before they are ready"
        if let conflict = result.conflict, result.joinableCluster == nil {
            if case .duplicateID = conflict {
                return report("\(conflict), so that id cannot join", advice: "stop one of them, or give it another id")
            }
            let advice = "see “An old volume blocks joins” in the guide “Quorum problems”"
            if status.cluster == nil { return report("\(node) joins no cluster, because \(conflict)", advice: advice) }
            // A restored or removed node has a more urgent problem, and reports its namesakes itself.
            guard isMember else { return DiscoveryReport() }
            let blocked = result.workingCluster(listing: status.node) == status.cluster ? "new ids" : "empty nodes"
            return report("\(blocked) cannot join, because \(conflict)", advice: advice)
        }
        if let failure = round.failure { return report("\(node): \(failure)", advice: check) }
        if round.nodes.isEmpty {
            return report("discovery finds no node from \(node)\(unansweredSuffix)", advice: check)
        }
        if isMember { return DiscoveryReport() }
        if result.ownAddresses.isEmpty, minimumVoters != nil, ownAddress == nil || result.joinableCluster != nil {
            return report("discovery does not list \(node), so the leader may not find it", advice: check)
        }
        if status.pendingRestore != nil, minimumVoters == nil {
            return report(
                "\(node) was restored from a backup, and waits for a bootstrap",
                advice: "when the old cluster is gone, run raftctl bootstrap on this node only")
        }
        if status.pendingRestore != nil {
            let count = missingNodes == 1 ? "1 more empty node" : "\(missingNodes) more empty nodes"
            return report(
                "\(node) was restored from a backup, and waits "
                    + (missingNodes == 0 ? "for survivors" : "for \(count)"),
                advice: "start the other nodes with empty data directories, and keep their old data elsewhere")
        }
        if status.cluster != nil || result.joinableCluster != nil {
            return report(
                "\(node) has found its cluster, and waits until the leader adds it",
                advice: minimumVoters == nil
                    ? "its autopilot is off, so add it with raftctl member add"
                    : "wait a moment; then see the status of a member. If none has data, see “No node has "
                        + "data” in the guide “Quorum problems”")
        }
        let count = Set(result.others.map(\.member.id)).count + 1
        let caution = round.unanswered.isEmpty ? "" : ", and that no node with data is down or cut off"
        return report(
            "no node has data: discovery finds \(count == 1 ? "only this node" : "\(count) nodes, all empty")"
                + unansweredSuffix,
            advice: "unless the cluster is new, check that the right volumes are mounted\(caution); then restore a "
                + "backup on one node, or bootstrap an empty cluster", needsBootstrap: true)
    }

    private var unansweredSuffix: String {
        let unanswered = round.unanswered
        guard let first = unanswered.first else { return "" }
        let others = unanswered.count == 1 ? "" : ", and \(unanswered.count - 1) more"
        return " (no answer from \(first.prefix(300))\(others))"
    }
}
