/// The common form of encoded commands, outputs, queries and answers: a version byte, a kind byte, and the fields.
enum KeyValueFormat {
    static var version: UInt8 { 1 }

    static func writer(kind: UInt8, capacity: Int = 0) -> KeyValueWriter {
        var writer = KeyValueWriter(capacity: 2 + capacity)
        writer.write(version)
        writer.write(kind)
        return writer
    }

    /// Reads the version and the kind. `body` must then read all remaining bytes.
    static func read<Result>(
        _ bytes: UnsafeRawBufferPointer,
        _ body: (_ kind: UInt8, inout KeyValueReader) throws(KeyValueCodingError) -> Result
    ) throws(KeyValueCodingError) -> Result {
        var reader = KeyValueReader(bytes)
        let version: UInt8 = try reader.read()
        guard version == Self.version else { throw .unknownVersion(version) }
        let kind: UInt8 = try reader.read()
        let result = try body(kind, &reader)
        try reader.finish()
        return result
    }

    static func check(key: [UInt8]) throws(KeyValueCodingError) {
        guard !key.isEmpty else { throw .emptyKey }
        try check(prefix: key)
    }

    static func check(prefix: [UInt8]) throws(KeyValueCodingError) {
        guard prefix.count <= KeyValueLimits.keyBytes else { throw .keyTooLong(prefix.count) }
    }

    static func check(entries count: Int) throws(KeyValueCodingError) {
        guard count <= KeyValueLimits.restoreEntries else {
            throw .tooManyEntries(count, limit: KeyValueLimits.restoreEntries)
        }
    }

    static func check(value: [UInt8]) throws(KeyValueCodingError) {
        guard value.count <= KeyValueLimits.valueBytes else { throw .valueTooLong(value.count) }
    }
}

/// Builds an encoded message. Numbers are little-endian.
struct KeyValueWriter {
    private(set) var bytes: [UInt8] = []

    init(capacity: Int) { bytes.reserveCapacity(capacity) }

    mutating func write(_ number: some FixedWidthInteger) {
        withUnsafeBytes(of: number.littleEndian) { bytes.append(contentsOf: $0) }
    }

    mutating func writeBool(_ value: Bool) { write(value ? 1 as UInt8 : 0) }

    /// Writes a key or a prefix: its length in 2 bytes, then its bytes.
    mutating func writeKey(_ key: [UInt8]) {
        write(UInt16(truncatingIfNeeded: key.count))
        bytes.append(contentsOf: key)
    }

    /// Writes a value: its length in 4 bytes, then its bytes.
    mutating func writeValue(_ value: [UInt8]) {
        write(UInt32(truncatingIfNeeded: value.count))
        bytes.append(contentsOf: value)
    }

    /// Writes 0 for nil, or 1 and the value.
    mutating func writeOptionalValue(_ value: [UInt8]?) {
        writeBool(value != nil)
        if let value { writeValue(value) }
    }
}

/// Reads an encoded message. Every length is checked before it is used.
struct KeyValueReader {
    private let bytes: UnsafeRawBufferPointer
    private var offset = 0

    init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    mutating func read<Number: FixedWidthInteger>(_ type: Number.Type = Number.self) throws(KeyValueCodingError)
        -> Number
    {
        Number(littleEndian: try readBytes(MemoryLayout<Number>.size).loadUnaligned(as: Number.self))
    }

    mutating func readBool() throws(KeyValueCodingError) -> Bool {
        let byte: UInt8 = try read()
        guard byte < 2 else { throw .malformed("has an invalid Boolean at byte \(offset - 1)") }
        return byte == 1
    }

    mutating func readPrefix() throws(KeyValueCodingError) -> [UInt8] {
        let count = Int(try read(UInt16.self))
        guard count <= KeyValueLimits.keyBytes else { throw .keyTooLong(count) }
        return [UInt8](try readBytes(count))
    }

    mutating func readKey() throws(KeyValueCodingError) -> [UInt8] {
        let key = try readPrefix()
        guard !key.isEmpty else { throw .emptyKey }
        return key
    }

    mutating func readValue() throws(KeyValueCodingError) -> [UInt8] {
        let count = Int(try read(UInt32.self))
        guard count <= KeyValueLimits.valueBytes else { throw .valueTooLong(count) }
        return [UInt8](try readBytes(count))
    }

    mutating func readOptionalValue() throws(KeyValueCodingError) -> [UInt8]? { try readBool() ? try readValue() : nil }

    /// Reads the number of entries in 4 bytes, then the key and the value of each.
    mutating func readEntries(atMost limit: Int) throws(KeyValueCodingError) -> [KeyValueEntry] {
        let count = Int(try read(UInt32.self))
        guard count <= limit else { throw .tooManyEntries(count, limit: limit) }
        // The shortest entry has 7 bytes. Checked first, so that a false count cannot reserve much memory.
        guard count <= (bytes.count - offset) / 7 else { throw .malformed("ends before its \(count) entries") }
        var entries: [KeyValueEntry] = []
        entries.reserveCapacity(count)
        for _ in 0..<count { entries.append(KeyValueEntry(key: try readKey(), value: try readValue())) }
        return entries
    }

    /// Checks that no bytes are left over.
    func finish() throws(KeyValueCodingError) {
        guard offset == bytes.count else { throw .malformed("has more bytes after byte \(offset)") }
    }

    @inline(__always)
    private mutating func readBytes(_ count: Int) throws(KeyValueCodingError) -> UnsafeRawBufferPointer {
        guard count <= bytes.count - offset else { throw .malformed("ends early at byte \(offset)") }
        defer { offset += count }
        return UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + count])
    }
}
