/// The answer of the key-value state machine to a query.
///
/// ## Format, version 1
///
/// Numbers are little-endian. A *key* has its length in 2 bytes (1…4,096), then its bytes. A *value* has its length in
/// 4 bytes (0…1,048,576), then its bytes.
///
/// | bytes | `value` | `entries` |
/// |---|---|---|
/// | 1 | version: `01` | `01` |
/// | 1 | kind: `01` | `02` |
/// | | `00`, or `01` and the value | 4 bytes count (at most 10,000), for each entry its key and its value |
/// | | | `01` if there are more, else `00` |
public enum KeyValueAnswer: Hashable, Sendable {
    /// The answer to `get`: the value, or nil if the key is missing.
    case value([UInt8]?)
    /// The answer to `list`: entries in byte order of the keys, and whether there are more.
    case entries([KeyValueEntry], more: Bool)
}

extension KeyValueAnswer {
    /// Returns the answer as a node sends it.
    public func encoded() -> [UInt8] {
        switch self {
        case .value(let value):
            var writer = KeyValueFormat.writer(kind: 1, capacity: 5 + (value?.count ?? 0))
            writer.writeOptionalValue(value)
            return writer.bytes
        case .entries(let entries, let more):
            let capacity = entries.reduce(5) { $0 + 6 + $1.key.count + $1.value.count }
            var writer = KeyValueFormat.writer(kind: 2, capacity: capacity)
            writer.write(UInt32(truncatingIfNeeded: entries.count))
            for entry in entries {
                writer.writeKey(entry.key)
                writer.writeValue(entry.value)
            }
            writer.writeBool(more)
            return writer.bytes
        }
    }

    /// Decodes an answer.
    /// - Throws: `KeyValueCodingError` if `bytes` are not exactly one answer.
    public init(decoding bytes: UnsafeRawBufferPointer) throws(KeyValueCodingError) {
        self = try KeyValueFormat.read(bytes) { kind, reader throws(KeyValueCodingError) in
            switch kind {
            case 1: return .value(try reader.readOptionalValue())
            case 2:
                return .entries(
                    try reader.readEntries(atMost: KeyValueLimits.listEntries), more: try reader.readBool())
            default: throw KeyValueCodingError.unknownKind(kind)
            }
        }
    }
}
