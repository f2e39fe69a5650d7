#if Etcd
/// SHA-256 (FIPS 180-4), as a checksum that clients expect. It protects no secret, and saves a large dependency.
struct SHA256 {
    private static let constants: [UInt32] = [
        0x428a_2f98, 0x7137_4491, 0xb5c0_fbcf, 0xe9b5_dba5, 0x3956_c25b, 0x59f1_11f1, 0x923f_82a4, 0xab1c_5ed5,
        0xd807_aa98, 0x1283_5b01, 0x2431_85be, 0x550c_7dc3, 0x72be_5d74, 0x80de_b1fe, 0x9bdc_06a7, 0xc19b_f174,
        0xe49b_69c1, 0xefbe_4786, 0x0fc1_9dc6, 0x240c_a1cc, 0x2de9_2c6f, 0x4a74_84aa, 0x5cb0_a9dc, 0x76f9_88da,
        0x983e_5152, 0xa831_c66d, 0xb003_27c8, 0xbf59_7fc7, 0xc6e0_0bf3, 0xd5a7_9147, 0x06ca_6351, 0x1429_2967,
        0x27b7_0a85, 0x2e1b_2138, 0x4d2c_6dfc, 0x5338_0d13, 0x650a_7354, 0x766a_0abb, 0x81c2_c92e, 0x9272_2c85,
        0xa2bf_e8a1, 0xa81a_664b, 0xc24b_8b70, 0xc76c_51a3, 0xd192_e819, 0xd699_0624, 0xf40e_3585, 0x106a_a070,
        0x19a4_c116, 0x1e37_6c08, 0x2748_774c, 0x34b0_bcb5, 0x391c_0cb3, 0x4ed8_aa4a, 0x5b9c_ca4f, 0x682e_6ff3,
        0x748f_82ee, 0x78a5_636f, 0x84c8_7814, 0x8cc7_0208, 0x90be_fffa, 0xa450_6ceb, 0xbef9_a3f7, 0xc671_78f2,
    ]

    private var state: SIMD8<UInt32> = [
        0x6a09_e667, 0xbb67_ae85, 0x3c6e_f372, 0xa54f_f53a, 0x510e_527f, 0x9b05_688c, 0x1f83_d9ab, 0x5be0_cd19,
    ]
    /// The bytes after the last whole block.
    private var rest: [UInt8] = []
    private var count: UInt64 = 0
    private var words = [UInt32](repeating: 0, count: 64)

    mutating func add(_ bytes: [UInt8]) {
        count &+= UInt64(bytes.count)
        let input = rest + bytes
        let whole = input.count / 64 * 64
        input.withUnsafeBytes { input in
            for start in stride(from: 0, to: whole, by: 64) { addBlock(input, at: start) }
        }
        rest = Array(input[whole...])
    }

    consuming func finish() -> [UInt8] {
        let length = withUnsafeBytes(of: (count &* 8).bigEndian) { [UInt8]($0) }
        add([0x80] + [UInt8](repeating: 0, count: (119 - rest.count) % 64) + length)
        let state = state
        return (0..<32).map { UInt8(truncatingIfNeeded: state[$0 / 4] >> UInt32(24 - $0 % 4 * 8)) }
    }

    private mutating func addBlock(_ input: UnsafeRawBufferPointer, at start: Int) {
        func turn(_ word: UInt32, _ bits: UInt32) -> UInt32 { word &>> bits | word &<< (32 &- bits) }
        for index in 0..<16 {
            words[index] = input.loadUnaligned(fromByteOffset: start + 4 * index, as: UInt32.self).bigEndian
        }
        for index in 16..<64 {
            let x = words[index - 15]
            let y = words[index - 2]
            let first: UInt32 = turn(x, 7) ^ turn(x, 18) ^ x >> 3
            let second: UInt32 = turn(y, 17) ^ turn(y, 19) ^ y >> 10
            words[index] = words[index - 16] &+ first &+ words[index - 7] &+ second
        }
        var a = state[0]
        var b = state[1]
        var c = state[2]
        var d = state[3]
        var e = state[4]
        var f = state[5]
        var g = state[6]
        var h = state[7]
        for (constant, word) in zip(Self.constants, words) {
            let choice: UInt32 = (e & f) ^ (~e & g)
            let majority: UInt32 = (a & b) ^ (a & c) ^ (b & c)
            let first: UInt32 = h &+ (turn(e, 6) ^ turn(e, 11) ^ turn(e, 25)) &+ choice &+ constant &+ word
            let second: UInt32 = (turn(a, 2) ^ turn(a, 13) ^ turn(a, 22)) &+ majority
            h = g
            g = f
            f = e
            e = d &+ first
            d = c
            c = b
            b = a
            a = first &+ second
        }
        state &+= SIMD8(a, b, c, d, e, f, g, h)
    }
}
#endif
