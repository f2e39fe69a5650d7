import CRaftChecksum
import NIOCore
import RaftCore
import RaftNetwork

/// Reads frames from a stream of bytes and checks them (rule N2). Holds at most one incomplete frame.
struct FrameDecoder {
    /// The largest length that a frame may announce. A larger frame is rejected before any of its bytes is kept.
    var maximumLength: Int
    private var buffer = ByteBuffer()

    init(maximumLength: Int) {
        self.maximumLength = maximumLength
    }

    /// Adds bytes that have arrived.
    mutating func append(_ bytes: consuming ByteBuffer) {
        guard buffer.readableBytes > 0 else {
            buffer = bytes
            return
        }
        buffer.discardReadBytes()
        if let length = buffer.getInteger(at: buffer.readerIndex, endianness: .little, as: UInt32.self),
            Int(length) <= maximumLength
        {
            // In a few steps for a large frame, and never much more than what has arrived (rule N5).
            let size = min(Int(length) + 4, 4 * (buffer.readableBytes + bytes.readableBytes))
            buffer.reserveCapacity(minimumWritableBytes: max(0, size - buffer.readableBytes))
        }
        buffer.writeBuffer(&bytes)
    }

    /// The number of bytes that wait for the rest of their frame.
    var heldBytes: Int { buffer.readableBytes }

    /// Releases an empty buffer, so that the next read can use its memory again.
    mutating func releaseIfEmpty() {
        if buffer.readableBytes == 0 { buffer = ByteBuffer() }
    }

    /// Calls `body` with the next complete frame. Returns nil if there is none.
    /// - Throws: `FrameError`, after which the rest of the stream cannot be read, or the error of `body`.
    mutating func next<Result>(
        _ body: (FrameKind, UnsafeRawBufferPointer) throws -> Result
    ) throws -> Result? {
        guard let length = buffer.getInteger(at: buffer.readerIndex, endianness: .little, as: UInt32.self) else {
            return nil
        }
        if length > maximumLength {
            if let foreign = ForeignProtocol(beginning: buffer) { throw FrameError.foreign(foreign) }
            throw FrameError.tooLong(Int(length), limit: maximumLength)
        }
        guard length >= FrameLayout.minimumLength else { throw FrameError.tooShort(Int(length)) }
        let total = Int(length) + 4
        guard buffer.readableBytes >= total else { return nil }
        defer { buffer.moveReaderIndex(forwardBy: total) }
        return try buffer.withUnsafeReadableBytes { bytes in
            let expected = UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 4, as: UInt32.self))
            let checked = UnsafeRawBufferPointer(rebasing: bytes[8..<total])
            if raft_crc32c(0, checked.baseAddress, checked.count) != expected { throw FrameError.corrupt }
            return try body(FrameKind(rawValue: checked[0]), UnsafeRawBufferPointer(rebasing: checked[1...]))
        }
    }
}

/// The reason why bytes cannot be read as frames.
struct FrameError: Error, Hashable, CustomStringConvertible {
    let description: String
    /// Whether the bytes are those of a known protocol, which the description names.
    var isForeign = false

    static func tooLong(_ length: Int, limit: Int) -> FrameError {
        FrameError(description: "a frame has \(length) bytes, but at most \(limit) are allowed")
    }
    static func tooManyPieces(limit: Int) -> FrameError {
        FrameError(description: "a message in several frames has more than the allowed \(limit) bytes")
    }
    static func tooShort(_ length: Int) -> FrameError {
        FrameError(description: "a frame has \(length) bytes, which is less than its header")
    }
    static func foreign(_ other: ForeignProtocol) -> FrameError {
        let description =
            switch other {
            case .tls: "it uses TLS, and this node does not: use certificates on both nodes, or on neither"
            case .httpRequest:
                "it sends HTTP to the port for members: send probes to metrics.listen, and requests to a gateway"
            case .httpResponse:
                "it is an HTTP port, such as that of the metrics or of a gateway: use the address for members"
            }
        return FrameError(description: description, isForeign: true)
    }
    static let corrupt = FrameError(description: "the checksum of a frame does not match its bytes")
    /// The answer of a listener for clients. Both protocols have the same frames, and its last one has the kind of an
    /// envelope.
    static let clientAddress = FrameError(description: "it is an address for clients: use the address for members")
    static func unexpected(_ kind: FrameKind) -> FrameError {
        FrameError(description: "unexpected frame of kind \(kind.rawValue)")
    }
}
