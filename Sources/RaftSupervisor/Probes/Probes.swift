package import RaftCore

/// The answers to the readiness probes, as of the last sample of the node (rule H6).
///
/// A runner keeps a copy, so that a probe waits neither for the supervisor nor for the node.
package struct Probes: Sendable {
    /// The age at which a report or a sample expires, and the silence after which a connected member counts as lost.
    let silenceLimit: Duration
    private(set) var readiness = Readiness()
    private var sampledAt: Duration?

    /// Creates the answers of a node that is starting.
    package init(_ options: RaftOptions) { silenceLimit = max(.seconds(3), options.healthDeadline) }

    mutating func record(_ sample: Readiness.Sample, at now: Duration) {
        readiness.record(sample, at: now)
        sampledAt = now
    }

    /// Returns whether clients should be sent to the node.
    /// - Parameters:
    ///   - asVoter: Whether a node that does not vote fails the probe.
    ///   - host: The current state of the host, which takes effect without a new sample.
    package func readiness(asVoter: Bool, on host: HostState, at now: Duration) -> RaftProbe {
        if host.isStopping || host.hasStoppedGateway {
            return RaftProbe(isPassing: false, reason: "the node is shutting down")
        }
        if let age = sampledAt.map({ now - $0 }), age > silenceLimit {
            return RaftProbe(isPassing: false, reason: "the node's event loop has hung for \(age.milliseconds / 1000)s")
        }
        let probe = asVoter ? readiness.voterProbe : readiness.probe
        // Load balancers and rollouts assume that a ready node accepts clients, and a gateway reopens only some
        // time after its node serves again.
        guard probe.isPassing, let name = host.closedGateway else { return probe }
        return RaftProbe(isPassing: false, reason: "gateway \(name) has not reopened yet")
    }
}
