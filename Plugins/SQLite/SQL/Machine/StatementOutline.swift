#if SQLite
#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The names in an SQL text, and the parts that decide how much work compiling it is. For valid SQL, no number is
/// too low.
struct StatementOutline {
    /// The text outside all common table expressions, or the body of one.
    struct Part {
        /// The name of the common table expression.
        var name: [UInt8] = []
        /// The number of tokens, with those of inner parts. Each 64 bytes count as one more.
        var size = 0
        /// The depth of the syntax tree.
        var depth = 0
        var selects = 0
        /// The names that stand where a table can, in lower case.
        var tables: [[UInt8]] = []
    }

    /// A token that can be a name: a word, or anything in quotes.
    struct Name {
        /// The token without its quotes, in lower case.
        let key: [UInt8]
        /// The place of its bytes in the text.
        let range: Range<Int>
        /// Whether it is in single quotes. SQLite takes it for a name only where a value cannot stand.
        let isText: Bool
    }

    /// The text within one pair of parentheses.
    private struct Group {
        var part = 0
        /// The size of the text before the group, if the group is a whole part.
        var start: Int?
        var isInFrom = false
        var isUsingClause = false
        /// The last name that a common table expression may have.
        var name: [UInt8] = []
        /// The tokens since the last comma, and the highest such number.
        var run = 0
        var longestRun = 0
        var innerDepth = 0
        var collations = 0

        /// SQLite itself limits the depth of one expression to 1000, but counts anew after each `COLLATE`.
        var depth: Int { min(longestRun, 1000 * (1 + collations)) + innerDepth }
    }

    /// The outer text, and then each common table expression.
    private(set) var parts = [Part()]
    /// The names, and most keywords.
    private(set) var names: [Name] = []
    /// The names in the `USING` clauses of joins, in lower case.
    private(set) var joinColumns: Set<[UInt8]> = []
    /// The number of bytes that were read.
    private(set) var length = 0
    private var group = Group()
    private var outerGroups: [Group] = []
    /// The number of tokens; each 64 bytes count as one more.
    private var size = 0

    /// Reads a text up to its zero byte, or only its first statement. It stops early if a limit is clearly passed.
    init(_ text: UnsafePointer<CChar>, isOneStatement: Bool) {
        let start = UnsafeRawPointer(text).assumingMemoryBound(to: UInt8.self)
        var tokens = Tokenizer(next: start)
        var previous = Token.other
        var wasTable = false
        // The body of a trigger has semicolons. It lasts until `; END`.
        var creates = false
        var isInTrigger = false
        names.reserveCapacity(8)
        while size <= Expansion.maximumSize, let (token, bytes) = tokens.read() {
            if token == .semicolon, isOneStatement, !isInTrigger {
                if size == 0 { continue } else { break }
            }
            size += 1 + bytes.count / 64
            group.run += 1
            group.longestRun = max(group.longestRun, group.run)
            var isTable = false
            switch token {
            case .open:
                let followsUsing = previous == .name && group.name.elementsEqual("using".utf8)
                open(isPart: previous == .as)
                group.isUsingClause = followsUsing
            case .close: close()
            case .comma: group.run = 0
            case .from: group.isInFrom = true
            case .select:
                add(bytes, endingAt: tokens.next - start)
                parts[group.part].selects += 1
                group.isInFrom = false
            case .clause, .semicolon: group.isInFrom = false
            case .collate: group.collations += 1
            case .create:
                creates = true
                add(bytes, endingAt: tokens.next - start)
            case .dot: isTable = wasTable
            case .name, .modifier:
                // `AS NOT MATERIALIZED (` is like `AS (`.
                if token == .modifier, previous == .as { continue }
                group.name = add(bytes, endingAt: tokens.next - start)
                if group.isUsingClause { joinColumns.insert(group.name) }
                if creates, size <= 6, group.name.elementsEqual("trigger".utf8) { isInTrigger = true }
                if previous == .semicolon, group.name.elementsEqual("end".utf8) { isInTrigger = false }
                isTable =
                    previous == .from || previous == .in || previous == .dot && wasTable
                    || group.isInFrom && (previous == .comma || previous == .open)
                if isTable { parts[group.part].tables.append(group.name) }
            case .as, .in, .other: break
            }
            previous = token
            wasTable = isTable
        }
        while !outerGroups.isEmpty { close() }
        parts[0].size = size
        parts[0].depth = group.depth
        length = tokens.next - start
    }

