import RaftCore

#if TLS
import Crypto
import RaftPlatform
#endif

/// The SHA-256 hash of a public key in the format DER (`SubjectPublicKeyInfo`), by which a stolen key is revoked.
///
/// A serial number or the hash of a certificate would not do. Renewed certificates often have the same key, and a
/// thief can change an ECDSA signature, and with it the hash of a certificate, so that it is still valid.
package struct KeyFingerprint: Hashable, Sendable, CustomStringConvertible {
    /// The hash as 64 hexadecimal digits, as `sha256sum` prints it.
    package let description: String

    /// Reads 64 hexadecimal digits; nil for any other text. Colons are rejected, because `openssl x509 -fingerprint`
    /// prints them, and its hash would revoke nothing.
    package init?(_ text: String) {
        guard text.utf8.count == 64, text.allSatisfy({ $0.isASCII && $0.isHexDigit }) else { return nil }
        description = text.lowercased()
    }

    #if TLS
    init(ofKey key: ArraySlice<UInt8>) {
        var hash = SHA256()
        key.withUnsafeBytes { hash.update(bufferPointer: $0) }
        description = hash.finalize().map { hexadecimal($0) }.joined()
    }
    #endif

    /// The end of a sentence about a text that is not a fingerprint.
    package static let problem =
        "is not the fingerprint of a key: use the 64 digits from “openssl x509 -in FILE -noout -pubkey | openssl pkey "
        + "-pubin -outform DER | sha256sum”"

    /// Reads a list of fingerprints.
    static func set(_ texts: [String]) throws(TransportError) -> Set<KeyFingerprint> {
        var keys: Set<KeyFingerprint> = []
        for text in texts {
            guard let key = KeyFingerprint(text) else { throw TransportError("revoked key “\(text)” \(problem)") }
            keys.insert(key)
        }
        return keys
    }
}
