#if SQLite
#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

extension UnsafeBufferPointer<UInt8> {
    var isASCII: Bool { reduce(0, |) < 0x80 }
}

extension String {
    /// Creates a text; nil unless the bytes are UTF-8. For short ASCII, `init(validating:as:)` takes much longer.
    init?(utf8 bytes: UnsafeBufferPointer<UInt8>) {
        guard
            let text = bytes.isASCII ? String(decoding: bytes, as: UTF8.self) : String(validating: bytes, as: UTF8.self)
        else { return nil }
        self = text
    }

    /// The text in quotes, as the name of a table or a column.
    var asSQLName: String { "\"" + unicodeScalars.map { $0 == "\"" ? "\"\"" : String($0) }.joined() + "\"" }

    /// Whether the text has a zero byte, at which SQLite would stop reading it.
    var hasZeroByte: Bool { withCString { strlen($0) } != utf8.count }

    /// Returns whether both texts are equal for SQLite. In Swift, strings with different bytes can be equal too.
    func hasSameBytes(as other: String) -> Bool {
        var other = other
        return other.withUTF8(hasBytes)
    }

    /// Returns whether the text has exactly these bytes.
    func hasBytes(_ bytes: UnsafeBufferPointer<UInt8>) -> Bool {
        guard utf8.count == bytes.count, let start = bytes.baseAddress else { return isEmpty && bytes.isEmpty }
        return withCString { memcmp($0, start, bytes.count) == 0 }
    }
}
#endif
