import RaftCore
import RaftMembership

/// The reason why a node rejects a connection, for the node at the other end.
struct HandshakeRejection: Error, Hashable, Sendable, CustomStringConvertible {
    struct Code: RawRepresentable, Hashable, Sendable {
        let rawValue: UInt8

        static let format = Code(rawValue: 1)
        static let version = Code(rawValue: 2)
        static let clusterName = Code(rawValue: 3)
        static let clusterID = Code(rawValue: 4)
        /// The other end wants to talk to another node.
        static let wrongNode = Code(rawValue: 5)
        /// Both nodes have the same id.
        static let sameNode = Code(rawValue: 6)
        static let late = Code(rawValue: 7)
        /// The other end has lost data: it was seen in a later run or term (rule M10).
        static let amnesiac = Code(rawValue: 8)
        /// The node of that id answers at its own address in another run (rule N6).
        static let otherRun = Code(rawValue: 9)
        /// The other end has the certificate of another node.
        static let certificate = Code(rawValue: 10)
        /// The claim of `amnesiac`, from a node that has a leader. It needs no second member to confirm it (rule N6).
        static let amnesiacBesideLeader = Code(rawValue: 11)
        /// The node does not serve relayed requests of the other end.
        static let noRelay = Code(rawValue: 16)
    }

    var code: Code
    /// The node that rejects. 0 until it is filled in.
    var node: NodeID
    /// One line about the other end, which it calls "it".
    var reason: String
    /// The identity of the node that rejects, without its client addresses; nil unless the other end has shown the same
    /// cluster name.
    var identity: NodeIdentity?
    /// The rest of the answer to a probe; nil for any other handshake, and without `identity`.
    var probeReply: ProbeReply?

    init(_ code: Code, _ reason: String, node: NodeID = 0) {
        self.code = code
        self.node = node
        self.reason = reason
    }

    init(_ claim: AmnesiaClaim, node: NodeID) {
        self.init(claim.canReadmit ? .amnesiacBesideLeader : .amnesiac, claim.reason, node: node)
    }

    var description: String { reason }

    /// The claim that the other end has lost data; nil if the rejection has another reason.
    var amnesiaClaim: AmnesiaClaim? {
        guard code == .amnesiac || code == .amnesiacBesideLeader else { return nil }
        return AmnesiaClaim(reason, canReadmit: code == .amnesiacBesideLeader)
    }

    /// Returns what is wrong at `address`, for the node that has connected to it.
    func obstacle(at address: String) -> String {
        switch code {
        case .sameNode, .wrongNode: "\(address) is the address of node \(node)"
        case .clusterName, .clusterID: "the node at \(address) belongs to another cluster"
        default: "the node at \(address) rejects this node: “\(reason)”"
        }
    }

    func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 128)
        writer.write(code.rawValue)
        writer.write(node.rawValue)
        // The frame must stay below the limit for hellos.
        writer.writeString(String(reason.prefix(500)))
        if let identity { writer.write(identity) }
        if let probeReply { writer.write(probeReply) }
        return writer.bytes
    }

    static func decode(_ bytes: UnsafeRawBufferPointer) throws(WireError) -> HandshakeRejection {
        var reader = ByteReader(bytes)
        let code = Code(rawValue: try reader.read())
        let node = NodeID(try reader.read())
        var rejection = HandshakeRejection(code, try reader.readString(), node: node)
        if reader.remaining > 0 { rejection.identity = try reader.readIdentity() }
        if reader.remaining > 0 { rejection.probeReply = try reader.readProbeReply() }
        try reader.finish()
        return rejection
    }
}
