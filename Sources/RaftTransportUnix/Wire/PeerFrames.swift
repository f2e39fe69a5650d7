import NIOCore
package import RaftCore
package import RaftMembership

/// Writes and reads frames of the members' protocol as bytes, for programs that test a node from outside.
package enum PeerFrames {
    package enum Content {
        case hello(NodeIdentity)
        case rejection
        case envelope(Envelope)
        case piece
        case checkpoint
    }

    /// Returns a hello for `node`.
    package static func hello(
        from identity: NodeIdentity, to node: NodeID, processRun: ProcessRun = .unknown
    ) -> [UInt8] {
        bytes { FrameEncoder.append(Hello(identity: identity, expected: node, processRun: processRun), to: &$0) }
    }

    /// Returns a rejection by `node`.
    package static func rejection(_ code: UInt8, by node: NodeID) -> [UInt8] {
        bytes {
            FrameEncoder.append(HandshakeRejection(HandshakeRejection.Code(rawValue: code), "no", node: node), to: &$0)
        }
    }

    /// Returns an envelope in one frame.
    package static func envelope(_ envelope: Envelope) -> [UInt8] {
        bytes { FrameEncoder.append(envelope, to: &$0) }
    }

    /// Returns a piece of an envelope.
    package static func piece(_ piece: [UInt8], isLast: Bool) -> [UInt8] {
        bytes { FrameEncoder.append(isLast ? .lastPiece : .piece, piece, to: &$0) }
    }

    /// Returns the content of a frame, or nil if a node cannot read it.
    package static func content(of frame: [UInt8]) -> Content? {
        var decoder = FrameDecoder(maximumLength: FrameLayout.maximumLength)
        decoder.append(ByteBuffer(bytes: frame))
        return try? decoder.next { kind, body in
            switch kind {
            case .hello: .hello(try Hello.decode(body).identity)
            case .rejection: .rejection
            case .envelope: .envelope(try MessageCodec.decode(body))
            case .piece, .lastPiece: .piece
            case .checkpoint, .receipt: .checkpoint
            default: throw FrameError.unexpected(kind)
            }
        }
    }

    private static func bytes(_ write: (inout ByteBuffer) -> Void) -> [UInt8] {
        var buffer = ByteBuffer()
        write(&buffer)
        return Array(buffer.readableBytesView)
    }
}
