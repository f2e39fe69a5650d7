#if SQLite
/// A buffer for the JSON of a reply. The caller writes the punctuation.
struct JSONWriter {
    var bytes: [UInt8] = []

    /// Appends text that is JSON already.
    mutating func write(_ json: StaticString) {
        if json.utf8CodeUnitCount == 1 { return bytes.append(json.utf8Start.pointee) }
        bytes += UnsafeBufferPointer(start: json.utf8Start, count: json.utf8CodeUnitCount)
    }

    /// Appends a comma, unless the next element is the first of its array.
    mutating func separate() { if bytes.count == 0 || bytes[bytes.count - 1] != UInt8(ascii: "[") { write(",") } }

    mutating func write(number: some Numeric & LosslessStringConvertible) {
        var text = number.description
        text.withUTF8 { bytes += $0 }
    }

    mutating func write(bool: Bool) { write(bool ? "true" : "false") }

    /// Appends a string with its quotes, or null.
    mutating func write(string: String?) {
        guard var string else { return write("null") }
        write("\"")
        string.withUTF8 { text in
            guard let base = text.baseAddress else { return }
            let count = text.count
            var start = 0
            var end = 0
            while end < count {
                let byte = base[end]
                if Self.needsEscape(byte) {
                    bytes += UnsafeBufferPointer(start: base + start, count: end - start)
                    writeEscape(of: byte)
                    start = end + 1
                }
                end += 1
            }
            bytes += UnsafeBufferPointer(start: base + start, count: count - start)
        }
        write("\"")
    }

    /// Returns the size of a string with its quotes and escapes.
    static func size(of string: String) -> Int {
        string.utf8.reduce(2) { $0 + ($1 < 0x20 && $1 != 0x0A ? 6 : needsEscape($1) ? 2 : 1) }
    }

    /// Returns whether a byte is a control character, a quote or a backslash.
    static func needsEscape(_ byte: UInt8) -> Bool { byte < 0x20 || byte == 0x22 || byte == 0x5C }

    private mutating func writeEscape(of byte: UInt8) {
        switch Unicode.Scalar(byte) {
        case "\"": write(#"\""#)
        case "\\": write(#"\\"#)
        case "\n": write(#"\n"#)
        default:
            write(byte < 16 ? #"\u000"# : #"\u00"#)
            bytes += String(byte, radix: 16).utf8
        }
    }
}
#endif