    /// Returns whether the text begins with these words, which are in lower case.
    func begins(with words: String...) -> Bool {
        names.starts(with: words) { $0.key.elementsEqual($1.utf8) }
    }

    @discardableResult
    private mutating func add(_ token: UnsafeBufferPointer<UInt8>, endingAt end: Int) -> [UInt8] {
        let key = Tokenizer.name(token)
        names.append(Name(key: key, range: end - token.count..<end, isText: token[0] == UInt8(ascii: "'")))
        return key
    }

    private mutating func open(isPart: Bool) {
        outerGroups.append(group)
        guard isPart else { return group = Group(part: group.part, isInFrom: group.isInFrom) }
        parts.append(Part(name: group.name))
        group = Group(part: parts.count - 1, start: size)
    }

    private mutating func close() {
        guard var outer = outerGroups.popLast() else { return }
        if let start = group.start {
            parts[group.part].size = size - start
            parts[group.part].depth = group.depth
        } else {
            outer.innerDepth = max(outer.innerDepth, group.depth)
        }
        group = outer
    }
}

extension StatementOutline {
    /// A token, a comment or one space in a text.
    struct Lexeme {
        let bytes: UnsafeBufferPointer<UInt8>
        /// The line in which it begins, from 1.
        let line: Int
        /// The number of its statement, from 1; nil for a space, a comment or a semicolon.
        let statement: Int?
    }

    /// Returns the first result of `transform` for the lexemes of a script that is not nil.
    static func firstResult<Result>(in script: String, _ transform: (Lexeme) -> Result?) -> Result? {
        script.withCString { start -> Result? in
            var tokens = Tokenizer(next: UnsafeRawPointer(start).assumingMemoryBound(to: UInt8.self))
            var line = 1
            var statement = 0
            var endOfStatement = start
            while tokens.next.pointee != 0 {
                let first = tokens.next
                if UnsafeRawPointer(first) >= UnsafeRawPointer(endOfStatement) {
                    statement += 1
                    endOfStatement += StatementOutline(endOfStatement, isOneStatement: true).length
                }
                let token = tokens.advance()
                let bytes = UnsafeBufferPointer(start: first, count: tokens.next - first)
                let isOfStatement = token != nil && token != .semicolon
                if let result = transform(Lexeme(bytes: bytes, line: line, statement: isOfStatement ? statement : nil))
                {
                    return result
                }
                line += bytes.count { $0 == UInt8(ascii: "\n") }
            }
            return nil
        }
    }
}

private enum Token {
    case open, close, comma, dot, semicolon, name, other
    case from, `in`, `as`, select, clause, modifier, collate, create
}

/// Splits a text where SQLite's `sqlite3GetToken` does, as far as names, quotes and comments are concerned.
private struct Tokenizer {
    var next: UnsafePointer<UInt8>

    /// Except for `materialized`, these words cannot be names.
    private static let keywords: [(word: StaticString, token: Token)] = [
        ("from", .from), ("join", .from), ("in", .in), ("as", .as), ("select", .select), ("values", .select),
        ("where", .clause), ("group", .clause), ("order", .clause), ("not", .modifier), ("materialized", .modifier),
        ("collate", .collate), ("create", .create),
    ]
    /// The bytes of a name that count.
    private static let maximumNameBytes = 64

    /// Returns a name without its quotes, in lower case. Different names may give the same result.
    static func name(_ bytes: UnsafeBufferPointer<UInt8>) -> [UInt8] {
        var name = [UInt8](repeating: 0, count: min(bytes.count, maximumNameBytes))
        var count = 0
        name.withUnsafeMutableBufferPointer { name in
            for byte in bytes where count < name.count {
                switch Unicode.Scalar(byte) {
                case "'", "\"", "`", "[", "]": continue
                default: name[count] = lowercased(byte)
                }
                count += 1
            }
        }
        name.removeLast(name.count - count)
        return name
    }

