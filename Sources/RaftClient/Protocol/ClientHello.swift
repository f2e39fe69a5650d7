import RaftCore

/// The first frame that a client sends.
package struct ClientHello: Hashable, Sendable {
    /// The largest length field that a frame to this client may have.
    package var maximumFrameLength: Int
    /// Whether the client may use a connection that is reserved for operators if no other is free.
    package var isOperator: Bool
    /// Whether the node must answer *notLeader* instead of relaying a request, because the client goes to the leader
    /// itself.
    package var isDirect: Bool

    package init(maximumFrameLength: Int, isOperator: Bool = false, isDirect: Bool = false) {
        self.maximumFrameLength = maximumFrameLength
        self.isOperator = isOperator
        self.isDirect = isDirect
    }

    func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 16)
        writer.write(ClientProtocol.magic)
        writer.write(ClientProtocol.version)
        writer.write(UInt32(clamping: maximumFrameLength))
        let flags: UInt8 = (isOperator ? 1 : 0) | (isDirect ? 2 : 0)
        if flags != 0 { writer.write(flags) }
        return writer.bytes
    }

    /// - Throws: `Goodbye` if the peer is not a client of this protocol, `WireError` for malformed bytes.
    static func decode(_ reader: inout ByteReader) throws -> ClientHello {
        try checkMagic(&reader)
        var hello = ClientHello(maximumFrameLength: Int(try reader.read(UInt32.self)))
        if reader.remaining > 0 {
            let flags: UInt8 = try reader.read()
            guard flags < 4 else { throw WireError.outOfBounds(reader.offset - 1) }
            hello.isOperator = flags & 1 != 0
            hello.isDirect = flags & 2 != 0
        }
        guard hello.maximumFrameLength >= ClientProtocol.maximumHandshakeLength else {
            let least = ClientProtocol.maximumHandshakeLength
            throw Goodbye(.format, "a client must accept frames of at least \(least) bytes")
        }
        try reader.finish()
        return hello
    }

    /// Checks the first bytes, which both hellos share.
    static func checkMagic(_ reader: inout ByteReader) throws {
        guard reader.remaining >= 4, try reader.readRaw(4).elementsEqual(ClientProtocol.magic) else {
            throw Goodbye(.format, "the handshake does not begin with SRFC")
        }
        let version: UInt16 = try reader.read()
        guard version == ClientProtocol.version else {
            let ours = ClientProtocol.version
            throw Goodbye(
                .version,
                "the two sides use different versions of the client protocol, \(version) and "
                    + "\(ours): upgrade the older one")
        }
    }
}
