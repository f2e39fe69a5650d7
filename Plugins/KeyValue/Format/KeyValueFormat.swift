import RaftCore

/// The common form of encoded commands, outputs, queries and answers: a version byte, a kind byte, and the fields.
///
/// Numbers are little-endian, and have 8 bytes unless they are lengths. A *key* has its length in 2 bytes, a *value*
/// and a *list* in 4. A time is in nanoseconds. A lease's number is 0 for no lease. Flags are the bits of one byte.
enum KeyValueFormat {
    /// The version since release 0.1.0. Logs and archives keep commands, so the bytes and the effect of a kind never
    /// change. A change is a new kind, with a later version of the state machine (rule C9).
    static var version: UInt8 { 2 }
    /// The kind of a command with a caller.
    static var checkedKind: UInt8 { 15 }

    static func writer(kind: UInt8, capacity: Int = 30) -> ByteWriter {
        var writer = ByteWriter(capacity: 2 + capacity)
        writer.write(UInt16(kind) << 8 | UInt16(version))
        return writer
    }

    /// Reads the version and the kind. `body` must then read all remaining bytes.
    @inline(__always)
    static func read<Result>(
        _ bytes: UnsafeRawBufferPointer,
        _ body: (_ kind: UInt8, inout ByteReader) throws -> Result
    ) throws(KeyValueError) -> Result {
        do {
            var reader = ByteReader(bytes)
            let version: UInt8 = try reader.read()
            guard version == Self.version else {
                throw KeyValueError(
                    .unknownVersion,
                    "it has format version \(version), but this release reads only \(Self.version): "
                        + "upgrade the older program")
            }
            let kind: UInt8 = try reader.read()
            let result = try body(kind, &reader)
            try reader.finish()
            return result
        } catch {
            // The reader throws a `WireError`, and the checks of limits a `KeyValueError`.
            throw error as? KeyValueError ?? .malformed("\(error)")
        }
    }
}

extension ByteWriter {
    mutating func write(_ time: Duration) { write(time.clampedNanoseconds) }
    mutating func write(_ lease: LeaseID?) { write(lease?.rawValue ?? 0) }
    mutating func writeCount(_ count: Int) { write(UInt32(truncatingIfNeeded: count)) }

    /// Writes a key or a bound of a span: its length in 2 bytes, then its bytes.
    mutating func writeKey(_ key: [UInt8]) {
        write(UInt16(truncatingIfNeeded: key.count))
        write(key)
    }

    /// Writes a value: its length in 4 bytes, then its bytes.
    mutating func writeValue(_ value: [UInt8]) {
        writeCount(value.count)
        write(value)
    }
}

extension ByteReader {
    mutating func readInt() throws -> Int { Int(clamping: try read(Int64.self)) }
    mutating func readTime() throws -> Duration { .nanoseconds(try read(Int64.self)) }
    mutating func readLeaseID() throws -> LeaseID? { LeaseID(stored: try read()) }

    mutating func readKey() throws -> [UInt8] {
        let count = Int(try read(UInt16.self))
        try KeyValueLimits.check(key: count)
        return [UInt8](try readRaw(count))
    }

    mutating func readBound() throws -> [UInt8] {
        let count = Int(try read(UInt16.self))
        try KeyValueLimits.check(bound: count)
        return [UInt8](try readRaw(count))
    }

    mutating func readValue() throws -> [UInt8] {
        let count = Int(try read(UInt32.self))
        try KeyValueLimits.check(value: count)
        return [UInt8](try readRaw(count))
    }

    /// Reads a count, and then that number of elements. A false count reserves no memory.
    mutating func readList<Element>(
        atMost limit: Int = .max, _ element: (inout ByteReader) throws -> Element
    ) throws -> [Element] {
        let count = Int(try read(UInt32.self))
        guard count <= limit else { throw KeyValueError.tooMany(count, "elements in one list", limit: limit) }
        var list: [Element] = []
        for _ in 0..<count { list.append(try element(&self)) }
        return list
    }
}
