#if SQLite
/// A pull parser for the JSON of a request. It builds no tree, so memory grows only with what the caller keeps.
struct JSONReader {
    /// The deepest nesting of arrays and objects. Readers are recursive, and threads have small stacks.
    static let maximumDepth = 64

    private let bytes: [UInt8]
    private var position = 0
    private var depth = 0

    init(_ bytes: [UInt8]) { self.bytes = bytes }

    /// Returns the error for a request that is wrong at the current position.
    func malformed(_ problem: String) -> HranaError {
        HranaError(.malformed, "the request is malformed at byte \(position): \(problem)")
    }

    /// Returns the value of a key that the object just read must have.
    func require<Value>(_ value: Value?, _ key: StaticString) throws(HranaError) -> Value {
        guard let value else { throw malformed("the object that ends here lacks '\(key)'") }
        return value
    }

    // MARK: Containers

    /// Calls `readValue` with each key of an object, except for keys whose value is null.
    mutating func readObject(_ readValue: (inout Self, String) throws(HranaError) -> Void) throws(HranaError) {
        guard try enter("{", until: "}") else { return }
        repeat {
            let key = try readString()
            guard consume(":") else { throw malformed("expected ':'") }
            if !consume(word: "null") { try readValue(&self, key) }
        } while try hasMore(until: "}")
    }

    mutating func readArray<Element>(
        _ readElement: (inout Self) throws(HranaError) -> Element
    ) throws(HranaError) -> [Element] {
        guard try enter("[", until: "]") else { return [] }
        var elements: [Element] = []
        elements.reserveCapacity(4)
        repeat { elements.append(try readElement(&self)) } while try hasMore(until: "]")
        return elements
    }

    /// Reads a value of any type, and discards it.
    mutating func skipValue() throws(HranaError) {
        switch peek() {
        case "{": try readObject { (reader, _) throws(HranaError) in try reader.skipValue() }
        case "[": _ = try readArray { reader throws(HranaError) in try reader.skipValue() }
        case "t", "f": _ = try readBool()
        default: if !consume(word: "null") { _ = try readStringOrNumber() }
        }
    }

    mutating func readEnd() throws(HranaError) {
        _ = peek()
        guard position == bytes.count else { throw malformed("expected the end of the body") }
    }

    /// Reads the start of a container, and returns whether it has elements.
    private mutating func enter(_ open: Unicode.Scalar, until close: Unicode.Scalar) throws(HranaError) -> Bool {
        guard consume(open) else { throw malformed("expected '\(open)'") }
        guard depth < Self.maximumDepth else { throw malformed("it is nested more than \(depth) levels deep") }
        if consume(close) { return false }
        depth += 1
        return true
    }

    private mutating func hasMore(until close: Unicode.Scalar) throws(HranaError) -> Bool {
        if consume(",") { return true }
        guard consume(close) else { throw malformed("expected ',' or '\(close)'") }
        depth -= 1
        return false
    }

    // MARK: Scalars

    mutating func readBool() throws(HranaError) -> Bool {
        if consume(word: "true") { return true }
        guard consume(word: "false") else { throw malformed("expected true or false") }
        return false
    }

    mutating func readInt32() throws(HranaError) -> Int32 {
        guard let number = Int32(try readNumber()) else { throw malformed("expected an integer of 32 bits") }
        return number
    }

    /// Returns the contents of a string, or the text of a number.
    mutating func readStringOrNumber() throws(HranaError) -> String {
        peek() == "\"" ? try readString() : try readNumber()
    }

    private mutating func readNumber() throws(HranaError) -> String {
        _ = peek()
        let start = position
        _ = skip("-")
        var isValid = skip("0") || skipDigits()
        if isValid, skip(".") { isValid = skipDigits() }
        if isValid, skip("e") || skip("E") {
            _ = skip("+") || skip("-")
            isValid = skipDigits()
        }
        guard isValid else { throw malformed("expected a number") }
        return String(decoding: bytes[start..<position], as: UTF8.self)
    }

