/// Functions that escape text from peers and users, so that a line stays one line without control characters.
///
/// Events carry their text unchanged, and each ``TraceSink`` escapes it once, for its own format.
public enum EscapedText {
    /// The place of the text: without quotes, between quotes, or in a JSON string.
    package enum Place {
        case text, quoted, json
    }

    /// Returns the text with escape sequences in place of backslashes, line breaks and other control characters.
    public static func line(_ text: String) -> String {
        var bytes: [UInt8] = []
        append(text, .text, to: &bytes)
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Returns one line of JSON in which the unsafe characters that JSON allows in strings are escaped too.
    package static func safe(json text: String) -> String {
        if text.utf8.allSatisfy({ $0 < 0x7F }) { return text }
        return text.unicodeScalars.lazy.map { isUnsafe($0) ? code(of: $0, .json) : String($0) }.joined()
    }

    /// Appends the escaped text to `bytes`.
    package static func append(_ text: String, _ place: Place, to bytes: inout [UInt8]) {
        // Most text has no characters to escape and is copied at once.
        let isPlain = text.utf8.allSatisfy { $0 >= 0x20 && $0 < 0x7F && $0 != 0x22 && $0 != 0x5C }
        if isPlain { return bytes.append(contentsOf: text.utf8) }
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\\": bytes.append(contentsOf: "\\\\".utf8)
            case "\n": bytes.append(contentsOf: "\\n".utf8)
            case "\r": bytes.append(contentsOf: "\\r".utf8)
            case "\t": bytes.append(contentsOf: "\\t".utf8)
            case "\"" where place != .text: bytes.append(contentsOf: "\\\"".utf8)
            case _ where isUnsafe(scalar): bytes.append(contentsOf: code(of: scalar, place).utf8)
            default: bytes.append(contentsOf: UTF8.encode(scalar) ?? UTF8.encodedReplacementCharacter)
            }
        }
    }

    private static func code(of scalar: Unicode.Scalar, _ place: Place) -> String {
        let digits = String(scalar.value, radix: 16)
        guard place == .json else { return "\\u{\(digits)}" }
        return "\\u" + String(repeating: "0", count: 4 - digits.count) + digits
    }

    /// Returns whether a character must be escaped: control characters, separators of lines and paragraphs, and
    /// characters that change the direction of the text. All of them are below U+10000, so that four digits are enough
    /// in JSON.
    package static func isUnsafe(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0..<0x20, 0x7F..<0xA0, 0x2028...0x202E, 0x2066...0x2069: true
        default: false
        }
    }
}
