import NIOCore
import RaftCore

/// An envelope that is too large for one frame. It is sent in pieces, so that heartbeats can go between them (rule P6).
struct EnvelopeFragments {
    private let head: [UInt8]
    private let entries: EntryBatch
    /// The bytes of head and entries that are in earlier pieces.
    private var sent = 0

    init(_ envelope: Envelope) {
        (head, entries) = MessageCodec.encode(envelope)
    }

    /// Appends a frame with the next piece, of at most `limit` bytes.
    /// - Returns: Whether it was the last one.
    mutating func appendNext(atMost limit: Int, to buffer: inout ByteBuffer) -> Bool {
        let size = head.count + entries.byteCount
        let end = min(sent + limit, size)
        FrameEncoder.appendFrame(
            end == size ? .lastPiece : .piece, to: &buffer, maximumSize: end - sent
        ) { writer in
            if sent < head.count {
                head.withUnsafeBytes { writer.write(UnsafeRawBufferPointer(rebasing: $0[sent..<min(end, head.count)])) }
            }
            guard end > head.count else { return }
            let range = max(0, sent - head.count)..<end - head.count
            entries.withUnsafeBytes { writer.write(UnsafeRawBufferPointer(rebasing: $0[range])) }
        }
        sent = end
        return end == size
    }
}

/// Joins the pieces of an envelope. Takes memory as they arrive: no length is announced.
struct FragmentCollector {
    private var bytes = ByteBuffer()
    /// The size of the last envelope, up to a limit. The chunks of a snapshot are equal, so the next one is not moved
    /// while it grows.
    private var expected = 0

    var heldBytes: Int { bytes.readableBytes }

    /// Adds a piece.
    /// - Throws: `FrameError` if the envelope would become larger than `limit`.
    mutating func append(_ piece: UnsafeRawBufferPointer, limit: Int) throws(FrameError) {
        guard piece.count <= limit - bytes.readableBytes else { throw .tooManyPieces(limit: limit) }
        bytes.reserveCapacity(expected)
        bytes.writeBytes(piece)
    }

    /// Returns the bytes of the envelope, and is empty afterwards.
    mutating func removeAll() -> ByteBuffer {
        expected = min(bytes.readableBytes, 512 << 10)
        defer { bytes = ByteBuffer() }
        return bytes
    }
}
