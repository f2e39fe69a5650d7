/// A streaming implementation of the XXH64 hash function, with seed 0.
///
/// It runs at about memory bandwidth, which matters for states of gigabytes. It is not cryptographic, and need not be:
/// the members of a cluster trust each other.
struct XXH64 {
    private static var prime1: UInt64 { 0x9E37_79B1_85EB_CA87 }
    private static var prime2: UInt64 { 0xC2B2_AE3D_27D4_EB4F }
    private static var prime3: UInt64 { 0x1656_67B1_9E37_79F9 }
    private static var prime4: UInt64 { 0x85EB_CA77_C2B2_AE63 }
    private static var prime5: UInt64 { 0x27D4_EB2F_1656_67C5 }

    private var lanes = (prime1 &+ prime2, prime2, UInt64(0), 0 &- prime1)
    /// The bytes after the last whole stripe of 32.
    private var rest: [UInt8] = []
    private var count: UInt64 = 0

    static func hash(_ bytes: UnsafeRawBufferPointer) -> UInt64 {
        var hash = XXH64()
        hash.add(bytes)
        return hash.value
    }

    mutating func add(_ bytes: UnsafeRawBufferPointer) {
        count &+= UInt64(bytes.count)
        let first = rest.isEmpty ? 0 : min(32 - rest.count, bytes.count)
        rest += bytes[..<first]
        if rest.count == 32 {
            let stripe = rest
            stripe.withUnsafeBytes { addStripes($0, in: 0..<32) }
            rest = []
        }
        let end = bytes.count - (bytes.count - first) % 32
        addStripes(bytes, in: first..<end)
        rest += bytes[end...]
    }

    /// The hash of all bytes so far.
    var value: UInt64 {
        var hash = Self.prime5
        if count >= 32 {
            hash = lanes.0.rotated(1) &+ lanes.1.rotated(7) &+ lanes.2.rotated(12) &+ lanes.3.rotated(18)
            for lane in [lanes.0, lanes.1, lanes.2, lanes.3] {
                hash = (hash ^ Self.round(0, lane)) &* Self.prime1 &+ Self.prime4
            }
        }
        hash &+= count
        rest.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            while reader.remaining >= 8, let word = try? reader.read(UInt64.self) {
                hash = (hash ^ Self.round(0, word)).rotated(27) &* Self.prime1 &+ Self.prime4
            }
            if reader.remaining >= 4, let word = try? reader.read(UInt32.self) {
                hash = (hash ^ (UInt64(word) &* Self.prime1)).rotated(23) &* Self.prime2 &+ Self.prime3
            }
            while let byte = try? reader.read(UInt8.self) {
                hash = (hash ^ (UInt64(byte) &* Self.prime5)).rotated(11) &* Self.prime1
            }
        }
        hash = (hash ^ (hash >> 33)) &* Self.prime2
        hash = (hash ^ (hash >> 29)) &* Self.prime3
        return hash ^ (hash >> 32)
    }

    private mutating func addStripes(_ bytes: UnsafeRawBufferPointer, in range: Range<Int>) {
        func word(_ offset: Int) -> UInt64 { bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self).littleEndian }
        var (a, b, c, d) = lanes
        for offset in stride(from: range.lowerBound, to: range.upperBound, by: 32) {
            a = Self.round(a, word(offset))
            b = Self.round(b, word(offset + 8))
            c = Self.round(c, word(offset + 16))
            d = Self.round(d, word(offset + 24))
        }
        lanes = (a, b, c, d)
    }

    private static func round(_ lane: UInt64, _ word: UInt64) -> UInt64 {
        (lane &+ word &* prime2).rotated(31) &* prime1
    }
}

extension UInt64 {
    fileprivate func rotated(_ bits: UInt64) -> UInt64 { self &<< bits | self &>> (64 &- bits) }
}
