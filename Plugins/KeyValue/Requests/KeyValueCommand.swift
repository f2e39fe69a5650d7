/// A change to the keys. A new kind of command needs a new format version.
///
/// ## Format, version 1
///
/// Numbers are little-endian. A *key* has its length in 2 bytes (1…4,096), then its bytes. A *value* has its length in
/// 4 bytes (0…1,048,576), then its bytes.
///
/// | bytes | `put` | `delete` | `compareAndSet` |
/// |---|---|---|---|
/// | 1 | version: `01` | `01` | `01` |
/// | 1 | kind: `01` | `02` | `03` |
/// | | key | key | key |
/// | | value | | `00`, or `01` and the expected value |
/// | | | | the new value |
///
/// Commands of a restore (see `KeyValueRestoration`) begin with its random number (8 bytes):
///
/// | bytes | `beginRestore` | `restore` | `endRestore` | `abandonRestore` |
/// |---|---|---|---|---|
/// | 1 | version: `01` | `01` | `01` | `01` |
/// | 1 | kind: `04` | `05` | `06` | `07` |
/// | 8 | restore | restore | restore | restore |
/// | | | 4 bytes number of the chunk, from 0 | 4 bytes number of chunks | |
/// | | | 4 bytes count (0…10,000), for each entry its key and its value | 8 bytes number of keys | |
public enum KeyValueCommand: Hashable, Sendable {
    /// Sets the value of a key, new or not.
    case put(key: [UInt8], value: [UInt8])
    /// Removes a key.
    case delete(key: [UInt8])
    /// Sets the value of a key if its present value is `expected`. Nil stands for a missing key.
    case compareAndSet(key: [UInt8], expected: [UInt8]?, new: [UInt8])
    /// Begins a restore, which gathers a new state beside the present one.
    case beginRestore(UInt64)
    /// Adds entries to a restore. Chunks are numbered from 0.
    case restore(UInt64, chunk: UInt32, entries: [KeyValueEntry])
    /// Replaces the present state with the restored one if the numbers of chunks and keys are right.
    case endRestore(UInt64, chunks: UInt32, keys: UInt64)
    /// Discards the state that a restore has gathered.
    case abandonRestore(UInt64)
}

extension KeyValueCommand {
    /// Returns the command as it is stored in the log.
    /// - Throws: `KeyValueCodingError` if a key is empty or too long, a value is too long, or there are too many
    ///   entries (`KeyValueLimits`).
    public func encoded() throws(KeyValueCodingError) -> [UInt8] {
        switch self {
        case .put(let key, let value):
            try KeyValueFormat.check(key: key)
            try KeyValueFormat.check(value: value)
            var writer = KeyValueFormat.writer(kind: 1, capacity: key.count + value.count + 6)
            writer.writeKey(key)
            writer.writeValue(value)
            return writer.bytes
        case .delete(let key):
            try KeyValueFormat.check(key: key)
            var writer = KeyValueFormat.writer(kind: 2, capacity: key.count + 2)
            writer.writeKey(key)
            return writer.bytes
        case .compareAndSet(let key, let expected, let new):
            try KeyValueFormat.check(key: key)
            if let expected { try KeyValueFormat.check(value: expected) }
            try KeyValueFormat.check(value: new)
            var writer = KeyValueFormat.writer(
                kind: 3, capacity: key.count + (expected?.count ?? 0) + new.count + 11)
            writer.writeKey(key)
            writer.writeOptionalValue(expected)
            writer.writeValue(new)
            return writer.bytes
        case .beginRestore(let id): return Self.restoreCommand(4, id).bytes
        case .abandonRestore(let id): return Self.restoreCommand(7, id).bytes
        case .endRestore(let id, let chunks, let keys):
            var writer = Self.restoreCommand(6, id)
            writer.write(chunks)
            writer.write(keys)
            return writer.bytes
        case .restore(let id, let chunk, let entries):
            try KeyValueFormat.check(entries: entries.count)
            let size = entries.reduce(8) { $0 + 6 + $1.key.count + $1.value.count }
            var writer = Self.restoreCommand(5, id, capacity: size)
            writer.write(chunk)
            writer.write(UInt32(truncatingIfNeeded: entries.count))
            for entry in entries {
                try KeyValueFormat.check(key: entry.key)
                try KeyValueFormat.check(value: entry.value)
                writer.writeKey(entry.key)
                writer.writeValue(entry.value)
            }
            return writer.bytes
        }
    }

    private static func restoreCommand(_ kind: UInt8, _ id: UInt64, capacity: Int = 12) -> KeyValueWriter {
        var writer = KeyValueFormat.writer(kind: kind, capacity: 8 + capacity)
        writer.write(id)
        return writer
    }

    /// Decodes a command. The result depends on the bytes alone.
    /// - Throws: `KeyValueCodingError` if `bytes` are not exactly one command.
    public init(decoding bytes: UnsafeRawBufferPointer) throws(KeyValueCodingError) {
        self = try KeyValueFormat.read(bytes) { kind, reader throws(KeyValueCodingError) in
            switch kind {
            case 1: return .put(key: try reader.readKey(), value: try reader.readValue())
            case 2: return .delete(key: try reader.readKey())
            case 3:
                return .compareAndSet(
                    key: try reader.readKey(), expected: try reader.readOptionalValue(), new: try reader.readValue())
            case 4: return .beginRestore(try reader.read())
            case 5:
                return .restore(
                    try reader.read(), chunk: try reader.read(),
                    entries: try reader.readEntries(atMost: KeyValueLimits.restoreEntries))
            case 6: return .endRestore(try reader.read(), chunks: try reader.read(), keys: try reader.read())
            case 7: return .abandonRestore(try reader.read())
            default: throw KeyValueCodingError.unknownKind(kind)
            }
        }
    }
}
