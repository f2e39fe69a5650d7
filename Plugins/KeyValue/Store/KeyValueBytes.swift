/// A type that can be used as a key or a value: bytes, or text, which is stored as UTF-8.
public protocol KeyValueBytes {
    /// The bytes that are stored.
    var keyValueBytes: [UInt8] { get }
}

extension String: KeyValueBytes {
    public var keyValueBytes: [UInt8] { Array(utf8) }
}

extension Substring: KeyValueBytes {
    public var keyValueBytes: [UInt8] { Array(utf8) }
}

extension [UInt8]: KeyValueBytes {
    public var keyValueBytes: [UInt8] { self }
}

extension KeyValueItem {
    /// The key as text. Bytes that are not UTF-8 become replacement characters.
    public var keyText: String { String(decoding: key, as: UTF8.self) }

    /// The value as text. Bytes that are not UTF-8 become replacement characters.
    public var text: String { String(decoding: value, as: UTF8.self) }
}

extension KeyValueComparison {
    /// Returns the condition that a key exists.
    public static func exists(_ key: some KeyValueBytes) -> Self {
        Self(.key(key.keyValueBytes), .greater, to: .version(0))
    }

    /// Returns the condition that a key does not exist.
    public static func missing(_ key: some KeyValueBytes) -> Self {
        Self(.key(key.keyValueBytes), .equal, to: .version(0))
    }

    /// Returns the condition that a key exists and has this value.
    public static func value(of key: some KeyValueBytes, is value: some KeyValueBytes) -> Self {
        Self(.key(key.keyValueBytes), .equal, to: .value(value.keyValueBytes))
    }

    /// Returns the condition that the key of `item` was neither put nor deleted since the item was read.
    public static func unchanged(_ item: KeyValueItem) -> Self {
        Self(.key(item.key), .equal, to: .modRevision(item.modRevision))
    }
}

extension KeyValueOperation {
    /// Returns the operation that reads a key.
    public static func get(_ key: some KeyValueBytes) -> Self { .get(key: key.keyValueBytes) }

    /// Returns the operation that reads the keys that begin with `prefix`.
    public static func get(prefix: some KeyValueBytes) -> Self { .range(RangeRequest(.prefix(prefix.keyValueBytes))) }

    /// Returns the operation that sets the value and the lease of a key.
    public static func put(_ key: some KeyValueBytes, _ value: some KeyValueBytes, lease: LeaseID? = nil) -> Self {
        .put(key: key.keyValueBytes, value: value.keyValueBytes, lease: lease)
    }

    /// Returns the operation that deletes a key.
    public static func delete(_ key: some KeyValueBytes) -> Self { .delete(key: key.keyValueBytes) }

    /// Returns the operation that deletes the keys that begin with `prefix`.
    public static func delete(prefix: some KeyValueBytes) -> Self {
        .delete(DeleteRequest(.prefix(prefix.keyValueBytes)))
    }
}

extension TransactionResult {
    /// The items that the ranges of the transaction have read, in order, also those of nested transactions.
    public var items: [KeyValueItem] {
        results.flatMap { result in
            switch result {
            case .range(let range): range.items
            case .transaction(let inner): inner.items
            case .put, .delete: [KeyValueItem]()
            }
        }
    }
}
