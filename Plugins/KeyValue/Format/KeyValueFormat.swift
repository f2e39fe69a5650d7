/// The common form of encoded commands, outputs, queries and answers: a version byte, a kind byte, and the fields.
///
/// Numbers are little-endian, and have 8 bytes unless they are lengths. A *key* has its length in 2 bytes, a *value*
/// and a *list* in 4. A time is in nanoseconds. A lease's number is 0 for no lease. Flags are the bits of one byte.
enum KeyValueFormat {
    static var version: UInt8 { 2 }

    static func writer(kind: UInt8, capacity: Int = 30) -> KeyValueWriter {
        var writer = KeyValueWriter(capacity: 2 + capacity)
        writer.write(UInt16(kind) << 8 | UInt16(version))
        return writer
    }

    /// Reads the version and the kind. `body` must then read all remaining bytes.
    @inline(__always)
    static func read<Result>(
        _ bytes: UnsafeRawBufferPointer,
        _ body: (_ kind: UInt8, inout KeyValueReader) throws(KeyValueError) -> Result
    ) throws(KeyValueError) -> Result {
        var reader = KeyValueReader(bytes)
        let version: UInt8 = try reader.read()
        guard version == Self.version else {
            throw KeyValueError(
                .unknownVersion,
                "format version \(version) is not supported; this release supports only version \(Self.version)")
        }
        let kind: UInt8 = try reader.read()
        let result = try body(kind, &reader)
        try reader.finish()
        return result
    }
}

/// Builds an encoded message.
struct KeyValueWriter {
    private(set) var bytes: [UInt8] = []

    init(capacity: Int) { bytes.reserveCapacity(capacity) }

    mutating func write(_ number: some FixedWidthInteger) {
        withUnsafeBytes(of: number.littleEndian) { bytes.append(contentsOf: $0) }
    }

    mutating func write(_ time: Duration) { write(time.clampedNanoseconds) }
    mutating func write(_ lease: LeaseID?) { write(lease?.rawValue ?? 0) }
    mutating func writeBool(_ value: Bool) { write(value ? 1 as UInt8 : 0) }
    mutating func writeCount(_ count: Int) { write(UInt32(truncatingIfNeeded: count)) }

    /// Writes a key or a bound of a span: its length in 2 bytes, then its bytes.
    mutating func writeKey(_ key: [UInt8]) {
        write(UInt16(truncatingIfNeeded: key.count))
        bytes.append(contentsOf: key)
    }

    /// Writes a value: its length in 4 bytes, then its bytes.
    mutating func writeValue(_ value: [UInt8]) {
        writeCount(value.count)
        bytes.append(contentsOf: value)
    }
}

/// Reads an encoded message. Every length is checked before it is used.
struct KeyValueReader {
    private let bytes: UnsafeRawBufferPointer
    private var offset = 0

    init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    mutating func read<Number: FixedWidthInteger>(_ type: Number.Type = Number.self) throws(KeyValueError) -> Number {
        Number(littleEndian: try readBytes(MemoryLayout<Number>.size).loadUnaligned(as: Number.self))
    }

    mutating func readInt() throws(KeyValueError) -> Int { Int(clamping: try read(Int64.self)) }
    mutating func readTime() throws(KeyValueError) -> Duration { .nanoseconds(try read(Int64.self)) }
    mutating func readLeaseID() throws(KeyValueError) -> LeaseID? { LeaseID(stored: try read()) }
    mutating func readBool() throws(KeyValueError) -> Bool { try readByte(below: 2) == 1 }

    /// Reads flags or a small number.
    mutating func readByte(below limit: UInt8) throws(KeyValueError) -> UInt8 {
        let byte: UInt8 = try read()
        guard byte < limit else { throw .malformed("has the invalid value \(byte) at byte \(offset - 1)") }
        return byte
    }

    mutating func readKey() throws(KeyValueError) -> [UInt8] {
        let count = Int(try read(UInt16.self))
        try KeyValueLimits.check(key: count)
        return [UInt8](try readBytes(count))
    }

    mutating func readBound() throws(KeyValueError) -> [UInt8] {
        let count = Int(try read(UInt16.self))
        try KeyValueLimits.check(bound: count)
        return [UInt8](try readBytes(count))
    }

    mutating func readValue() throws(KeyValueError) -> [UInt8] {
        let count = Int(try read(UInt32.self))
        try KeyValueLimits.check(value: count)
        return [UInt8](try readBytes(count))
    }

    /// Reads a count, and then that number of elements. A false count reserves no memory.
    mutating func readList<Element>(
        atMost limit: Int = .max, _ element: (inout KeyValueReader) throws(KeyValueError) -> Element
    ) throws(KeyValueError) -> [Element] {
        let count = Int(try read(UInt32.self))
        guard count <= limit else { throw .tooMany(count, "elements in one list", limit: limit) }
        var list: [Element] = []
        for _ in 0..<count { list.append(try element(&self)) }
        return list
    }

    /// Checks that no bytes are left over.
    func finish() throws(KeyValueError) {
        guard offset == bytes.count else { throw .malformed("has more bytes after byte \(offset)") }
    }

    @inline(__always)
    private mutating func readBytes(_ count: Int) throws(KeyValueError) -> UnsafeRawBufferPointer {
        guard count <= bytes.count - offset else { throw .malformed("ends early at byte \(offset)") }
        defer { offset += count }
        return UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + count])
    }
}
