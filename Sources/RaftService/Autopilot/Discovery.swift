/// A source of the addresses at which the nodes of a cluster may be listening, such as DNS or a service registry.
///
/// The result is only a hint. A node probes each address before it uses it, and no member is removed because it is
/// unlisted (rule N7).
public protocol Discovery: Sendable {
    /// Returns the addresses for members, such as `tcp:10.0.0.4:7100`. The list may be stale, incomplete or wrong.
    ///
    /// It should include this node, and nodes that are not ready. A DNS name stands for all hosts behind it, but each
    /// host must be one node, not a load balancer. The function is called about every two seconds, and more often while
    /// the node is not a member. It must not block, and must return when its task is cancelled, after ten seconds.
    ///
    /// - Throws: Any error, which the status shows. The node keeps the addresses that it has found before.
    func addresses() async throws -> [String]
}

/// The built-in discovery: a fixed list of addresses and DNS names.
public struct AddressDiscovery: Discovery {
    fileprivate let list: [String]

    public func addresses() -> [String] { list }
}

extension Discovery where Self == AddressDiscovery {
    /// Returns a discovery of fixed addresses and DNS names, such as `tcp:raft:7100` for a headless Service.
    ///
    /// Names are resolved again in each round, on a dedicated thread.
    public static func addresses(_ addresses: [String]) -> AddressDiscovery { AddressDiscovery(list: addresses) }
}
