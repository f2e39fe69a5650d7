import NIOCore

/// The limits of a connection.
public struct ClientConnectionOptions: Hashable, Sendable {
    /// The time limit for the socket to connect, and separately for the handshake.
    public var connectTimeout: Duration = .seconds(1)
    /// The largest frame that the node may send, in bytes. It limits the size of answers.
    public var maximumFrameBytes = 64 << 20
    /// The maximum number of in-flight requests. Further calls fail with *overloaded*.
    public var maximumInFlight = 65_536
    /// The maximum number of request bytes queued for the socket. Further calls fail with *overloaded*.
    public var maximumQueuedBytes = 64 << 20
    /// Whether to use one of the few connections that a node reserves for operators if no other is free. Set this only
    /// in tools that manage a cluster and connect briefly.
    package var isOperator = false
    /// The additional users that may own the other end of a Unix domain socket. This process's user, root, and the
    /// owner of the socket's directory are always allowed (rule N3).
    public var allowedUserIDs: [UInt32] = []
    /// Whether the node may relay requests to the leader. If not, it answers them with *notLeader*.
    package var allowsRelay = false

    public init() {}
}

extension TimeAmount {
    /// Converts a duration to nanoseconds. Clamps values that do not fit.
    init(_ duration: Duration) {
        let (seconds, attoseconds) = duration.components
        let (whole, overflow) = seconds.multipliedReportingOverflow(by: 1_000_000_000)
        let (sum, second) = whole.addingReportingOverflow(attoseconds / 1_000_000_000)
        self = .nanoseconds(overflow || second ? (seconds < 0 ? .min : .max) : sum)
    }
}
