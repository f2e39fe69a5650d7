/// The key stream of ChaCha20 (RFC 8439), as little-endian 64-bit numbers. Logs depend on them, so they never change.
///
/// `counter` is words 12 and 13 of the cipher's state, and `nonce` words 14 and 15. The RFC divides the same four words
/// into a counter of one word and a nonce of three.
struct ChaCha20: RandomNumberGenerator, Sendable {
    private static let numbersInBlock = 8

    private let key: SIMD4<UInt64>
    private let nonce: UInt64
    /// The number of the next block.
    private var counter: UInt64
    private var block = SIMD8<UInt64>()
    /// The position in `block` of the next number.
    private var position = Self.numbersInBlock

    init(key: SIMD4<UInt64>, counter: UInt64 = 0, nonce: UInt64) {
        self.key = key
        self.counter = counter
        self.nonce = nonce
    }

    mutating func next() -> UInt64 {
        if position == Self.numbersInBlock {
            block = computeBlock()
            counter &+= 1
            position = 0
        }
        defer { position += 1 }
        return block[position]
    }

    private func computeBlock() -> SIMD8<UInt64> {
        // The first row is "expand 32-byte k".
        var a = Row(0x3320_646E_6170_7865, 0x6B20_6574_7962_2D32)
        var b = Row(key[0], key[1])
        var c = Row(key[2], key[3])
        var d = Row(counter, nonce)
        let first = (a: a, b: b, c: c, d: d)
        for _ in 0..<10 {
            Self.quarterRound(a: &a.w, b: &b.w, c: &c.w, d: &d.w)
            Self.quarterRound(a: &a.x, b: &b.x, c: &c.x, d: &d.x)
            Self.quarterRound(a: &a.y, b: &b.y, c: &c.y, d: &d.y)
            Self.quarterRound(a: &a.z, b: &b.z, c: &c.z, d: &d.z)
            Self.quarterRound(a: &a.w, b: &b.x, c: &c.y, d: &d.z)
            Self.quarterRound(a: &a.x, b: &b.y, c: &c.z, d: &d.w)
            Self.quarterRound(a: &a.y, b: &b.z, c: &c.w, d: &d.x)
            Self.quarterRound(a: &a.z, b: &b.w, c: &c.x, d: &d.y)
        }
        a.add(first.a)
        b.add(first.b)
        c.add(first.c)
        d.add(first.d)
        return SIMD8(a.low, a.high, b.low, b.high, c.low, c.high, d.low, d.high)
    }

    @inline(__always)
    private static func quarterRound(a: inout UInt32, b: inout UInt32, c: inout UInt32, d: inout UInt32) {
        a &+= b
        d = rotate(d ^ a, by: 16)
        c &+= d
        b = rotate(b ^ c, by: 12)
        a &+= b
        d = rotate(d ^ a, by: 8)
        c &+= d
        b = rotate(b ^ c, by: 7)
    }

    @inline(__always)
    private static func rotate(_ word: UInt32, by count: UInt32) -> UInt32 { word &<< count | word &>> (32 &- count) }
}

/// Four words of the cipher's state. They are no vector, because vectors are very slow in a debug build.
private struct Row {
    var w: UInt32
    var x: UInt32
    var y: UInt32
    var z: UInt32

    init(_ low: UInt64, _ high: UInt64) {
        w = UInt32(truncatingIfNeeded: low)
        x = UInt32(truncatingIfNeeded: low &>> 32)
        y = UInt32(truncatingIfNeeded: high)
        z = UInt32(truncatingIfNeeded: high &>> 32)
    }

    var low: UInt64 { UInt64(w) | UInt64(x) &<< 32 }
    var high: UInt64 { UInt64(y) | UInt64(z) &<< 32 }

    mutating func add(_ other: Row) {
        w &+= other.w
        x &+= other.x
        y &+= other.y
        z &+= other.z
    }
}
