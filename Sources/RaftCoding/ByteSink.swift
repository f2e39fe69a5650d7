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
    private var memory = UnsafeMutableRawBufferPointer.allocate(byteCount: 128, alignment: 1)
    /// The number of bytes in use, which is at most `memory.count`.
    private(set) var count = 0

    deinit { memory.deallocate() }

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
        if extra > memory.count &- count { grow(to: max(count + extra, 2 * memory.count)) }
    }

    @inline(never)
    private mutating func grow(to capacity: Int) {
        let larger = UnsafeMutableRawBufferPointer.allocate(byteCount: capacity, alignment: 1)
        larger.copyMemory(from: UnsafeRawBufferPointer(raw))
        memory.deallocate()
        memory = larger
    }
}
