/// Encoded bytes from outside, with functions to find values in them. Every access is checked against the bounds.
struct BinarySource {
    let buffer: UnsafeRawBufferPointer

    @inline(__always)
    func byte(at offset: Int) throws(BinaryCodingError) -> UInt8 {
        guard offset < buffer.count else { throw .truncated(at: offset) }
        return buffer[offset]
    }

    @inline(__always)
    func load<Value: FixedWidthInteger>(
        _ type: Value.Type = Value.self, at offset: Int
    ) throws(BinaryCodingError) -> Value {
        guard MemoryLayout<Value>.size <= buffer.count - offset else { throw .truncated(at: offset) }
        return Value(littleEndian: buffer.loadUnaligned(fromByteOffset: offset, as: Value.self))
    }

    /// Returns the range of the bytes whose length is stored at `offset`.
    @inline(__always)
    func block(at offset: Int, limit: Int) throws(BinaryCodingError) -> Range<Int> {
        guard offset < limit else { throw .truncated(at: offset) }
        let short = Int(try byte(at: offset))
        var start = offset + 1
        var count = short
        if short == 0xFF {
            count = Int(try load(UInt32.self, at: start))
            guard count >= 0xFF else { throw .malformed("holds a length that is not in its shortest form", at: offset) }
            start += 4
        }
        guard start <= limit, count <= limit - start else { throw .truncated(at: offset) }
        return start..<start + count
    }

    /// Returns the end of the value at `offset`, which must not be after `limit`. The content of the value is not
    /// checked.
    @inline(__always)
    func end(ofValueAt offset: Int, limit: Int) throws(BinaryCodingError) -> Int {
        let limit = min(limit, buffer.count)
        var offset = offset
        while offset < limit, buffer[offset] == BinaryTag.some { offset += 1 }
        guard offset < limit else { throw .truncated(at: offset) }
        let tag = buffer[offset]
        let size: Int
        switch tag {
        case BinaryTag.nothing, BinaryTag.no, BinaryTag.yes: size = 0
        case BinaryTag.float: size = 4
        case BinaryTag.double: size = 8
        case BinaryTag.text, BinaryTag.bytes: return try block(at: offset + 1, limit: limit).upperBound
        case BinaryTag.sequence, BinaryTag.fields: size = 4 + Int(try load(UInt32.self, at: offset + 1))
        case BinaryTag.natural...BinaryTag.natural + 4, BinaryTag.negative...BinaryTag.negative + 4:
            size = 1 &<< Int(tag & 7)
        default: throw .unknownTag(tag, at: offset)
        }
        guard size < limit - offset else { throw .truncated(at: offset) }
        return offset + 1 + size
    }

    /// Returns the range of the contents of the sequence or the fields at `offset`.
    @inline(__always)
    func contents(of tag: UInt8, at offset: Int) throws(BinaryCodingError) -> Range<Int> {
        let found = try byte(at: offset)
        guard found == tag else { throw .mismatch(BinaryTag.name(of: tag), tag: found, at: offset) }
        let count = Int(try load(UInt32.self, at: offset + 1))
        let start = offset + BinaryTag.containerHeader
        guard count <= buffer.count - start else { throw .truncated(at: offset) }
        return start..<start + count
    }

    /// Returns whether `lhs` is before `rhs` in the order of unsigned bytes. A prefix comes before a longer string.
    @inline(__always)
    func precedes(_ lhs: Range<Int>, _ rhs: Range<Int>) -> Bool {
        Self.order(slice(lhs), slice(rhs)) < 0
    }

    /// Returns the bytes in `range`; none if it is out of bounds.
    @inline(__always)
    func slice(_ range: Range<Int>) -> UnsafeRawBufferPointer {
        guard range.lowerBound >= 0, range.upperBound <= buffer.count, let start = buffer.baseAddress else {
            return UnsafeRawBufferPointer(start: nil, count: 0)
        }
        return UnsafeRawBufferPointer(start: start + range.lowerBound, count: range.upperBound &- range.lowerBound)
    }

    /// Returns a negative number, zero or a positive number if `lhs` is before, equal to or after `rhs`.
    @inline(__always)
    static func order(_ lhs: UnsafeRawBufferPointer, _ rhs: UnsafeRawBufferPointer) -> Int {
        let index = sharedCount(lhs, rhs)
        return index < min(lhs.count, rhs.count) ? Int(lhs[index]) - Int(rhs[index]) : lhs.count - rhs.count
    }

    /// Returns the length of the longest common prefix.
    @inline(__always)
    static func sharedCount(_ lhs: UnsafeRawBufferPointer, _ rhs: UnsafeRawBufferPointer) -> Int {
        let count = min(lhs.count, rhs.count)
        var index = 0
        while index < count, lhs[index] == rhs[index] { index += 1 }
        return index
    }

    @inline(__always)
    func isASCII(_ range: Range<Int>) -> Bool {
        let bytes = slice(range)
        var index = 0
        while index < bytes.count, bytes[index] < 0x80 { index += 1 }
        return index == bytes.count
    }

    /// Returns the range of the name of the field at `offset`, and the end of its value, which follows the name.
    @inline(__always)
    func field(at offset: Int, limit: Int) throws(BinaryCodingError) -> (name: Range<Int>, end: Int) {
        let name = try block(at: offset, limit: limit)
        return (name, try end(ofValueAt: name.upperBound, limit: limit))
    }
}

