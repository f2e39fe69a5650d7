import Synchronization

/// Runs a node's discovery: finds its peers and its own address, and decides which cluster it may join or start (rule
/// N7).
package final class Discoverer: Sendable {
    /// The pause between two rounds on a member that has a leader, and on any other node.
    private static let pause = (member: Duration.seconds(2), other: Duration.milliseconds(500))
    /// The time for which the answers of connected nodes are reused, which avoids TLS handshakes on the driver's
    /// thread.
    private static let reuseTime = Duration.seconds(30)

    private let discovery: any Discovery
    private let advertised: String?
    /// The options of the autopilot; nil if it is off.
    let autopilot: AutopilotOptions?
    private let latest = Mutex<DiscoveryFindings?>(nil)

    /// - Parameter advertised: The address at which other members reach this node; nil to find it out.
    package init(_ discovery: any Discovery, advertising advertised: String?, autopilot: AutopilotOptions?) {
        self.discovery = discovery
        self.advertised = advertised
        self.autopilot = autopilot
    }

    /// The nodes of the last round that belong to this cluster, or are ready to join it.
    var candidates: [DiscoveredNode] { latest.withLock { $0?.result.candidates } ?? [] }

    /// The address at which other members reach this node; nil while it is unknown.
    package var ownAddress: String? { latest.withLock { $0?.ownAddress ?? $0?.recordedAddress } }

    /// Stops the node from joining a cluster before the first round, and tells it about the autopilot.
    func prepare(_ raft: Raft<some StateMachine>) {
        guard problem(of: raft) == nil else { return }
        raft.setJoinableCluster(nil)
        if let autopilot { raft.enableAutopilot(voters: autopilot.voters) }
        (raft.host.transport as? ChannelTransport)?.setProbeReply(probeReply(after: nil))
    }

    private func probeReply(after result: DiscoveryResult?) -> ProbeReply {
        var reply = ProbeReply()
        reply.usesAutopilot = autopilot != nil
        reply.joinableCluster = result?.joinableCluster
        reply.summary = result?.own.summary
        reply.advertisedAddress = advertised
        return reply
    }

    /// Returns the reason why discovery cannot run on this node with these options; nil if it can.
    func problem(of raft: Raft<some StateMachine>) -> RaftError? {
        if let problem = autopilot?.problem { return RaftError(.configuration, "the autopilot's \(problem)") }
        if let advertised {
            do { try RaftRecovery.check(advertised) } catch { return error }
            if advertised.utf8.count > ProbeReply.maximumAddressBytes {
                let limit = ProbeReply.maximumAddressBytes
                return RaftError(.configuration, "the advertised address is longer than \(limit) bytes: shorten it")
            }
        }
        guard raft.host.transport is ChannelTransport else {
            return RaftError(
                .configuration, "discovery needs a transport with connections: use .unix, .tcp or .channels")
        }
        return nil
    }

    // MARK: Rounds

    /// Runs rounds until the task is cancelled.
    func run(_ raft: Raft<some StateMachine>, health: HealthMonitor) async {
        guard let transport = raft.host.transport as? ChannelTransport else { return }
        var addresses: [NodeID: [String]] = [:]
        var reuseDeadline = ContinuousClock.now
        var pause = Duration.zero
        while (try? await Task.sleep(for: pause)) != nil {
            let previous = latest.withLock { $0 }
            var known: [String: DiscoveredNode] = [:]
            if let previous, .now < reuseDeadline {
                known = await reusableAnswers(of: previous, transport)
            } else {
                reuseDeadline = .now + Self.reuseTime
            }
            let findings = await findings(of: raft, over: transport, known: known)
            if Task.isCancelled { return }
            latest.withLock { $0 = findings }
            // The gate opens first, because the reply invites the leader to add this node.
            raft.setJoinableCluster(findings.result.joinableCluster)
            transport.setProbeReply(probeReply(after: findings.result))
            let current = findings.addresses(after: addresses)
            if current != addresses { raft.setMemberAddresses(current) }
            addresses = current
            health.setDiscovery(findings.report)
            Self.logChanges(from: previous, to: findings, tracer: raft.tracer)
            if findings.mayCompleteRestore, let address = findings.ownAddress {
                // The restore keeps waiting for survivors after the timeout, and the status says so.
                _ = try? await withTimeout(.seconds(5)) { try await raft.bootstrap([raft.host.node: address]) }
            }
            pause = findings.isMember && findings.status.leader != nil ? Self.pause.member : Self.pause.other
        }
    }

    private func findings(
        of raft: Raft<some StateMachine>, over transport: ChannelTransport, known: [String: DiscoveredNode] = [:]
    ) async -> DiscoveryFindings {
        let round = await DiscoveryRound.run(discovery, over: transport, known: known)
        return DiscoveryFindings(
            round, status: await raft.status(), run: raft.host.processRun.nonce, advertised: advertised,
            listening: transport.listeningAddresses.first { (try? RaftAddress($0))?.isWildcard != true },
            minimumVoters: autopilot?.voters.lowerBound)
    }

    /// Returns the answers of this process, and of those of its cluster that it is still connected to.
    private func reusableAnswers(
        of previous: DiscoveryFindings, _ transport: ChannelTransport
    ) async -> [String: DiscoveredNode] {
        let own = previous.result.own
        // The connection to a host that was replaced may outlive it, and would prolong the conflict.
        guard previous.result.conflict == nil else { return [:] }
        let runs = await transport.connectedRuns()
        return previous.round.answers.compactMapValues { try? $0.get() }.filter { _, node in
            node.run == own.run || node.cluster != nil && node.cluster == own.cluster && runs[node.member] == node.run
        }
    }

    private static func logChanges(from previous: DiscoveryFindings?, to current: DiscoveryFindings, tracer: RaftTracer)
    {
        func list(_ findings: DiscoveryFindings?) -> [String] {
            findings?.result.others.map { "node \($0.member.id) at \($0.address)" } ?? []
        }
        let nodes = list(current)
        if nodes != list(previous) {
            let text = nodes.isEmpty ? "no other node" : nodes.joined(separator: ", ")
            tracer.info(.discoveryChanged, "discovery finds \(text)", fields: [.count(nodes.count)])
        }
        // Problems with the same advice count as one, so that a flapping address does not flood the log.
        guard let problem = current.report.problem, problem.advice != previous?.report.problem?.advice else { return }
        tracer.notice(.discoveryWaiting, "\(problem.message); \(problem.advice)", fields: [.reason(problem.message)])
    }

    // MARK: Bootstrapping

    /// Starts a cluster of this node alone, unless a round that begins after this call finds a reason not to.
    func bootstrap(_ raft: Raft<some StateMachine>) async throws(RaftError) -> ClusterID {
        if let problem = problem(of: raft) { throw problem }
        guard let transport = raft.host.transport as? ChannelTransport else { preconditionFailure("checked above") }
        let findings = await findings(of: raft, over: transport)
        // The probes of a cancelled task fail, and must not count as the absence of a cluster.
        if Task.isCancelled { throw RaftError(.cancelled, "the bootstrap was cancelled", outcome: .rejected) }
        guard findings.bootstrapObstacle == nil, let address = findings.ownAddress else {
            // DNS often lists new nodes late, and a client retries `notFormed` until its timeout.
            let result = findings.result
            let isFinal = result.conflict != nil || result.others.contains { $0.cluster != nil }
            throw RaftError(isFinal ? .formation : .notFormed, "cannot bootstrap: \(findings.bootstrapObstacle ?? "")")
        }
        return try await raft.bootstrap([raft.host.node: address])
    }
}
