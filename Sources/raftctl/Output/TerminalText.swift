import RaftTracing

/// Makes foreign text safe for a terminal, where control characters could move the cursor, change the title, or hide
/// or reorder text.
enum TerminalText {
    /// Returns `bytes` with invalid UTF-8, and each character that the logs escape, written as `\x1b`. Keeps tabs and
    /// newlines.
    static func escapingControls(_ bytes: [UInt8]) -> [UInt8] {
        let digits = Array("0123456789abcdef".utf8)
        var result: [UInt8] = []
        result.reserveCapacity(bytes.count)
        var position = 0
        while position < bytes.count {
            let byte = bytes[position]
            let length = length(of: bytes[position...])
            if length > 0 {
                result += bytes[position..<position + length]
                position += length
            } else {
                result += [UInt8(ascii: "\\"), UInt8(ascii: "x"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
                position += 1
            }
        }
        return result
    }

    /// Returns the length of the first character in bytes, or 0 if it must be escaped.
    private static func length(of bytes: ArraySlice<UInt8>) -> Int {
        guard let first = bytes.first else { return 0 }
        if first == UInt8(ascii: "\n") || first == UInt8(ascii: "\t") { return 1 }
        if first < 0x80 { return EscapedText.isUnsafe(Unicode.Scalar(first)) ? 0 : 1 }
        let length = first >= 0xF0 ? 4 : first >= 0xE0 ? 3 : 2
        guard let text = String(validating: bytes.prefix(length), as: UTF8.self),
            let scalar = text.unicodeScalars.first, !EscapedText.isUnsafe(scalar)
        else { return 0 }
        return length
    }
}