    /// Returns a token as a string, with ASCII in lower case.
    static func word(_ bytes: UnsafeBufferPointer<UInt8>) -> String {
        String(unsafeUninitializedCapacity: bytes.count) { word in
            for position in bytes.indices { word.initializeElement(at: position, to: lowercased(bytes[position])) }
            return bytes.count
        }
    }

    private static func lowercased(_ byte: UInt8) -> UInt8 {
        byte >= UInt8(ascii: "A") && byte <= UInt8(ascii: "Z") ? byte | 0x20 : byte
    }

    mutating func read() -> (Token, UnsafeBufferPointer<UInt8>)? {
        while next.pointee != 0 {
            let start = next
            guard let token = advance() else { continue }
            return (token, UnsafeBufferPointer(start: start, count: next - start))
        }
        return nil
    }

    private var character: Unicode.Scalar { Unicode.Scalar(next.pointee) }

    private mutating func skip(while matches: (Unicode.Scalar) -> Bool) {
        // A local variable stays in a register.
        var end = next
        while end.pointee != 0, matches(Unicode.Scalar(end.pointee)) { end += 1 }
        next = end
    }

    @discardableResult
    private mutating func skip(_ expected: Unicode.Scalar) -> Bool {
        guard character == expected else { return false }
        next += 1
        return true
    }

    /// Moves behind a token; returns nil for a space or a comment.
    mutating func advance() -> Token? {
        let start = next
        let first = character
        next += 1
        switch first {
        case "(": return .open
        case ")": return .close
        case ",": return .comma
        case ".": return .dot
        case ";": return .semicolon
        case _ where Self.isSpace(first): return nil
        case "\u{EF}" where next[0] == 0xBB && next[1] == 0xBF:
            next += 2
            return nil
        case "-" where skip("-"):
            skip { $0 != "\n" }
            return nil
        case "/" where skip("*"):
            repeat { skip { $0 != "*" } } while skip("*") && !skip("/")
            return nil
        case "'", "\"", "`", "[":
            let end = first == "[" ? "]" : first
            repeat { skip { $0 != end } } while skip(end) && first != "[" && skip(end)
            return .name
        case "$", "@", ":", "#":
            skip { Self.isPartOfName($0) || $0 == ":" }
            // A parameter may have a suffix in the style of Tcl.
            if skip("(") {
                skip { !Self.isSpace($0) && $0 != ")" }
                skip(")")
            }
        case "0" where skip("x") || skip("X"): skip { $0.isASCII && $0.properties.isASCIIHexDigit }
        case "0"..."9", "?": skip { $0 >= "0" && $0 <= "9" }
        case _ where Self.isPartOfName(first):
            skip(while: Self.isPartOfName)
            let word = UnsafeBufferPointer(start: start, count: next - start)
            let keyword = Self.keywords.first {
                $0.word.utf8CodeUnitCount == word.count
                    && UnsafeBufferPointer(start: $0.word.utf8Start, count: word.count)
                        .elementsEqual(word) { $0 == $1 | 0x20 }
            }
            return keyword?.token ?? .name
        default: break
        }
        return .other
    }

    private static func isSpace(_ character: Unicode.Scalar) -> Bool {
        character == " " || character >= "\t" && character <= "\r"
    }

    static func isPartOfName(_ character: Unicode.Scalar) -> Bool {
        let lower = character.value | 0x20
        return lower >= 0x61 && lower <= 0x7A || character >= "0" && character <= "9" || character == "_"
            || character == "$" || !character.isASCII
    }
}

extension StatementOutline {
    /// Returns a name in the form that ``Part/tables`` has.
    static func key(_ name: UnsafeRawBufferPointer) -> [UInt8] {
        Tokenizer.name(name.assumingMemoryBound(to: UInt8.self))
    }

