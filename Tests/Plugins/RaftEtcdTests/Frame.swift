#if Etcd
import CNghttp2
import NIOCore
import Testing

/// A frame of HTTP/2. Tests make them by hand, because a library would refuse to break the rules.
struct Frame {
    enum Kind: UInt8 { case data, headers, priority, reset, settings, push, ping, goAway, windowUpdate, continuation }

    static let end: UInt8 = 1
    static let ack: UInt8 = 1
    static let endOfHeaders: UInt8 = 4
    static let padded: UInt8 = 8

    let kind: Kind
    var flags: UInt8
    let stream: Int32
    let body: ByteBuffer
    /// The decoded headers of a received frame.
    fileprivate(set) var headers: [String: String] = [:]

    init(_ kind: Kind, flags: UInt8 = 0, on stream: Int32 = 0, _ body: ByteBuffer = ByteBuffer()) {
        self.kind = kind
        self.flags = flags
        self.stream = stream
        self.body = body
    }

    init(_ kind: Kind, on stream: Int32 = 0, number: Int) {
        self.init(kind, on: stream, ByteBuffer(integer: UInt32(number)))
    }

    init(headers: [String: String], on stream: Int32) {
        var block = ByteBuffer()
        for (name, value) in headers.sorted(by: { $0.key < $1.key }) {
            block.writeInteger(UInt8(0))
            for text in [name, value] {
                block.writeInteger(UInt8(min(text.utf8.count, 127)))
                let rest = text.utf8.count - 127
                if rest >= 0 { block.writeBytes([UInt8(rest & 127) | 128, UInt8(rest >> 7)]) }
                block.writeString(text)
            }
        }
        self.init(.headers, flags: Self.endOfHeaders, on: stream, block)
    }

    var bytes: ByteBuffer {
        var bytes = ByteBuffer()
        bytes.writeMultipleIntegers(UInt8(0), UInt16(body.readableBytes), kind.rawValue, flags, stream)
        bytes.writeImmutableBuffer(body)
        return bytes
    }

    /// The body as numbers of four bytes, such as the last stream and the error of a GOAWAY.
    var numbers: [Int] {
        var rest = body
        return Array(AnyIterator { rest.readInteger(as: UInt32.self).map { Int($0) } })
    }
}

/// Cuts the bytes of a server into frames.
final class FrameDecoder {
    private var bytes = ByteBuffer()
    private var inflater: OpaquePointer?

    init() { nghttp2_hd_inflate_new(&inflater) }
    deinit { nghttp2_hd_inflate_del(inflater) }

    func append(_ more: ByteBuffer) {
        if bytes.readableBytes == 0 { bytes = more } else { bytes.writeImmutableBuffer(more) }
    }

    func next() -> Frame? {
        var rest = bytes
        guard let (first, flags, stream) = rest.readMultipleIntegers(as: (UInt32, UInt8, Int32).self),
            let body = rest.readSlice(length: Int(first >> 8)), let kind = Frame.Kind(rawValue: UInt8(first & 255))
        else { return nil }
        bytes = rest
        var frame = Frame(kind, flags: flags, on: stream, body)
        if kind == .headers { frame.headers = body.withUnsafeReadableBytes(inflate) }
        return frame
    }

    private func inflate(_ block: UnsafeRawBufferPointer) -> [String: String] {
        func text(_ start: UnsafeMutablePointer<UInt8>?, _ count: Int) -> String {
            String(decoding: UnsafeBufferPointer(start: start, count: count), as: UTF8.self)
        }
        defer { nghttp2_hd_inflate_end_headers(inflater) }
        var headers: [String: String] = [:]
        var rest = block
        while true {
            var field = nghttp2_nv()
            var flags: Int32 = 0
            let used = nghttp2_hd_inflate_hd2(inflater, &field, &flags, rest.baseAddress, rest.count, 1)
            #expect(used >= 0)
            guard used >= 0, UInt32(flags) & NGHTTP2_HD_INFLATE_EMIT.rawValue != 0 else { return headers }
            headers[text(field.name, field.namelen)] = text(field.value, field.valuelen)
            rest = UnsafeRawBufferPointer(rebasing: rest.dropFirst(used))
        }
    }
}
#endif
