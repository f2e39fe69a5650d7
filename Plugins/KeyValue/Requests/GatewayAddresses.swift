import RaftCore
public import RaftMembership

/// The addresses at which clients reach the gateway of one node. Members know them only through the store.
@_documentation(visibility: internal)
public struct GatewayAddresses: Hashable, Sendable {
    public var node: NodeID
    /// At most 16 addresses of at most 512 bytes, in the form that the gateway's clients expect.
    public var addresses: [String]
    /// The name under which the gateway's clients know the node, of at most 512 bytes; empty if it has none.
    public var name: String

    public init(node: NodeID, addresses: [String], name: String = "") {
        self.name = name
        self.node = node
        self.addresses = addresses
    }

    fileprivate static var maximumAddresses: Int { 16 }
    fileprivate static var maximumNodes: Int { 256 }

    func validate() throws(KeyValueError) {
        guard addresses.count <= Self.maximumAddresses else {
            throw .tooMany(addresses.count, "addresses", limit: Self.maximumAddresses)
        }
        guard (addresses + [name]).allSatisfy({ $0.utf8.count <= 512 }) else {
            throw .malformed("has an address or a name over 512 bytes")
        }
    }
}

extension [GatewayAddresses] {
    /// Replaces the addresses of a node, and keeps the nodes in order.
    mutating func publish(_ gateway: GatewayAddresses) throws(KeyValueError) {
        try gateway.validate()
        let all = filter { $0.node != gateway.node } + (gateway.addresses.isEmpty ? [] : [gateway])
        guard all.count <= GatewayAddresses.maximumNodes else {
            throw .tooMany(all.count, "gateways with the earlier ones", limit: GatewayAddresses.maximumNodes)
        }
        self = all.sorted { $0.node < $1.node }
    }
}

extension ByteWriter {
    mutating func write(_ gateway: GatewayAddresses) {
        write(gateway.node.rawValue)
        writeCount(gateway.addresses.count)
        for text in gateway.addresses + [gateway.name] { writeKey([UInt8](text.utf8)) }
    }
}

extension ByteReader {
    mutating func readGateway() throws -> GatewayAddresses {
        let node = NodeID(try read(UInt64.self))
        let addresses = try readList(atMost: GatewayAddresses.maximumAddresses) { try $0.readGatewayText() }
        let gateway = GatewayAddresses(node: node, addresses: addresses, name: try readGatewayText())
        try gateway.validate()
        return gateway
    }

    private mutating func readGatewayText() throws -> String {
        guard let text = String(validating: try readKey(), as: UTF8.self) else {
            throw KeyValueError.malformed("has an address or a name that is not UTF-8")
        }
        return text
    }
}