    /// Returns the first `limit` bytes of a text without comments, and with `?` for each literal.
    static func withoutValues(_ text: String, atMost limit: Int) -> String {
        text.withCString { text in
            var tokens = Tokenizer(next: UnsafeRawPointer(text).assumingMemoryBound(to: UInt8.self))
            var shown: [UInt8] = []
            var end = tokens.next
            var wasValue = false
            var wasDistinct = false
            var expectsName = false
            while shown.count < limit, let (token, bytes) = tokens.read() {
                let isAdjacent = bytes.baseAddress == end
                end = tokens.next
                let first = Unicode.Scalar(bytes[0])
                // SQLite takes a word in double quotes for a text if no column has that name.
                let mayBeText = first == "\"" && !expectsName && end.pointee != UInt8(ascii: ".")
                let isValue = mayBeText || first == "'" || first >= "0" && first <= "9"
                // A number such as 1.5e9 has several tokens.
                if wasValue, isAdjacent, isValue || token == .dot || token == .name { continue }
                if !isAdjacent, !shown.isEmpty { shown.append(UInt8(ascii: " ")) }
                if isValue { shown.append(UInt8(ascii: "?")) } else { shown += bytes.prefix(limit) }
                let word = String(decoding: bytes.prefix(9), as: UTF8.self).lowercased()
                // `IS DISTINCT FROM` is followed by a value.
                expectsName = ["from", "join", "into", "update", "table", "exists", "."].contains(word) && !wasDistinct
                wasDistinct = word == "distinct"
                wasValue = isValue
            }
            return String(decoding: shown.prefix(limit), as: UTF8.self)
        }
    }

    /// Returns the first tokens of the first statement of a text, without quotes, and with ASCII in lower case.
    static func words(of text: String, atMost limit: Int) -> [String] {
        var words: [String] = []
        forEachWord(of: text) { word in
            words.append(word)
            return words.count < limit
        }
        return words
    }

    /// Returns the first of those words; nil if the text has no statement.
    static func firstWord(of text: String) -> String? {
        var first: String?
        forEachWord(of: text) { word in
            first = word
            return false
        }
        return first
    }

    /// Passes those words to `body`, until that returns false.
    private static func forEachWord(of text: String, _ body: (String) -> Bool) {
        text.withCString { text in
            var tokens = Tokenizer(next: UnsafeRawPointer(text).assumingMemoryBound(to: UInt8.self))
            var next = tokens.read()
            while next?.0 == .semicolon { next = tokens.read() }
            while let (token, bytes) = next, token != .semicolon {
                let isQuoted = token == .name && bytes.count > 1 && !Tokenizer.isPartOfName(Unicode.Scalar(bytes[0]))
                let word = isQuoted ? UnsafeBufferPointer(rebasing: bytes.dropFirst().dropLast()) : bytes
                guard body(Tokenizer.word(word)) else { return }
                next = tokens.read()
            }
        }
    }

    /// Returns whether a text has more than one statement.
    static func hasSeveralStatements(_ text: String) -> Bool {
        // Most texts have no semicolon before their end.
        let mayHave = text.withCString { strchr($0, Int32(UInt8(ascii: ";"))).map { $0[1] != 0 } ?? false }
        return mayHave && statements(in: text, atMost: 2).count > 1
    }

    /// Returns the first statements of a text that are not empty.
    static func statements(in text: String, atMost limit: Int = .max) -> [String] {
        // Running it gives the error for a zero byte.
        guard !text.hasZeroByte else { return [text] }
        return text.withCString { start in
            var rest = start
            var statements: [String] = []
            while rest.pointee != 0, statements.count < limit {
                if shellCommand(at: rest) != nil {
                    // It is not SQL, so a semicolon does not end it. The padding keeps its line number for the error.
                    let padding = String(repeating: "\n", count: lineBreaks(from: start, to: rest))
                    return statements + [padding + String(cString: rest)]
                }
                guard let length = length(ofStatementAt: rest) else { break }
                statements.append(String(decoding: UnsafeRawBufferPointer(start: rest, count: length), as: UTF8.self))
                rest += length
            }
            return statements
        }
    }

