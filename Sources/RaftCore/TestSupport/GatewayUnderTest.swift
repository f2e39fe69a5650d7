package import RaftTracing

/// The interface between a `RaftDaemon` server and the gateway conformance suite, whose modules are independent.
package protocol GatewayUnderTest: Sendable {
    /// Sets the tracer for the spans of calls. Call this before the server runs.
    func useTracer(_ tracer: RaftTracer)
    /// The number of calls that have completed, and of those among them that have failed.
    var callCounts: (all: UInt64, failed: UInt64) { get }
    /// Closes the gateway, as on a member that cannot serve, or opens it again.
    func setOpen(_ isOpen: Bool)
}
