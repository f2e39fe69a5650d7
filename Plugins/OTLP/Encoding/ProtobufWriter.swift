/// An encoder for as much of [Protobuf's wire format](https://protobuf.dev/programming-guides/encoding/) as OTLP needs.
///
/// Each function appends one field, even if it has the default value, which a member of a `oneof` requires.
struct ProtobufWriter {
    private(set) var bytes: [UInt8] = []

    /// Appends an `int64`, a `bool` or an enum.
    mutating func write(_ field: UInt64, integer: Int64) {
        writeTag(field, .varint)
        bytes += Self.varint(UInt64(bitPattern: integer))
    }

    mutating func write(_ field: UInt64, fixed32: UInt32) {
        writeTag(field, .fixed32)
        withUnsafeBytes(of: fixed32.littleEndian) { bytes += $0 }
    }

    mutating func write(_ field: UInt64, fixed64: UInt64) {
        writeTag(field, .fixed64)
        withUnsafeBytes(of: fixed64.littleEndian) { bytes += $0 }
    }

    mutating func write(_ field: UInt64, bytes value: some Collection<UInt8>) {
        writeTag(field, .lengthDelimited)
        bytes += Self.varint(UInt64(value.count))
        bytes += value
    }

    mutating func write(_ field: UInt64, string: String) { write(field, bytes: string.utf8) }

    /// Appends a nested message with the fields that `message` writes.
    mutating func write(_ field: UInt64, message: (inout ProtobufWriter) -> Void) {
        writeTag(field, .lengthDelimited)
        let start = bytes.count
        message(&self)
        bytes.insert(contentsOf: Self.varint(UInt64(bytes.count - start)), at: start)
    }

    private mutating func writeTag(_ field: UInt64, _ type: ProtobufWireType) {
        bytes += Self.varint(field << 3 | type.rawValue)
    }

    private static func varint(_ value: UInt64) -> some Collection<UInt8> {
        let count = max(1, (UInt64.bitWidth - value.leadingZeroBitCount + 6) / 7)
        return (0..<count).lazy.map { (position: Int) -> UInt8 in
            let bits = UInt8(truncatingIfNeeded: value >> (7 * position)) & 0x7F
            return position < count - 1 ? bits | 0x80 : bits
        }
    }
}

/// The encoding of a field's value, which is in the low three bits of its tag.
enum ProtobufWireType: UInt64 {
    case varint = 0
    case fixed64 = 1
    case lengthDelimited = 2
    case fixed32 = 5
}
