import RaftCore
package import RaftMembership

/// The facts that a node adds to its identity when it answers a probe, for the discovery of other nodes (rule N7).
package struct ProbeReply: Hashable, Sendable {
    /// The limit for `advertisedAddress` in bytes, which keeps the reply within the size of a handshake.
    package static let maximumAddressBytes = 512
    /// The number of voters, and of learners, that are sent. It has the same purpose.
    fileprivate static let maximumIDs = 64

    /// The nonce of the node's process. The transport fills it in.
    var run: UInt64 = 0
    package var usesAutopilot = false
    /// The only cluster that may adopt the node; nil if none may, or if it is not empty.
    package var joinableCluster: ClusterID?
    /// The address that peers should use; nil for the one at which they have found the node.
    package var advertisedAddress: String?
    package var summary: ClusterSummary?

    package init() {}
}

extension ByteWriter {
    mutating func write(_ reply: ProbeReply) {
        write(reply.run)
        write(UInt8(reply.usesAutopilot ? 1 : 0))
        write(reply.joinableCluster?.high ?? 0)
        write(reply.joinableCluster?.low ?? 0)
        writeString(reply.advertisedAddress ?? "")
        guard let summary = reply.summary else { return }
        write(UInt8(summary.hasLeader ? 1 : 0))
        for ids in [summary.voters, summary.learners].map({ $0.prefix(ProbeReply.maximumIDs) }) {
            write(UInt8(ids.count))
            for id in ids { write(id.rawValue) }
        }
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
        if remaining > 0 {
            let hasLeader = try read(UInt8.self) & 1 != 0
            reply.summary = ClusterSummary(hasLeader: hasLeader, voters: try readIDs(), learners: try readIDs())
        }
        return reply
    }

    private mutating func readIDs() throws(WireError) -> [NodeID] {
        var ids: [NodeID] = []
        for _ in 0..<(try read(UInt8.self)) { ids.append(NodeID(try read(UInt64.self))) }
        return ids
    }
}
