package import RaftCore

/// A request that a gateway passes to the same gateway on another member (rule W11).
package struct GatewayRequest: Hashable, Sendable {
    /// The name of the gateway.
    package let gateway: String
    /// The role of the gateway's client.
    package let role: ClientRole
    package let body: [UInt8]

    package init(gateway: String, role: ClientRole, body: [UInt8]) {
        self.gateway = gateway
        self.role = role
        self.body = body
    }

    /// Reads the rest of a frame.
    init(from reader: inout ByteReader) throws {
        gateway = try reader.readString()
        switch try reader.read(UInt8.self) {
        case 0: role = .read
        case 1: role = .write
        case 2: role = .operate
        default: throw WireError.outOfBounds(reader.offset - 1)
        }
        body = [UInt8](try reader.readRaw(reader.remaining))
    }

    func encode() -> [UInt8] {
        let number: UInt8 =
            switch role {
            case .read: 0
            case .write: 1
            case .operate: 2
            }
        var writer = ByteWriter(capacity: 32 + body.count)
        writer.writeString(gateway)
        writer.write(number)
        writer.write(body)
        return writer.bytes
    }
}
