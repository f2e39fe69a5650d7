/// A query to the key-value state machine.
///
/// ## Format, version 1
///
/// Numbers are little-endian. A *key* has its length in 2 bytes (1…4,096; 0 is allowed for a prefix), then its bytes.
///
/// | bytes | `get` | `list` |
/// |---|---|---|
/// | 1 | version: `01` | `01` |
/// | 1 | kind: `01` | `02` |
/// | | key | prefix |
/// | 4 | | limit |
/// | | | `00`, or `01` and the key to start after |
public enum KeyValueQuery: Hashable, Sendable {
    /// Returns the value of a key.
    case get(key: [UInt8])
    /// Returns the entries whose keys start with `prefix`, in byte order of the keys.
    ///
    /// `limit` is the maximum number of entries. `KeyValueLimits` also bound the answer, which says whether there are
    /// more entries. For the next page, pass the last key of this one as `after`.
    case list(prefix: [UInt8], limit: UInt32, after: [UInt8]?)
}

extension KeyValueQuery {
    /// Returns the query as a client sends it.
    /// - Throws: `KeyValueCodingError` if a key is empty or too long (`KeyValueLimits`).
    public func encoded() throws(KeyValueCodingError) -> [UInt8] {
        switch self {
        case .get(let key):
            try KeyValueFormat.check(key: key)
            var writer = KeyValueFormat.writer(kind: 1, capacity: 2 + key.count)
            writer.writeKey(key)
            return writer.bytes
        case .list(let prefix, let limit, let after):
            try KeyValueFormat.check(prefix: prefix)
            if let after { try KeyValueFormat.check(key: after) }
            var writer = KeyValueFormat.writer(kind: 2, capacity: 9 + prefix.count + (after?.count ?? 0))
            writer.writeKey(prefix)
            writer.write(limit)
            writer.writeBool(after != nil)
            if let after { writer.writeKey(after) }
            return writer.bytes
        }
    }

    /// Decodes a query.
    /// - Throws: `KeyValueCodingError` if `bytes` are not exactly one query.
    public init(decoding bytes: UnsafeRawBufferPointer) throws(KeyValueCodingError) {
        self = try KeyValueFormat.read(bytes) { kind, reader throws(KeyValueCodingError) in
            switch kind {
            case 1: return .get(key: try reader.readKey())
            case 2:
                return .list(
                    prefix: try reader.readPrefix(), limit: try reader.read(),
                    after: try reader.readBool() ? try reader.readKey() : nil)
            default: throw KeyValueCodingError.unknownKind(kind)
            }
        }
    }
}
