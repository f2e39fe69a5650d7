import RaftCore
package import RaftMembership

/// The facts that a node adds to its identity when it answers a probe, for the discovery of other nodes (rule N7).
package struct ProbeReply: Hashable, Sendable {
    /// The limit for `advertisedAddress` in bytes, which keeps the reply within the size of a handshake.
    package static let maximumAddressBytes = 512

    /// The nonce of the node's process. The transport fills it in.
    var run: UInt64 = 0
    package var usesAutopilot = false
    /// The only cluster that may adopt the node; nil if none may, or if it is not empty.
    package var joinableCluster: ClusterID?
    /// The address that peers should use; nil for the one at which they have found the node.
    package var advertisedAddress: String?

    package init() {}
}

extension ByteWriter {
    mutating func write(_ reply: ProbeReply) {
        write(reply.run)
        write(UInt8(reply.usesAutopilot ? 1 : 0))
        write(reply.joinableCluster?.high ?? 0)
        write(reply.joinableCluster?.low ?? 0)
        writeString(reply.advertisedAddress ?? "")
    }
}

extension ByteReader {
    mutating func readProbeReply() throws(WireError) -> ProbeReply {
        var reply = ProbeReply()
        reply.run = try read()
        reply.usesAutopilot = try read(UInt8.self) & 1 != 0
        let cluster = ClusterID(high: try read(), low: try read())
        reply.joinableCluster = cluster.high == 0 && cluster.low == 0 ? nil : cluster
        let address = try readString()
        reply.advertisedAddress = address.isEmpty ? nil : address
        return reply
    }
}
