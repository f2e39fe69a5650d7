/// The output of a command of the key-value state machine.
///
/// ## Format, version 1
///
/// A *value* has its length in 4 bytes, little-endian, then its bytes.
///
/// | bytes | `ok` | `notFound` | `mismatch` |
/// |---|---|---|---|
/// | 1 | version: `01` | `01` | `01` |
/// | 1 | kind: `01` | `02` | `03` |
/// | | `01` if the key was there before, else `00` | | `00`, or `01` and the present value |
///
/// Outputs of the commands of a restore:
///
/// | bytes | `restoring` | `restored` | `noRestoration` |
/// |---|---|---|---|
/// | 1 | version: `01` | `01` | `01` |
/// | 1 | kind: `04` | `05` | `06` |
/// | | 4 bytes next chunk | 8 bytes keys before, 8 bytes keys after | |
public enum KeyValueOutput: Hashable, Sendable {
    /// The command was applied. `existed` says whether the key was there before.
    case ok(existed: Bool)
    /// The key to delete was missing. Nothing was changed.
    case notFound
    /// The present value is not the expected one. Nothing was changed. Nil stands for a missing key.
    case mismatch(current: [UInt8]?)
    /// The restore is running, and expects the chunk with this number next.
    case restoring(next: UInt32)
    /// The restore has replaced the state. `before` is the number of keys before it, `after` the number of keys now.
    case restored(before: UInt64, after: UInt64)
    /// No restore with this number is running. Another one may have replaced it. Nothing was changed.
    case noRestoration
}

extension KeyValueOutput {
    /// Returns the output as a node sends it.
    public func encoded() -> [UInt8] {
        switch self {
        // Constants need no memory. Nearly all outputs are one of these.
        case .ok(existed: false): return [KeyValueFormat.version, 1, 0]
        case .ok(existed: true): return [KeyValueFormat.version, 1, 1]
        case .notFound: return [KeyValueFormat.version, 2]
        case .mismatch(let current):
            var writer = KeyValueFormat.writer(kind: 3, capacity: 5 + (current?.count ?? 0))
            writer.writeOptionalValue(current)
            return writer.bytes
        case .restoring(let next):
            var writer = KeyValueFormat.writer(kind: 4, capacity: 4)
            writer.write(next)
            return writer.bytes
        case .restored(let before, let after):
            var writer = KeyValueFormat.writer(kind: 5, capacity: 16)
            writer.write(before)
            writer.write(after)
            return writer.bytes
        case .noRestoration:
            return KeyValueFormat.writer(kind: 6).bytes
        }
    }

    /// Decodes an output.
    /// - Throws: `KeyValueCodingError` if `bytes` are not exactly one output.
    public init(decoding bytes: UnsafeRawBufferPointer) throws(KeyValueCodingError) {
        self = try KeyValueFormat.read(bytes) { kind, reader throws(KeyValueCodingError) in
            switch kind {
            case 1: return .ok(existed: try reader.readBool())
            case 2: return .notFound
            case 3: return .mismatch(current: try reader.readOptionalValue())
            case 4: return .restoring(next: try reader.read())
            case 5: return .restored(before: try reader.read(), after: try reader.read())
            case 6: return .noRestoration
            default: throw KeyValueCodingError.unknownKind(kind)
            }
        }
    }
}