    mutating func readString() throws(HranaError) -> String {
        guard consume("\"") else { throw malformed("expected a string") }
        var run = skipUnescapedBytes()
        if skip("\"") { return try text(of: bytes, in: run) }
        var unescaped = [UInt8](bytes[run])
        repeat {
            guard skip("\\") else { throw malformed("the string has a control character, or no end") }
            UTF8.encode(try readEscape()) { unescaped.append($0) }
            run = skipUnescapedBytes()
            unescaped += bytes[run]
        } while !skip("\"")
        return try text(of: unescaped, in: unescaped.indices)
    }

    /// Moves to the next quote, backslash or control character, and returns the range before it.
    private mutating func skipUnescapedBytes() -> Range<Int> {
        let start = position
        position = bytes.withUnsafeBufferPointer { $0[start...].firstIndex(where: JSONWriter.needsEscape) ?? $0.count }
        return start..<position
    }

    private func text(of bytes: [UInt8], in range: Range<Int>) throws(HranaError) -> String {
        let text = bytes.withUnsafeBufferPointer { all -> String? in
            let utf8 = UnsafeBufferPointer(rebasing: all[range])
            // Validating is not specialized, and costs more than all else for a key.
            let isASCII = utf8.reduce(0, |) < 0x80
            return isASCII ? String(decoding: utf8, as: UTF8.self) : String(validating: utf8, as: UTF8.self)
        }
        guard let text else { throw malformed("the string is not UTF-8") }
        return text
    }

    /// Reads what follows a backslash. Half a surrogate pair, which JavaScript can send, becomes U+FFFD.
    private mutating func readEscape() throws(HranaError) -> Unicode.Scalar {
        guard skip("u") else {
            let scalar: Unicode.Scalar =
                switch current {
                case "\"", "\\", "/": current
                case "b": "\u{8}"
                case "f": "\u{C}"
                case "n": "\n"
                case "r": "\r"
                case "t": "\t"
                default: throw malformed("the string has an unknown escape")
                }
            position += 1
            return scalar
        }
        let first = try readCodeUnit()
        let end = position
        if UTF16.isLeadSurrogate(first), skip("\\"), skip("u") {
            let second = try readCodeUnit()
            if UTF16.isTrailSurrogate(second) {
                return Unicode.Scalar(0x10000 + UInt32(first & 0x3FF) << 10 + UInt32(second & 0x3FF)) ?? "\u{FFFD}"
            }
        }
        position = end
        return Unicode.Scalar(first) ?? "\u{FFFD}"
    }

    private mutating func readCodeUnit() throws(HranaError) -> UInt16 {
        var unit: UInt16 = 0
        for _ in 0..<4 {
            guard let digit = Character(current).hexDigitValue else { throw malformed("expected a hexadecimal digit") }
            unit = unit << 4 | UInt16(digit)
            position += 1
        }
        return unit
    }

    // MARK: Bytes

    /// The next byte; zero at the end, which is valid nowhere.
    private var current: Unicode.Scalar { Unicode.Scalar(position < bytes.count ? bytes[position] : 0) }

    /// Skips white space, and returns the next byte.
    private mutating func peek() -> Unicode.Scalar {
        while true {
            let next = current
            guard next.value <= 0x20, next == " " || next == "\n" || next == "\r" || next == "\t" else { return next }
            position += 1
        }
    }

    private mutating func skip(_ expected: Unicode.Scalar) -> Bool {
        guard current == expected else { return false }
        position += 1
        return true
    }

    private mutating func skipDigits() -> Bool {
        let start = position
        while current >= "0", current <= "9" { position += 1 }
        return position > start
    }

    private mutating func consume(_ expected: Unicode.Scalar) -> Bool { peek() == expected && skip(expected) }

    private mutating func consume(word: StaticString) -> Bool {
        guard peek() == Unicode.Scalar(word.utf8Start.pointee) else { return false }
        let expected = UnsafeBufferPointer(start: word.utf8Start, count: word.utf8CodeUnitCount)
        guard bytes[position...].starts(with: expected) else { return false }
        position += expected.count
        return true
    }
}
#endif
