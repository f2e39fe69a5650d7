/// A reader of untrusted little-endian bytes, for hand-written binary formats.
///
/// Every length is checked before it is used, so invalid bytes throw a ``WireError`` and never trap (rules V15, N2).
/// The reader does not own its bytes: use it only inside the closure or function that lends them.
///
/// ```swift
/// var writer = ByteWriter()
/// writer.write(UInt32(7))
/// writer.writeString("seven")
///
/// let (number, name) = try writer.bytes.withUnsafeBytes { bytes in
///     var reader = ByteReader(bytes)
///     let fields = (try reader.read(UInt32.self), try reader.readString())
///     try reader.finish()
///     return fields
/// }
/// ```
///
/// Add the fields of your own format in extensions of this type and of ``ByteWriter``.
public struct ByteReader {
    @usableFromInline package let buffer: UnsafeRawBufferPointer
    @usableFromInline var position: Int

    /// Creates a reader at the first byte of `buffer`.
    @inlinable public init(_ buffer: UnsafeRawBufferPointer) {
        self.buffer = buffer
        position = 0
    }

    /// The number of bytes read so far.
    @inlinable public var offset: Int { position }

    /// The number of bytes not yet read.
    @inlinable public var remaining: Int { buffer.count - offset }

    /// Reads an integer from as many bytes as its type has.
    @inlinable
    public mutating func read<Value: FixedWidthInteger>(_ type: Value.Type = Value.self) throws(WireError) -> Value {
        let size = MemoryLayout<Value>.size
        guard remaining >= size else { throw .truncated(offset) }
        let value = buffer.loadUnaligned(fromByteOffset: offset, as: Value.self)
        position += size
        return Value(littleEndian: value)
    }

    /// Reads a byte that must be less than `limit`, such as flags or the number of a case.
    @inlinable public mutating func readByte(below limit: UInt8) throws(WireError) -> UInt8 {
        let byte: UInt8 = try read()
        guard byte < limit else { throw .invalidByte(byte, at: offset - 1) }
        return byte
    }

    /// Reads a byte that must be 0 or 1.
    @inlinable public mutating func readBool() throws(WireError) -> Bool { try readByte(below: 2) == 1 }

    /// Returns the next `count` bytes without copying them.
    @inlinable public mutating func readRaw(_ count: Int) throws(WireError) -> UnsafeRawBufferPointer {
        guard count >= 0, count <= remaining else { throw .truncated(offset) }
        defer { position += count }
        return UnsafeRawBufferPointer(rebasing: buffer[position..<position + count])
    }

    /// Reads the bytes that ``ByteWriter/writeBlock(_:)`` wrote, which must be at most `limit`.
    @inlinable public mutating func readBlock(limit: Int) throws(WireError) -> [UInt8] {
        let count = Int(try read(UInt32.self))
        guard count <= limit else { throw .tooLong(offset - 4) }
        return [UInt8](try readRaw(count))
    }

    /// Reads the string that ``ByteWriter/writeString(_:)`` wrote, which must be valid UTF-8.
    @inlinable public mutating func readString() throws(WireError) -> String {
        let count = Int(try read(UInt16.self))
        guard let text = String(validating: try readRaw(count), as: UTF8.self) else { throw .notUTF8(offset) }
        return text
    }

    /// Throws if any bytes are left over.
    @inlinable public func finish() throws(WireError) {
        guard remaining == 0 else { throw .trailing(offset) }
    }
}
