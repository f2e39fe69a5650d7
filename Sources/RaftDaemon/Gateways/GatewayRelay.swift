public import RaftCore
public import RaftMembership

/// A gateway that serves requests which its counterparts on other members pass to it with a ``GatewayRelay``.
///
/// Adopt it if some requests need state that only the leader has, such as an open transaction.
public protocol RelayingGateway: Gateway {
    /// Serves a relayed request, and returns the reply. It must not relay the request again (rule W11).
    ///
    /// This node may no longer be the leader. The task is cancelled with the one that has sent the request, and if the
    /// other member is removed or its connection is lost. It must then submit no further command.
    /// - Parameters:
    ///   - request: The bytes that were passed to ``GatewayRelay/send(_:role:to:)``.
    ///   - role: The role of the client, which the other member has authenticated.
    func serveRelayed(_ request: [UInt8], role: ClientRole) async -> [UInt8]
}

/// Passes requests to the same ``RelayingGateway`` on the leader, over the connections between members (rule W11).
///
/// A gateway gets it from ``ModuleContext/gatewayRelay``. Any thread may use it.
public struct GatewayRelay: Sendable {
    private let deliver: @Sendable ([UInt8], ClientRole, NodeID) async throws(RaftError) -> [UInt8]

    /// Creates a relay that calls `deliver` for each request, for tests of a gateway.
    public init(_ deliver: @escaping @Sendable ([UInt8], ClientRole, NodeID) async throws(RaftError) -> [UInt8]) {
        self.deliver = deliver
    }

    /// Sends a request at most once, and returns the reply of the leader's gateway.
    ///
    /// It waits for as long as that node is the leader, and a few election timeouts longer. Cancelling the task
    /// cancels that of the leader's gateway, whose reply is still returned. A request that is not sent yet is rejected.
    /// - Parameters:
    ///   - request: At most `RaftOptions.maximumCommandBytes` bytes, in a format of the gateway's choice.
    ///   - role: The role of the client.
    ///   - leader: The leader, as in `RaftNode.leadership`. It must not be this node.
    /// - Throws: `RaftError`. If its outcome is *rejected*, the other gateway has not seen the request. With any other
    ///   outcome it may have served it.
    public func send(_ request: [UInt8], role: ClientRole, to leader: NodeID) async throws(RaftError) -> [UInt8] {
        try await deliver(request, role, leader)
    }
}
