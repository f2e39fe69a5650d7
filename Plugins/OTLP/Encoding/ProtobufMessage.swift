/// The fields of a received Protobuf message, by number. Nested messages are decoded only on demand.
struct ProtobufMessage {
    private var varints: [UInt64: UInt64] = [:]
    private var blocks: [UInt64: [ArraySlice<UInt8>]] = [:]

    /// Decodes a message; returns nil if the bytes are truncated, or not Protobuf.
    init?(_ bytes: ArraySlice<UInt8>) {
        var rest = bytes
        while !rest.isEmpty {
            guard let tag = rest.popVarint(), let type = ProtobufWireType(rawValue: tag & 7) else { return nil }
            switch type {
            case .varint:
                guard let value = rest.popVarint() else { return nil }
                varints[tag >> 3] = value
            case .lengthDelimited:
                guard let count = rest.popVarint(), let block = rest.popBytes(count) else { return nil }
                blocks[tag >> 3, default: []].append(block)
            case .fixed32, .fixed64:
                // No response has such a field yet.
                guard rest.popBytes(type == .fixed32 ? 4 : 8) != nil else { return nil }
            }
        }
    }

    /// Returns an `int64`, which is zero if it is missing.
    func integer(_ field: UInt64) -> Int64 { Int64(bitPattern: varints[field] ?? 0) }

    /// Returns a `string`, which is empty if it is missing.
    func string(_ field: UInt64) -> String { String(decoding: blocks[field]?.last ?? [], as: UTF8.self) }

    /// Returns the valid nested messages in a field.
    func messages(_ field: UInt64) -> [ProtobufMessage] { (blocks[field] ?? []).compactMap { ProtobufMessage($0) } }
}

extension ArraySlice<UInt8> {
    fileprivate mutating func popVarint() -> UInt64? {
        var value: UInt64 = 0
        for shift in stride(from: 0, to: UInt64.bitWidth, by: 7) {
            guard let byte = popFirst() else { return nil }
            value |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return value }
        }
        return nil
    }

    fileprivate mutating func popBytes(_ length: UInt64) -> ArraySlice<UInt8>? {
        guard length <= count else { return nil }
        let bytes = prefix(Int(length))
        removeFirst(bytes.count)
        return bytes
    }
}
