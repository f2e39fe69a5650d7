package import RaftCore
package import RaftMembership

/// A request for one member's digest of its state (rule C16). Any other member relays it to that one.
package struct DigestRequest: Hashable, Sendable {
    package var node: NodeID
    /// The entry at which the digest is computed.
    package var index: LogIndex
    /// The result of the comparison, which the member then reports; nil while the digests are collected.
    package var verdict: DigestVerdict?

    package init(node: NodeID, index: LogIndex, verdict: DigestVerdict? = nil) {
        self.node = node
        self.index = index
        self.verdict = verdict
    }

    func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 17)
        writer.write(node.rawValue)
        writer.write(index.rawValue)
        writer.write(verdict?.rawValue ?? 0)
        return writer.bytes
    }

    init(from reader: inout ByteReader) throws(WireError) {
        node = NodeID(try reader.read())
        index = LogIndex(try reader.readBounded())
        let code: UInt8 = try reader.read()
        verdict = DigestVerdict(rawValue: code)
        guard code == 0 || verdict != nil else { throw .outOfBounds(reader.offset - 1) }
    }
}

extension StateDigest {
    func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 64)
        switch self {
        case .value(let value):
            writer.write(UInt8(1))
            writer.write(value)
        case .pending(let reason):
            writer.write(UInt8(2))
            writer.writeString(String(reason.prefix(1000)))
        case .missing(let reason):
            writer.write(UInt8(3))
            writer.writeString(String(reason.prefix(1000)))
        }
        return writer.bytes
    }

    init(from reader: inout ByteReader) throws(WireError) {
        switch try reader.read(UInt8.self) {
        case 1: self = .value(try reader.read())
        case 2: self = .pending(try reader.readString())
        case 3: self = .missing(try reader.readString())
        default: throw .outOfBounds(reader.offset - 1)
        }
    }
}
