import Synchronization

/// Probes for a node's discovery, and answers the probes of others. The supervisor decides on the results (rule N7).
package final class Discoverer: Sendable {
    private let discovery: any Discovery
    private let advertised: String?
    /// The options of the autopilot; nil if it is off.
    private let autopilot: AutopilotOptions?
    private let latest = Mutex<DiscoveryFindings?>(nil)

    /// - Parameter advertised: The address at which other members reach this node; nil to find it out.
    package init(_ discovery: any Discovery, advertising advertised: String?, autopilot: AutopilotOptions?) {
        self.discovery = discovery
        self.advertised = advertised
        self.autopilot = autopilot
    }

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
        guard let transport = raft.host.transport as? ChannelTransport else {
            return RaftError(
                .configuration, "discovery needs a transport with connections: use .unix, .tcp or .channels")
        }
        guard transport.supportsDiscovery else {
            return RaftError(
                .configuration, "this transport supports neither discovery nor the autopilot: list the members instead")
        }
        return nil
    }

    // MARK: Rounds

    /// Returns the options for the supervisor of a node.
    func options(of raft: Raft<some StateMachine>) -> DiscoveryOptions {
        let listening = (raft.host.transport as? ChannelTransport)?.listeningAddresses
        var options = DiscoveryOptions(run: raft.host.processRun.nonce)
        options.advertised = advertised
        options.listening = listening?.first { (try? RaftAddress($0))?.isWildcard != true }
        options.autopilot = autopilot
        return options
    }

    /// Runs a round.
    /// - Parameter answers: Earlier answers. Those of this process, and of nodes that are still connected, are reused.
    func probe(from host: NodeHost, reusing answers: [String: DiscoveredNode]) async -> DiscoveryRound {
        guard let transport = host.transport as? ChannelTransport else { preconditionFailure("see problem(of:)") }
        let runs = answers.isEmpty ? [:] : await transport.connectedRuns()
        let known = answers.filter { _, node in node.run == host.processRun.nonce || runs[node.member] == node.run }
        return await DiscoveryRound.run(discovery, over: transport, known: known)
    }

    /// Answers the probes of other nodes with these findings from now on.
    func publish(_ findings: DiscoveryFindings, on host: NodeHost) {
        latest.withLock { $0 = findings }
        (host.transport as? ChannelTransport)?.setProbeReply(probeReply(after: findings.result))
    }
}