    /// Returns the bytes up to the end of the first statement of a text; nil if it has none.
    private static func length(ofStatementAt text: UnsafePointer<CChar>) -> Int? {
        let start = UnsafeRawPointer(text).assumingMemoryBound(to: UInt8.self)
        var tokens = Tokenizer(next: start)
        var isEmpty = true
        while let (token, _) = tokens.read(), token != .semicolon || isEmpty {
            // Only a trigger has semicolons within it. An outline costs several times as much as this loop.
            if token == .create { return StatementOutline(text, isOneStatement: true).length }
            isEmpty = isEmpty && token == .semicolon
        }
        return isEmpty ? nil : tokens.next - start
    }

    /// Throws if the statement at `text` is a command of the sqlite3 shell, such as `.bail on`.
    /// - Parameter script: The start of the whole text, from which lines are counted.
    static func checkIsNoShellCommand(_ text: UnsafePointer<CChar>, in script: UnsafePointer<CChar>) throws(SQLError) {
        guard let command = shellCommand(at: text) else { return }
        let line = 1 + lineBreaks(from: script, to: text + command.offset)
        throw SQLError(
            .invalid, "line \(line): .\(command.name) is a command of the sqlite3 shell, and not SQL: remove the line")
    }

    /// Returns the name and the place of the dot command with which a text begins; nil if it begins otherwise.
    private static func shellCommand(at text: UnsafePointer<CChar>) -> (name: String, offset: Int)? {
        let start = UnsafeRawPointer(text).assumingMemoryBound(to: UInt8.self)
        var tokens = Tokenizer(next: start)
        var first = tokens.read()?.0
        while first == .semicolon { first = tokens.read()?.0 }
        let offset = tokens.next - start
        guard first == .dot, let (token, name) = tokens.read(), token == .name else { return nil }
        return (String(decoding: name.prefix(32), as: UTF8.self), offset)
    }

    private static func lineBreaks(from start: UnsafePointer<CChar>, to end: UnsafePointer<CChar>) -> Int {
        UnsafeRawBufferPointer(start: start, count: end - start).count { $0 == UInt8(ascii: "\n") }
    }

    /// Returns whether each statement of a text is a `DELETE`, a `DROP`, or a part of their frame.
    static func onlyDeletes(_ text: String) -> Bool {
        allVerbs(in: text) { ["delete", "drop", "begin", "commit", "end", "pragma"].contains($0) }
    }

    /// Returns the verb of the first statement, such as `insert` also after a `WITH` clause; nil if there is none.
    static func verb(of text: String) -> String? {
        var first: String?
        _ = allVerbs(in: text) { verb in
            first = verb
            return false
        }
        return first
    }

    /// Returns whether the first statement inserts, updates or deletes rows, and so sets `changes()`.
    static func changesRows(_ text: String) -> Bool {
        ["insert", "update", "delete", "replace"].contains(verb(of: text))
    }

    /// Returns whether the verb of each statement, in lower case, satisfies a predicate. `WITH` clauses are skipped.
    static func allVerbs(in text: String, satisfy predicate: (String) -> Bool) -> Bool {
        text.withCString { text in
            var tokens = Tokenizer(next: UnsafeRawPointer(text).assumingMemoryBound(to: UInt8.self))
            var previous = Token.semicolon
            var depth = 0
            var isInWith = false
            while let (token, bytes) = tokens.read() {
                defer { previous = token }
                // The verb follows the last common table expression.
                let endsWith = isInWith && depth == 0 && previous == .close && token != .comma && token != .as
                depth += token == .open ? 1 : token == .close ? -1 : 0
                guard endsWith || previous == .semicolon && token != .semicolon else { continue }
                let verb = Tokenizer.word(bytes)
                isInWith = verb == "with"
                guard isInWith || predicate(verb) else { return false }
            }
            return true
        }
    }
}
#endif
