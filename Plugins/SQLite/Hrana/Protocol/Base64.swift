#if SQLite
/// Base64 as Hrana's drivers use it: some send no padding, and some accept none.
enum Base64 {
    private static let alphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
    private static let values = (0...UInt8.max).map { alphabet.firstIndex(of: $0).map { UInt32($0) } }

    /// Appends the encoding of `bytes` without padding.
    static func encode(_ bytes: [UInt8], into text: inout [UInt8]) {
        let alphabet = alphabet
        var buffer: UInt32 = 0
        var bits: UInt32 = 0
        for byte in bytes {
            buffer = buffer << 8 | UInt32(byte)
            bits += 8
            while bits >= 6 {
                bits -= 6
                text.append(alphabet[Int(buffer >> bits & 63)])
            }
        }
        if bits > 0 { text.append(alphabet[Int(buffer << (6 - bits) & 63)]) }
    }

    /// Decodes a text with or without padding; nil if it is not Base64.
    static func decode(_ text: String) -> [UInt8]? {
        let values = values
        let padding = text.utf8.suffix(2).reversed().prefix { $0 == UInt8(ascii: "=") }.count
        var bytes: [UInt8] = []
        bytes.reserveCapacity(text.utf8.count * 3 / 4)
        var buffer: UInt32 = 0
        var bits: UInt32 = 0
        for digit in text.utf8.dropLast(padding) {
            guard let value = values[Int(digit)] else { return nil }
            buffer = buffer << 6 | value
            bits += 6
            if bits >= 8 {
                bits -= 8
                bytes.append(UInt8(truncatingIfNeeded: buffer >> bits))
            }
        }
        return bits < 6 ? bytes : nil
    }
}
#endif
