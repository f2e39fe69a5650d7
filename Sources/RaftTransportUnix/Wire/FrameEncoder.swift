import CRaftChecksum
import NIOCore
import RaftCore

/// The sizes of frames. A frame has a length (4 bytes), a CRC-32C (4), a kind (1) and a body. See `WireFormat.md`.
enum FrameLayout {
    /// The bytes before the body.
    static let headSize = 9
    /// The length of a frame without a body: it does not count its own 4 bytes.
    static let minimumLength = 5
    /// The largest length of a hello or a rejection.
    static let maximumHandshakeLength = 4096
    /// The largest length of any other frame. Larger envelopes are sent in pieces.
    static let maximumLength = pieceSize + 4096
    /// The size of the largest piece of an envelope.
    static let pieceSize = 1 << 20
}

/// Appends frames to a buffer.
enum FrameEncoder {
    static func append(_ hello: Hello, to buffer: inout ByteBuffer) {
        append(.hello, hello.encode(), to: &buffer)
    }

    static func append(_ rejection: HandshakeRejection, to buffer: inout ByteBuffer) {
        append(.rejection, rejection.encode(), to: &buffer)
    }

    static func append(_ kind: FrameKind, _ body: [UInt8], to buffer: inout ByteBuffer) {
        appendFrame(kind, to: &buffer, maximumSize: body.count) { $0.write(body) }
    }

    static func append(_ kind: FrameKind, number: UInt64, to buffer: inout ByteBuffer) {
        appendFrame(kind, to: &buffer, maximumSize: 8) { $0.write(number) }
    }

    static func append(_ envelope: Envelope, to buffer: inout ByteBuffer) {
        appendFrame(.envelope, to: &buffer, maximumSize: MessageCodec.maximumSize(of: envelope)) {
            MessageCodec.write(envelope, to: &$0)
        }
    }

    /// Returns the size of the frame of `envelope`, or a little more.
    static func estimatedSize(of envelope: Envelope) -> Int {
        FrameLayout.headSize + MessageCodec.maximumSize(of: envelope)
    }

    /// Appends a frame. `body` writes into the buffer itself.
    /// - Parameter maximumSize: The largest possible size of the body.
    static func appendFrame(
        _ kind: FrameKind, to buffer: inout ByteBuffer, maximumSize: Int, body: (inout RawByteWriter) -> Void
    ) {
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: FrameLayout.headSize + maximumSize) { frame in
            var writer = RawByteWriter(UnsafeMutableRawBufferPointer(rebasing: frame[FrameLayout.headSize...]))
            body(&writer)
            let size = FrameLayout.headSize + writer.count
            frame[8] = kind.rawValue
            let checksum = raft_crc32c(0, UnsafeRawBufferPointer(rebasing: frame[8..<size]).baseAddress, size - 8)
            // Always below 4 GiB, see `FrameLayout.maximumLength`.
            frame.storeBytes(of: UInt32(truncatingIfNeeded: size - 4).littleEndian, as: UInt32.self)
            frame.storeBytes(of: checksum.littleEndian, toByteOffset: 4, as: UInt32.self)
            return size
        }
    }
}
