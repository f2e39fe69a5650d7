import RaftCore

/// The SHA-256 hash of a public key in the format DER (`SubjectPublicKeyInfo`), by which a stolen key is revoked.
///
/// A serial number or the hash of a certificate would not do. Renewed certificates often have the same key, and a
/// thief can change an ECDSA signature, and with it the hash of a certificate, so that it is still valid.
package struct KeyFingerprint: Hashable, Sendable, CustomStringConvertible {
    /// The hash as 64 hexadecimal digits, as `sha256sum` prints it.
    package let description: String

    /// Reads 64 hexadecimal digits; nil for any other text. Colons are refused, because `openssl x509 -fingerprint`
    /// prints them, and its hash would revoke nothing.
    package init?(_ text: String) {
        guard text.utf8.count == 64, text.allSatisfy({ $0.isASCII && $0.isHexDigit }) else { return nil }
        description = text.lowercased()
    }

    package init(ofKey key: some Collection<UInt8>) {
        description = Self.sha256(key).map { String((1 << 32) + UInt64($0), radix: 16).dropFirst() }.joined()
    }

    /// The end of a sentence about a text that is not a fingerprint.
    package static let complaint =
        "is not the fingerprint of a key: use the 64 digits from “openssl x509 -in FILE -noout -pubkey | openssl pkey "
        + "-pubin -outform DER | sha256sum”"

    /// Reads a list of fingerprints.
    static func set(_ texts: [String]) throws(TransportError) -> Set<KeyFingerprint> {
        var keys: Set<KeyFingerprint> = []
        for text in texts {
            guard let key = KeyFingerprint(text) else { throw TransportError("revoked key “\(text)” \(complaint)") }
            keys.insert(key)
        }
        return keys
    }

    // MARK: SHA-256 (FIPS 180-4). swift-nio-ssl does not export it, and swift-crypto would build BoringSSL again.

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

    private static func sha256(_ message: some Collection<UInt8>) -> [UInt32] {
        func rotated(_ word: UInt32, _ bits: UInt32) -> UInt32 { word >> bits | word << (32 - bits) }
        var bytes = Array(message) + [0x80]
        while bytes.count % 64 != 56 { bytes.append(0) }
        withUnsafeBytes(of: UInt64(message.count * 8).bigEndian) { bytes += $0 }
        var hash: [UInt32] = [
            0x6a09_e667, 0xbb67_ae85, 0x3c6e_f372, 0xa54f_f53a, 0x510e_527f, 0x9b05_688c, 0x1f83_d9ab, 0x5be0_cd19,
        ]
        for block in stride(from: 0, to: bytes.count, by: 64) {
            var words: [UInt32] = []
            for start in stride(from: block, to: block + 64, by: 4) {
                words.append(bytes[start..<start + 4].reduce(0) { $0 << 8 | UInt32($1) })
            }
            for round in 16..<64 {
                let early = words[round - 15]
                let late = words[round - 2]
                let sigma0: UInt32 = rotated(early, 7) ^ rotated(early, 18) ^ (early >> 3)
                let sigma1: UInt32 = rotated(late, 17) ^ rotated(late, 19) ^ (late >> 10)
                words.append(words[round - 16] &+ sigma0 &+ words[round - 7] &+ sigma1)
            }
            var state = hash
            for round in 0..<64 {
                let a = state[0]
                let b = state[1]
                let c = state[2]
                let e = state[4]
                let f = state[5]
                let g = state[6]
                let sum0: UInt32 = rotated(a, 2) ^ rotated(a, 13) ^ rotated(a, 22)
                let sum1: UInt32 = rotated(e, 6) ^ rotated(e, 11) ^ rotated(e, 25)
                let choice: UInt32 = (e & f) ^ (~e & g)
                let majority: UInt32 = (a & b) ^ (a & c) ^ (b & c)
                let sum: UInt32 = state[7] &+ sum1 &+ choice &+ constants[round] &+ words[round]
                state = [sum &+ sum0 &+ majority, a, b, c, state[3] &+ sum, e, f, g]
            }
            hash = zip(hash, state).map { $0 &+ $1 }
        }
        return hash
    }
}
