#if Etcd
import NIOCore

/// The bytes that a call has received, which it cuts into requests.
struct RequestBuffer {
    private var bytes: ByteBuffer?
    /// The state of the search for the end of a JSON object, so that no byte is searched twice.
    private var searched = 0
    private var depth = 0
    private var isInText = false
    private var isEscaped = false

    var count: Int { bytes?.readableBytes ?? 0 }

    mutating func append(_ more: ByteBuffer) {
        if bytes?.writeImmutableBuffer(more) == nil { bytes = more }
    }

    /// Lets go of the socket's buffer, of which the bytes may be a small slice, and of the bytes that were taken.
    mutating func compact() {
        guard let old = bytes, old.storageCapacity > 4 * old.readableBytes + 256 else { return }
        bytes = old.withUnsafeReadableBytes { ByteBuffer(bytes: $0) }
    }

    /// Returns the next message of gRPC, if it is complete.
    mutating func readMessage(atMost limit: Int) throws(EtcdError) -> [UInt8]? {
        guard let (flag, length) = bytes?.peekMultipleIntegers(as: (UInt8, UInt32).self) else { return nil }
        guard flag == 0 else { throw EtcdError(.unimplemented, "this server has no compression: turn it off") }
        guard length <= limit else { throw .tooLarge }
        guard count >= 5 + Int(length) else { return nil }
        bytes?.moveReaderIndex(forwardBy: 5)
        return readBytes(Int(length))
    }

    /// Returns the next JSON object, if it is complete.
    mutating func readObject(atMost limit: Int) throws(EtcdError) -> [UInt8]? {
        if searched == 0 {
            let blanks = bytes?.withUnsafeReadableBytes { $0.firstIndex { $0 > 32 } ?? $0.count } ?? 0
            bytes?.moveReaderIndex(forwardBy: blanks)
        }
        guard let buffer = bytes, let first = buffer.readableBytesView.first else { return nil }
        guard first == UInt8(ascii: "{") else {
            throw EtcdError(.invalidArgument, "a request is not a JSON object")
        }
        buffer.withUnsafeReadableBytes { search($0.prefix(limit)) }
        if depth == 0 { return readBytes(searched) }
        guard searched < limit else { throw .tooLarge }
        return nil
    }

    /// Goes on to the end of the object, or of the bytes.
    private mutating func search(_ bytes: Slice<UnsafeRawBufferPointer>) {
        for byte in bytes.dropFirst(searched) {
            searched += 1
            if isInText {
                isInText = isEscaped || byte != UInt8(ascii: "\"")
                isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
            } else if byte == UInt8(ascii: "{") {
                depth += 1
            } else if byte == UInt8(ascii: "}") {
                depth -= 1
                if depth == 0 { return }
            } else {
                isInText = byte == UInt8(ascii: "\"")
            }
        }
    }

    mutating func readBytes(_ length: Int) -> [UInt8] {
        defer { if count == 0 { bytes = nil } }
        searched = 0
        return bytes?.readBytes(length: length) ?? []
    }
}
#endif
