import RaftPlatform

/// A destination of encoded bytes.
protocol ByteSink: ~Copyable {
    mutating func append(raw: UnsafeRawBufferPointer)
}

extension ByteSink where Self: ~Copyable {
    @inline(__always)
    mutating func append(byte: UInt8) { withUnsafeBytes(of: byte) { append(raw: $0) } }

    @inline(__always)
    mutating func append<Value: FixedWidthInteger>(tag: UInt8, _ value: Value) {
        append(byte: tag)
        withUnsafeBytes(of: value.littleEndian) { append(raw: $0) }
    }

    /// Appends a length: one byte up to 254, else `FF` and four bytes.
    @inline(__always)
    mutating func append(length: Int) throws(BinaryCodingError) {
        if length < 0xFF {
            append(byte: UInt8(truncatingIfNeeded: length))
        } else {
            guard let length = UInt32(exactly: length) else { throw .tooLarge }
            append(tag: 0xFF, length)
        }
    }

    mutating func append(lengthAndTextOf text: String) throws(BinaryCodingError) {
        var text = text
        try append(length: text.utf8.count)
        text.withUTF8 { append(raw: UnsafeRawBufferPointer($0)) }
    }
}

extension [UInt8]: ByteSink {
    @inline(__always)
    mutating func append(raw: UnsafeRawBufferPointer) {
        if raw.count == 1 { append(raw[0]) } else { append(contentsOf: raw) }
    }
}

/// The bytes of an encoding. An array would check its uniqueness at each append, which costs more than the append.
struct EncodingBuffer: ByteSink, ~Copyable {
    private var memory = Self.reallocate(nil, capacity: 128)
    /// The number of bytes in use, which is at most `memory.count`.
    private(set) var count = 0

    deinit { free(memory.baseAddress) }

    /// The bytes in use, valid until the next change of their number.
    var raw: UnsafeMutableRawBufferPointer { UnsafeMutableRawBufferPointer(start: memory.baseAddress, count: count) }
    var source: BinarySource { BinarySource(buffer: UnsafeRawBufferPointer(raw)) }

    @inline(__always)
    mutating func append(raw bytes: UnsafeRawBufferPointer) {
        reserve(bytes.count)
        copy(bytes, to: count)
        count &+= bytes.count
    }

    mutating func insert(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
        precondition(offset <= count)
        reserve(bytes.count)
        copy(source.slice(offset..<count), to: offset + bytes.count)
        copy(bytes, to: offset)
        count += bytes.count
    }

    mutating func truncate(to end: Int) { count = min(count, end) }

    @inline(__always)
    private func copy(_ bytes: UnsafeRawBufferPointer, to offset: Int) {
        guard let start = bytes.baseAddress else { return }
        (memory.baseAddress.unsafelyUnwrapped + offset).copyMemory(from: start, byteCount: bytes.count)
    }

    @inline(__always)
    private mutating func reserve(_ extra: Int) {
        guard extra > memory.count &- count else { return }
        memory = Self.reallocate(memory.baseAddress, capacity: max(count + extra, 2 * memory.count))
    }

    /// Enlarges a block. The C library remaps the pages of a large one, so a state is never in memory twice.
    @inline(never)
    private static func reallocate(_ block: UnsafeMutableRawPointer?, capacity: Int) -> UnsafeMutableRawBufferPointer {
        // An array traps here too. The capacity follows the bytes that are encoded, and never a length from outside.
        guard let start = realloc(block, capacity) else { fatalError("cannot allocate \(capacity) bytes") }
        return UnsafeMutableRawBufferPointer(start: start, count: capacity)
    }
}
