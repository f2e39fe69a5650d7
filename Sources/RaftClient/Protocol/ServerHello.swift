import RaftCore
package import RaftMembership

/// The node's answer to a client's hello.
package struct ServerHello: Hashable, Sendable {
    /// The largest length field that a frame to this node may have.
    package var maximumFrameLength: Int
    package var clusterName: String
    /// The name of the state machine, as in `StateMachineCodec.name`.
    package var machine: String
    package var node: NodeID
    /// The identity of the cluster, or nil until it is formed.
    package var cluster: ClusterID?
    /// Whether a query runs in a library, such as SQLite, whose bug may end the process. A client must not send such a
    /// query to a second node while the first one may have run it.
    package var mayCrashAtQueries = false

    package init(maximumFrameLength: Int, clusterName: String, machine: String, node: NodeID, cluster: ClusterID?) {
        self.maximumFrameLength = maximumFrameLength
        self.clusterName = clusterName
        self.machine = machine
        self.node = node
        self.cluster = cluster
    }

    /// Returns whether two nodes may belong to one cluster. A hello can be older than the cluster's identity.
    func mayBePeer(of other: ServerHello) -> Bool {
        clusterName == other.clusterName && (cluster == nil || other.cluster == nil || cluster == other.cluster)
    }

    func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 64)
        writer.write(ClientProtocol.magic)
        writer.write(ClientProtocol.version)
        writer.write(UInt32(clamping: maximumFrameLength))
        writer.writeString(clusterName)
        writer.writeString(machine)
        writer.write(node.rawValue)
        writer.write(cluster?.high ?? 0)
        writer.write(cluster?.low ?? 0)
        if mayCrashAtQueries { writer.write(UInt8(1)) }
        return writer.bytes
    }

    /// - Throws: `Goodbye` if the peer is not a node with this protocol, `WireError` for malformed bytes.
    static func decode(_ reader: inout ByteReader) throws -> ServerHello {
        try ClientHello.checkMagic(&reader)
        let maximum = Int(try reader.read(UInt32.self))
        let name = try reader.readString()
        let machine = try reader.readString()
        let node = NodeID(try reader.read())
        let cluster = ClusterID(high: try reader.read(), low: try reader.read())
        let mayCrashAtQueries = try reader.remaining > 0 && reader.readBool()
        try reader.finish()
        var hello = ServerHello(
            maximumFrameLength: maximum, clusterName: name, machine: machine, node: node,
            cluster: cluster.high == 0 && cluster.low == 0 ? nil : cluster)
        hello.mayCrashAtQueries = mayCrashAtQueries
        return hello
    }
}
