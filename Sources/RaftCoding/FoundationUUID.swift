/// A fast path for Foundation's `UUID`, with the bytes of its own coding: a string in upper case.
///
/// Foundation formats and parses that string with `printf` and `scanf`, which take a quarter of the time for a
/// dictionary with such keys. In memory a `UUID` is its 16 bytes, in the order of their digits.
enum FoundationUUID {
    /// The type, found like that of ``FoundationData``; nil on macOS, where its layout is private.
    private static let type = _typeByName("20FoundationEssentials4UUIDV")
    private static var textCount: Int { 36 }

    @inline(__always)
    static func isUUID(_ other: Any.Type) -> Bool { other == type }

    @inline(__always)
    private static func isDash(at position: Int) -> Bool {
        position == 8 || position == 13 || position == 18 || position == 23
    }

    @inline(__always)
    private static func character(of digit: UInt8) -> UInt8 {
        digit &+ (digit < 10 ? UInt8(ascii: "0") : UInt8(ascii: "A") - 10)
    }

    /// Appends the encoding of `value`.
    /// - Precondition: `Value` is `UUID`.
    @inline(never)
    static func append<Value>(_ value: Value, to bytes: inout EncodingBuffer) {
        precondition(MemoryLayout<Value>.size == MemoryLayout<UInt128>.size)
        var rest = UInt128(bigEndian: withUnsafeBytes(of: value) { $0.loadUnaligned(as: UInt128.self) })
        bytes.append(tag: BinaryTag.text, UInt8(textCount))
        for position in 0..<textCount {
            if isDash(at: position) {
                bytes.append(byte: UInt8(ascii: "-"))
            } else {
                bytes.append(byte: character(of: UInt8(truncatingIfNeeded: rest >> 124)))
                rest <<= 4
            }
        }
    }

    /// Returns the memory of the `UUID` whose text is at `offset`; nil for any other spelling, which Foundation judges.
    @inline(never)
    static func read(from source: BinarySource, at offset: Int) throws(BinaryCodingError) -> UInt128? {
        let text = source.slice(try source.block(at: offset + 1, limit: source.buffer.count))
        guard text.count == textCount else { return nil }
        var number: UInt128 = 0
        for position in 0..<textCount {
            let byte = text[position]
            if isDash(at: position) {
                guard byte == UInt8(ascii: "-") else { return nil }
                continue
            }
            let digit = byte &- (byte < UInt8(ascii: "A") ? UInt8(ascii: "0") : UInt8(ascii: "A") - 10)
            guard digit < 16, character(of: digit) == byte else { return nil }
            number = number << 4 | UInt128(digit)
        }
        return number.bigEndian
    }
}
