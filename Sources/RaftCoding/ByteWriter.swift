/// A writer of little-endian bytes, for hand-written binary formats.
///
/// ``ByteReader`` reads what it writes, and has an example.
public struct ByteWriter: Sendable {
    @usableFromInline var storage: [UInt8]

    /// Creates an empty writer that reserves `capacity` bytes.
    @inlinable public init(capacity: Int = 0) {
        storage = []
        storage.reserveCapacity(capacity)
    }

    /// Creates a writer that appends to `bytes`. They are not copied if this is their only reference.
    @inlinable public init(appendingTo bytes: consuming [UInt8]) { storage = bytes }

    /// The bytes written so far.
    @inlinable public var bytes: [UInt8] { storage }

    /// The number of bytes written so far.
    @inlinable public var count: Int { storage.count }

    /// Writes an integer in as many bytes as its type has.
    @inlinable public mutating func write<Value: FixedWidthInteger>(_ value: Value) {
        withUnsafeBytes(of: value.littleEndian) { storage.append(contentsOf: $0) }
    }

    /// Writes bytes without their length.
    @inlinable public mutating func write(_ raw: UnsafeRawBufferPointer) { storage.append(contentsOf: raw) }

    /// Writes bytes without their length.
    @inlinable public mutating func write(_ raw: [UInt8]) { storage.append(contentsOf: raw) }

    /// Writes one byte: 1 for true, 0 for false.
    @inlinable public mutating func writeBool(_ value: Bool) { write(value ? 1 as UInt8 : 0) }

    /// Writes a length in 32 bits, then the bytes. More than 4 GiB are a programmer error.
    @inlinable public mutating func writeBlock(_ raw: [UInt8]) {
        write(UInt32(raw.count))
        write(raw)
    }

    /// Writes a length in 16 bits, then UTF-8, truncated to 65,535 bytes on a character boundary.
    @inlinable public mutating func writeString(_ text: String) {
        var text = text[...]
        while text.utf8.count > Int(UInt16.max) { text.removeLast() }
        write(UInt16(text.utf8.count))
        storage.append(contentsOf: text.utf8)
    }

    package mutating func writeZeros(_ count: Int) { storage.append(contentsOf: repeatElement(0, count: count)) }

    /// Overwrites the bytes at `offset`, which must already have been written.
    @inlinable package mutating func replace<Value: FixedWidthInteger>(at offset: Int, with value: Value) {
        withUnsafeBytes(of: value.littleEndian) { raw in
            for (position, byte) in raw.enumerated() { storage[offset + position] = byte }
        }
    }
}
