/// The result of a health probe from an orchestrator or a load balancer.
///
/// ```swift
/// let probe = service.readiness
/// return Response(status: probe.isPassing ? .ok : .serviceUnavailable, body: probe.reason)
/// ```
public struct RaftProbe: Hashable, Sendable {
    /// Whether the node passes the probe.
    public let isPassing: Bool
    /// A human-readable reason, in one line. It contains ids and numbers, but no application data.
    public let reason: String

    package init(isPassing: Bool, reason: String) {
        self.isPassing = isPassing
        self.reason = reason
    }
}
