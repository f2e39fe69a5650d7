#if Etcd
import NIOCore
import RaftKeyValue
import SwiftProtobuf

/// A result of the store that is the reply to a frequent call.
protocol KeyValueReply {
    associatedtype Reply: Message

    /// Returns the reply as a message, for JSON.
    func message(with header: PBHeader) -> Reply
    /// Writes the same reply as protobuf, the last field first.
    func write(to writer: inout ReplyWriter, with header: PBHeader)
}

/// Encodes results of the store as protobuf, with one allocation and one copy of each value.
///
/// A message of SwiftProtobuf takes three copies, and its size is calculated again for each level of nesting. This
/// writer goes backwards, so it knows the length of a message when it comes to its beginning. The numbers of the fields
/// are those of `etcd.proto`.
struct ReplyWriter {
    /// The end of the memory; nil while the writer only counts.
    private let end: UnsafeMutableRawPointer?
    private var count = 0

    private init(end: UnsafeMutableRawPointer?) { self.end = end }

    /// Returns the bytes that `fields` writes. It is called twice, first to count, and must write the same each time.
    static func encode(_ fields: (inout ReplyWriter) -> Void) -> ByteBuffer {
        var counter = ReplyWriter(end: nil)
        fields(&counter)
        var buffer = ByteBufferAllocator().buffer(capacity: counter.count)
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: counter.count) { memory in
            var writer = ReplyWriter(end: memory.baseAddress?.advanced(by: counter.count))
            fields(&writer)
            precondition(writer.count == counter.count, "both passes write the same fields")
            return writer.count
        }
        return buffer
    }

    /// Returns a message of gRPC with these fields.
    static func frame(_ fields: (inout ReplyWriter) -> Void) -> ByteBuffer {
        encode { writer in
            fields(&writer)
            let length = UInt32(writer.count)
            writer.prepend(4)?.storeBytes(of: length.bigEndian, as: UInt32.self)
            writer.prepend(1)?.storeBytes(of: 0, as: UInt8.self)
        }
    }

    // MARK: Protobuf

    /// Reserves space before what is written, and returns it unless the writer only counts.
    private mutating func prepend(_ length: Int) -> UnsafeMutableRawPointer? {
        count += length
        return end?.advanced(by: -count)
    }

    private mutating func write(varint: UInt64) {
        let bits = 64 - (varint | 1).leadingZeroBitCount
        guard var next = prepend((bits + 6) / 7) else { return }
        var rest = varint
        while rest >= 128 {
            next.storeBytes(of: UInt8(rest & 127 | 128), as: UInt8.self)
            next += 1
            rest >>= 7
        }
        next.storeBytes(of: UInt8(rest), as: UInt8.self)
    }

    mutating func write(encoded bytes: UnsafeRawBufferPointer) {
        if let source = bytes.baseAddress { prepend(bytes.count)?.copyMemory(from: source, byteCount: bytes.count) }
    }

    mutating func write(_ field: UInt64, number: Int64) {
        guard number != 0 else { return }
        write(varint: UInt64(bitPattern: number))
        write(varint: field << 3)
    }

    fileprivate mutating func write(_ field: UInt64, body: (inout ReplyWriter) -> Void) {
        let before = count
        body(&self)
        write(varint: UInt64(count - before))
        write(varint: field << 3 | 2)
    }

    private mutating func write(_ field: UInt64, bytes: [UInt8]) {
        guard !bytes.isEmpty else { return }
        write(field) { writer in bytes.withUnsafeBytes { writer.write(encoded: $0) } }
    }

    // MARK: Parts of replies

    mutating func write(_ header: PBHeader, at revision: Revision) {
        write(1) {
            $0.write(4, number: Int64(bitPattern: header.raftTerm))
            $0.write(3, number: revision)
            $0.write(2, number: Int64(bitPattern: header.memberID))
            $0.write(1, number: Int64(bitPattern: header.clusterID))
        }
    }

    fileprivate mutating func write(_ field: UInt64, item: KeyValueItem) { write(field) { $0.write(fieldsOf: item) } }

    mutating func write(fieldsOf item: KeyValueItem) {
        write(6, number: item.lease?.rawValue ?? 0)
        write(5, bytes: item.value)
        write(4, number: item.version)
        write(3, number: item.modRevision)
        write(2, number: item.createRevision)
        write(1, bytes: item.key)
    }

    /// Writes the events of a reply to a watch.
    mutating func write(_ events: [KeyValueEvent]) {
        for event in events.reversed() { write(11) { $0.write(fieldsOf: event) } }
    }

    mutating func write(fieldsOf event: KeyValueEvent) {
        if let previous = event.previous { write(3, item: previous) }
        write(2, item: event.item)
        write(1, number: event.kind == .put ? 0 : 1)
    }
}

extension RangeResult: KeyValueReply {
    func message(with header: PBHeader) -> PBRangeReply { PBRangeReply(self, header) }

    func write(to writer: inout ReplyWriter, with header: PBHeader) {
        writer.write(4, number: Int64(count))
        writer.write(3, number: more ? 1 : 0)
        for item in items.reversed() { writer.write(2, item: item) }
        writer.write(header, at: revision)
    }
}

extension PutResult: KeyValueReply {
    func message(with header: PBHeader) -> PBPutReply { PBPutReply(self, header) }

    func write(to writer: inout ReplyWriter, with header: PBHeader) {
        if let previous { writer.write(2, item: previous) }
        writer.write(header, at: revision)
    }
}

extension DeleteResult: KeyValueReply {
    func message(with header: PBHeader) -> PBDeleteReply { PBDeleteReply(self, header) }

    func write(to writer: inout ReplyWriter, with header: PBHeader) {
        for item in previous.reversed() { writer.write(3, item: item) }
        writer.write(2, number: Int64(deleted))
        writer.write(header, at: revision)
    }
}

extension TransactionResult: KeyValueReply {
    func message(with header: PBHeader) -> PBTxnReply { PBTxnReply(self, header) }

    func write(to writer: inout ReplyWriter, with header: PBHeader) { write(to: &writer, with: header, at: revision) }

    private func write(to writer: inout ReplyWriter, with header: PBHeader, at revision: Revision) {
        let empty = PBHeader()
        for result in results.reversed() {
            writer.write(3) { writer in
                switch result {
                case .range(let range): writer.write(1) { range.write(to: &$0, with: empty) }
                case .put(let put): writer.write(2) { put.write(to: &$0, with: empty) }
                case .delete(let delete): writer.write(3) { delete.write(to: &$0, with: empty) }
                case .transaction(let inner): writer.write(4) { inner.write(to: &$0, with: empty, at: 0) }
                }
            }
        }
        writer.write(2, number: succeeded ? 1 : 0)
        writer.write(header, at: revision)
    }
}
#endif
