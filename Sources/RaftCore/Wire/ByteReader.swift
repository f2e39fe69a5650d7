package import RaftTracing

/// Reads little-endian bytes from outside. Every count and length is checked before it is used (rules V15, N2). Valid
/// only inside the closure that lends the buffer.
@usableFromInline  // so that its generic functions can be specialised in other modules
package struct ByteReader {
    @usableFromInline package let buffer: UnsafeRawBufferPointer
    /// The number of bytes read so far.
    @inlinable package var offset: Int { position }
    @usableFromInline var position: Int

    @inlinable package init(_ buffer: UnsafeRawBufferPointer) {
        self.buffer = buffer
        position = 0
    }

    @inlinable package var remaining: Int { buffer.count - offset }

    @inlinable
    package mutating func read<Value: FixedWidthInteger>(_ type: Value.Type = Value.self) throws(WireError) -> Value {
        let size = MemoryLayout<Value>.size
        guard remaining >= size else { throw .truncated(offset) }
        let value = buffer.loadUnaligned(fromByteOffset: offset, as: Value.self)
        position += size
        return Value(littleEndian: value)
    }

    /// Reads a number that is used in sums later. Values from 2⁶² on are refused (V15).
    package mutating func readBounded() throws(WireError) -> UInt64 {
        let value: UInt64 = try read()
        guard value < 1 << 62 else { throw .outOfBounds(offset - 8) }
        return value
    }

    /// Reads a byte that must be 0 or 1.
    package mutating func readBool() throws(WireError) -> Bool {
        switch try read(UInt8.self) {
        case 0: return false
        case 1: return true
        default: throw .outOfBounds(offset - 1)
        }
    }

    /// Reads up to three flags from one byte, from bit 0 on. The bits above `count` must be zero.
    package mutating func readFlags(count: Int) throws(WireError) -> (Bool, Bool, Bool, Bool) {
        let flags: UInt8 = try read()
        guard flags >> count == 0 else { throw .outOfBounds(offset - 1) }
        return (flags & 1 == 1, flags & 2 == 2, flags & 4 == 4, flags & 8 == 8)
    }

    /// Reads a trace context that `ByteWriter.write(_:)` wrote. Ignores flags that this release does not know.
    package mutating func readTrace() throws(WireError) -> TraceContext {
        let high: UInt64 = try read()
        let low: UInt64 = try read()
        let span: UInt64 = try read()
        let flags: UInt8 = try read()
        let trace = TraceContext(traceHigh: high, traceLow: low, span: span, isSampled: flags & 1 == 1)
        guard let trace else { throw .outOfBounds(offset - 25) }
        return trace
    }

    /// Returns the next `count` bytes without copying them.
    @inlinable
    package mutating func readRaw(_ count: Int) throws(WireError) -> UnsafeRawBufferPointer {
        guard count >= 0, count <= remaining else { throw .truncated(offset) }
        defer { position += count }
        return UnsafeRawBufferPointer(rebasing: buffer[position..<position + count])
    }

    /// Reads a block that `ByteWriter.writeBlock` wrote, of at most `limit` bytes.
    package mutating func readBlock(limit: Int) throws(WireError) -> [UInt8] {
        let count = Int(try read(UInt32.self))
        guard count <= limit else { throw .tooLong(offset - 4) }
        return [UInt8](try readRaw(count))
    }

    /// Reads a string that `ByteWriter.writeString` wrote.
    package mutating func readString() throws(WireError) -> String {
        let count = Int(try read(UInt16.self))
        guard let text = String(validating: try readRaw(count), as: UTF8.self) else { throw .notUTF8(offset) }
        return text
    }

    /// Checks that no bytes are left over.
    /// - Throws: `WireError` if there are more bytes than the message says.
    package func finish() throws(WireError) {
        guard remaining == 0 else { throw .trailing(offset) }
    }
}

/// The reason why bytes from outside were refused.
@usableFromInline
package struct WireError: Error, Hashable, Sendable, CustomStringConvertible {
    @usableFromInline package let description: String

    @usableFromInline
    package static func truncated(_ offset: Int) -> WireError { WireError(description: "ends early at byte \(offset)") }
    package static func trailing(_ offset: Int) -> WireError {
        WireError(description: "has more bytes after byte \(offset)")
    }
    package static func outOfBounds(_ offset: Int) -> WireError {
        WireError(description: "has an invalid number at byte \(offset)")
    }
    package static func tooLong(_ offset: Int) -> WireError {
        WireError(description: "has a length over the limit at byte \(offset)")
    }
    package static func notUTF8(_ offset: Int) -> WireError {
        WireError(description: "has text that is not UTF-8 before byte \(offset)")
    }
    package static func unknownKind(_ kind: UInt8) -> WireError {
        WireError(description: "has the unknown kind \(kind)")
    }
    package static func badEntry(_ why: StorageError) -> WireError {
        WireError(description: "has an invalid entry: \(why)")
    }
}
