import RaftKeyValue

/// Reads a transaction from the words of `raftctl txn`.
///
/// Each keyword takes a fixed number of words, so a key or a value may be any word, also a keyword.
struct TransactionText {
    /// A word, and its place for messages, such as `line 3`.
    private struct Word {
        var bytes: [UInt8]
        var place: String

        var text: String { String(decoding: bytes, as: UTF8.self) }
    }

    private var words: ArraySlice<Word>
    /// The word that was read last.
    private var last: Word?

    var isEmpty: Bool { words.isEmpty }

    /// Takes each argument as one word.
    init(arguments: [String]) {
        words = arguments.enumerated().map { Word(bytes: Array($1.utf8), place: "word \($0 + 1)") }[...]
    }

    /// Splits text into words at white space. A word in double quotes may have escapes. `#` begins a comment.
    init(text: String, firstLine: Int = 1) throws(Failure) {
        words = []
        let lines = Array(text.utf8).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        for (number, line) in lines.enumerated() {
            let place = "line \(firstLine + number)"
            var rest = line.drop(while: Self.isSpace)
            while let first = rest.first, first != UInt8(ascii: "#") {
                if first == UInt8(ascii: "\"") {
                    words.append(Word(bytes: try Self.unquote(&rest, in: place), place: place))
                } else {
                    let word = rest.prefix { !Self.isSpace($0) }
                    words.append(Word(bytes: Array(word), place: place))
                    rest = rest.dropFirst(word.count)
                }
                rest = rest.drop(while: Self.isSpace)
            }
        }
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 || byte == 0x0D }

    /// Removes a word in quotes from the start of `rest`, and returns its bytes.
    private static func unquote(_ rest: inout ArraySlice<UInt8>, in place: String) throws(Failure) -> [UInt8] {
        var bytes: [UInt8] = []
        rest.removeFirst()
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "\"") {
                guard rest.first.map(isSpace) ?? true else {
                    throw Failure(.usage, #"\#(place): a word goes on after its closing quote: write a quote as \""#)
                }
                return bytes
            }
            guard byte == UInt8(ascii: "\\") else {
                bytes.append(byte)
                continue
            }
            let simple: [Unicode.Scalar: UInt8] = ["\\": 0x5C, "\"": 0x22, "t": 0x09, "n": 0x0A, "r": 0x0D]
            let name = Unicode.Scalar(rest.popFirst() ?? 0)
            let digits = rest.prefix(2).compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
            if let byte = simple[name] {
                bytes.append(byte)
            } else if name == "x", digits.count == 2 {
                bytes.append(UInt8(digits[0] * 16 + digits[1]))
                rest.removeFirst(2)
            } else {
                throw Failure(.usage, #"\#(place): unknown escape: write \\, \", \t, \n, \r, or \x with two digits"#)
            }
        }
        throw Failure(.usage, #"\#(place): a quote is not closed: write the end of a line as \n"#)
    }

    // MARK: The grammar

    /// Reads all words.
    /// - Throws: `Failure` with the exit code for usage, which names the place and what was expected there.
    consuming func transaction() throws(Failure) -> KeyValueTransaction {
        guard !words.isEmpty else {
            throw Failure(.usage, "the transaction is empty: see raftctl txn --help")
        }
        var transaction = KeyValueTransaction()
        guard skip("if") else {
            transaction.success = try operations(endingWith: nil)
            return transaction
        }
        repeat { transaction.comparisons.append(try comparison()) } while skip("and")
        guard try next("'and' or 'then'").text == "then" else { throw unexpected("'and' or 'then'") }
        transaction.success = try operations(endingWith: "else")
        transaction.failure = try operations(endingWith: nil)
        return transaction
    }

    private mutating func comparison() throws(Failure) -> KeyValueComparison {
        let expected = "a condition (exists, missing, value, version, created, modified or lease)"
        let name = try next(expected).text
        guard ["exists", "missing", "value", "version", "created", "modified", "lease"].contains(name) else {
            throw unexpected(expected)
        }
        let span = KeySpan.key(try key())
        if name == "exists" || name == "missing" {
            return KeyValueComparison(span, name == "exists" ? .greater : .equal, to: .version(0))
        }
        let relations: [String: KeyValueComparison.Relation] = [
            "=": .equal, "!=": .notEqual, "<": .less, ">": .greater,
        ]
        guard let relation = relations[try next("=, !=, < or >").text] else { throw unexpected("=, !=, < or >") }
        let target: KeyValueComparison.Target =
            switch name {
            case "value": .value(try next("a value").bytes)
            case "version": .version(try number())
            case "created": .createRevision(try number())
            case "modified": .modRevision(try number())
            default: .lease(skip("none") ? nil : try lease())
            }
        return KeyValueComparison(span, relation, to: target)
    }

    private mutating func operations(endingWith end: String?) throws(Failure) -> [KeyValueOperation] {
        let expected =
            "an operation (put, get, delete, get-prefix or delete-prefix)" + (end.map { " or '\($0)'" } ?? "")
        var operations: [KeyValueOperation] = []
        while !words.isEmpty {
            switch try next(expected).text {
            case "put":
                let key = try key()
                let value = try next("a value").bytes
                operations.append(.put(key: key, value: value, lease: skip("lease") ? try lease() : nil))
            case "get": operations.append(.get(key: try key()))
            case "delete": operations.append(.delete(key: try key()))
            case "get-prefix": operations.append(.range(RangeRequest(.prefix(try next("a prefix").bytes))))
            case "delete-prefix": operations.append(.delete(DeleteRequest(.prefix(try key("a prefix")))))
            case end: return operations
            default: throw unexpected(expected)
            }
        }
        return operations
    }

    private mutating func key(_ expected: String = "a key") throws(Failure) -> [UInt8] {
        let key = try next(expected).bytes
        guard !key.isEmpty else { throw unexpected("\(expected) that is not empty") }
        return key
    }

    private mutating func number() throws(Failure) -> Int64 {
        guard let number = Int64(try next("a number").text), number >= 0 else { throw unexpected("a number") }
        return number
    }

    private mutating func lease() throws(Failure) -> LeaseID {
        let expected = "a lease, as raftctl lease grant prints it"
        guard let lease = LeaseArgument(argument: try next(expected).text) else { throw unexpected(expected) }
        return lease.id
    }

    /// Reads the next word if it is `keyword`.
    private mutating func skip(_ keyword: String) -> Bool {
        guard words.first?.text == keyword else { return false }
        last = words.removeFirst()
        return true
    }

    private mutating func next(_ expected: String) throws(Failure) -> Word {
        guard let word = words.popFirst() else {
            throw Failure(
                .usage, "\(last?.place ?? "txn"): expected \(expected) after \(quotedLast), but the text ends")
        }
        last = word
        return word
    }

    private func unexpected(_ expected: String) -> Failure {
        Failure(.usage, "\(last?.place ?? "txn"): expected \(expected), but found \(quotedLast)")
    }

    private var quotedLast: String {
        "'" + String(decoding: escaped(Array(last?.bytes.prefix(40) ?? [])), as: UTF8.self) + "'"
    }
}