/// Reads single values. Every function checks the tag, and that integers are in their shortest form.
extension BinarySource {
    @inline(__always)
    func integer<Value: FixedWidthInteger>(_ type: Value.Type, at offset: Int) throws(BinaryCodingError) -> Value {
        let tag = try byte(at: offset)
        // The most common case first: a small natural number.
        if tag == BinaryTag.natural {
            guard let value = Value(exactly: try byte(at: offset + 1)) else { throw tooNarrow(type, at: offset) }
            return value
        }
        return try wideInteger(type, tag: tag, at: offset)
    }

    @inline(never)
    private func wideInteger<Value: FixedWidthInteger>(
        _ type: Value.Type, tag: UInt8, at offset: Int
    ) throws(BinaryCodingError) -> Value {
        switch tag {
        case BinaryTag.natural: try integer(type, as: UInt8.self, at: offset)
        case BinaryTag.natural + 1: try integer(type, as: UInt16.self, beyond: UInt8.self, at: offset)
        case BinaryTag.natural + 2: try integer(type, as: UInt32.self, beyond: UInt16.self, at: offset)
        case BinaryTag.natural + 3: try integer(type, as: UInt64.self, beyond: UInt32.self, at: offset)
        case BinaryTag.natural + 4: try integer(type, as: UInt128.self, beyond: UInt64.self, at: offset)
        case BinaryTag.negative: try integer(type, as: Int8.self, at: offset)
        case BinaryTag.negative + 1: try integer(type, as: Int16.self, beyond: Int8.self, at: offset)
        case BinaryTag.negative + 2: try integer(type, as: Int32.self, beyond: Int16.self, at: offset)
        case BinaryTag.negative + 3: try integer(type, as: Int64.self, beyond: Int32.self, at: offset)
        case BinaryTag.negative + 4: try integer(type, as: Int128.self, beyond: Int64.self, at: offset)
        default: throw .mismatch(type, tag: tag, at: offset)
        }
    }

    private func integer<Value: FixedWidthInteger, Stored: FixedWidthInteger>(
        _ type: Value.Type, as stored: Stored.Type, at offset: Int
    ) throws(BinaryCodingError) -> Value {
        let number = try load(Stored.self, at: offset + 1)
        guard !Stored.isSigned || number < 0 else { throw notShortest(at: offset) }
        guard let value = Value(exactly: number) else { throw tooNarrow(type, at: offset) }
        return value
    }

    private func integer<Value: FixedWidthInteger, Stored: FixedWidthInteger, Half: FixedWidthInteger>(
        _ type: Value.Type, as stored: Stored.Type, beyond half: Half.Type, at offset: Int
    ) throws(BinaryCodingError) -> Value {
        guard Half(exactly: try load(Stored.self, at: offset + 1)) == nil else { throw notShortest(at: offset) }
        return try integer(type, as: stored, at: offset)
    }

    func bool(at offset: Int) throws(BinaryCodingError) -> Bool {
        switch try byte(at: offset) {
        case BinaryTag.no: false
        case BinaryTag.yes: true
        case let tag: throw .mismatch(Bool.self, tag: tag, at: offset)
        }
    }

    func float(at offset: Int) throws(BinaryCodingError) -> Float {
        try check(BinaryTag.float, as: Float.self, at: offset)
        return Float(bitPattern: try load(at: offset + 1))
    }

    func double(at offset: Int) throws(BinaryCodingError) -> Double {
        try check(BinaryTag.double, as: Double.self, at: offset)
        return Double(bitPattern: try load(at: offset + 1))
    }

    func text(at offset: Int) throws(BinaryCodingError) -> String {
        try check(BinaryTag.text, as: String.self, at: offset)
        return try text(in: try block(at: offset + 1, limit: buffer.count))
    }

    func text(in range: Range<Int>) throws(BinaryCodingError) -> String {
        // Unlike this initialiser, the validating one looks up two generic types at each call. For a long text
        // it is faster.
        if range.count <= 256, isASCII(range) { return String(decoding: slice(range), as: UTF8.self) }
        guard let text = String(validating: slice(range), as: UTF8.self) else {
            throw .malformed("has text that is not UTF-8", at: range.lowerBound)
        }
        return text
    }

    func bytes(at offset: Int) throws(BinaryCodingError) -> [UInt8] {
        try check(BinaryTag.bytes, as: [UInt8].self, at: offset)
        return [UInt8](slice(try block(at: offset + 1, limit: buffer.count)))
    }

    private func check(_ tag: UInt8, as type: Any.Type, at offset: Int) throws(BinaryCodingError) {
        let found = try byte(at: offset)
        guard found == tag else { throw .mismatch(type, tag: found, at: offset) }
    }

    private func notShortest(at offset: Int) -> BinaryCodingError {
        .malformed("holds an integer that is not in its shortest form", at: offset)
    }

    private func tooNarrow(_ type: Any.Type, at offset: Int) -> BinaryCodingError {
        BinaryCodingError(code: .mismatch, "holds an integer that \(type) cannot hold at byte \(offset)")
    }
}
