/// The rules for values that people type, which are the same in settings, environment variables and options.
///
/// Editors, shells and templates add characters that nobody sees, such as the CR of a file from Windows. Whitespace
/// around a value means nothing, so it is dropped. Anything else that could silently make another value is rejected.
package enum ValueText {
    /// A value that is rejected.
    package struct Problem: Error, CustomStringConvertible {
        /// The mistake and its correction, as in `it has quotes: remove them`.
        package let description: String
    }

    /// Returns the text without whitespace and line ends around it.
    package static func trimmed(_ text: some StringProtocol) -> String {
        var scalars = Substring(text).unicodeScalars.drop(while: \.properties.isWhitespace)
        while scalars.last?.properties.isWhitespace == true { scalars.removeLast() }
        return String(scalars)
    }

    /// Returns the elements between commas, untrimmed, and without the blank ones.
    package static func elements(_ text: String) -> [String] {
        text.split(separator: ",").filter { !trimmed($0).isEmpty }.map(String.init)
    }

    /// Parses a decimal integer, in which underscores may separate digits.
    package static func integer<Number: FixedWidthInteger>(_ text: some StringProtocol, as: Number.Type) -> Number? {
        let groups = trimmed(text).split(separator: "_", omittingEmptySubsequences: false)
        return groups.allSatisfy { $0.last?.isNumber == true } ? Number(groups.joined()) : nil
    }

    /// Parses the value of an option that is an integer.
    package static func number<Number: FixedWidthInteger>(_ text: String) throws -> Number {
        guard let number = integer(text, as: Number.self) else {
            throw Problem(description: "write a whole number, such as 10")
        }
        return number
    }

    /// Parses `true`, `yes`, `on` or `1`, and their opposites, in any case.
    package static func boolean(_ text: String) -> Bool? {
        switch trimmed(text).lowercased() {
        case "true", "yes", "on", "1": true
        case "false", "no", "off", "0": false
        default: nil
        }
    }

    /// Returns the one of `words` that the text names, in any case.
    package static func word(_ text: some StringProtocol, among words: [String]) -> String? {
        let text = trimmed(text)
        if words.contains(text) { return text }
        let matches = words.filter { $0.lowercased() == text.lowercased() }
        return matches.count == 1 ? matches[0] : nil
    }

    /// Parses the value of an option that is a path.
    package static func path(_ text: String) throws -> String {
        let path = trimmed(text)
        if let problem = problem(aboutCharacters: path) ?? problem(aboutPath: path[...]) {
            throw Problem(description: "it \(problem)")
        }
        guard path == text || access(text, F_OK) != 0 else {
            throw Problem(description: "it exists with whitespace around its name: rename it to \(path)")
        }
        return path
    }

    /// Parses the value of an option that is a path, or `-` for standard input or output.
    package static func pathOrDash(_ text: String) throws -> String { trimmed(text) == "-" ? "-" : try path(text) }

    // MARK: Mistakes

    /// Returns the mistake in a text with a character that cannot be seen, or was not UTF-8; nil if there is none.
    package static func problem(aboutCharacters text: String) -> String? {
        // The system's strings arrive with this character in place of each invalid sequence.
        if text.unicodeScalars.contains("\u{FFFD}") { return "is not valid UTF-8: use a name in UTF-8" }
        guard let scalar = text.unicodeScalars.first(where: isInvisible) else { return nil }
        let digits = String(scalar.value, radix: 16, uppercase: true)
        return "has the invisible character U+\(String(repeating: "0", count: max(0, 4 - digits.count)))\(digits): "
            + "remove it"
    }

    /// Returns the mistake in a path that would name another file than it seems to.
    package static func problem(aboutPath path: Substring) -> String? {
        if path == "-" { return "does not mean standard input or output here: name a file, or write ./-" }
        let scheme = path.prefix { $0.isASCII && ($0.isLetter || $0.isNumber) }
        let rest = path[scheme.endIndex...]
        if !scheme.isEmpty, rest.hasPrefix(scheme.lowercased() == "file" ? ":/" : "://") {
            return "is a URL: write the path of a local file or directory, without \(scheme):"
        }
        return problem(aboutName: path)
    }

    /// Returns the mistake in a name with syntax that nothing has removed, as in a file for `docker --env-file`.
    package static func problem(aboutName name: Substring) -> String? {
        let ends = [name.unicodeScalars.first, name.unicodeScalars.last].compactMap(\.self)
        if ends.contains(where: isQuote) { return "has quotes, which would be a part of the name: remove them" }
        if ends.contains(where: \.properties.isWhitespace) { return "has a space around its path: remove it" }
        return problem(aboutComment: name)
    }

    private static func problem(aboutComment text: Substring) -> String? {
        withoutComment(text) == text ? nil : "has a comment, which would be a part of the name: remove it"
    }

    /// Returns the text before a `#` that follows whitespace. A number, as in `disk #2`, is no comment.
    private static func withoutComment(_ text: Substring) -> Substring {
        let start = text.indices.first { index in
            let rest = text[index...].dropFirst()
            return text[index].isWhitespace && rest.first == "#" && rest.dropFirst().first?.isNumber != true
        }
        return text[..<(start ?? text.endIndex)]
    }

    /// Returns the mistake in an address of any transport that a socket would take for a part of its name.
    package static func problem(aboutAddress address: String) -> String? {
        let words = address.split { $0.isWhitespace || ";|".contains($0) }
        let hasAnother = words.dropFirst().contains { word in
            let rest = word.drop { $0.unicodeScalars.allSatisfy(isQuote) }.lowercased()
            let isMember = rest.first?.isNumber == true && rest.drop(while: \.isNumber).first == "="
            return isMember || rest.contains("unix:") || rest.contains("tcp:") || rest.contains("://")
        }
        let hasMember = ["=unix:", "=tcp:", "=ws://", "=wss://"].contains { address.lowercased().contains($0) }
        if hasAnother || hasMember || address.contains(where: { ",，".contains($0) }) {
            return "has several addresses in one: make each an element of its own"
        }
        return socketPath(in: address[...]).flatMap(problem(aboutPath:)) ?? problem(aboutComment: address[...])
    }

    /// Returns the path in an address such as `unix:1.sock`; nil for other addresses.
    package static func socketPath(in address: Substring) -> Substring? {
        let path = address.dropFirst("unix:".count)
        return address.lowercased().hasPrefix("unix:") && !path.isEmpty && !path.hasPrefix("@") ? path : nil
    }

    /// Returns a file's name without a comment, invisible characters, or whitespace and quotes around it.
    package static func withoutStrayCharacters(_ name: String) -> String {
        func isStray(_ scalar: Unicode.Scalar) -> Bool { scalar.properties.isWhitespace || isQuote(scalar) }
        var scalars = String(withoutComment(name[...])).unicodeScalars.filter { !isInvisible($0) }.drop(while: isStray)
        while let last = scalars.last, isStray(last) { scalars.removeLast() }
        return String(scalars)
    }

    private static func isQuote(_ scalar: Unicode.Scalar) -> Bool { "\"'`“”„‘’‚«»".unicodeScalars.contains(scalar) }

    /// Joiners do not count, because Persian, Indic scripts and emoji need them.
    private static func isInvisible(_ scalar: Unicode.Scalar) -> Bool {
        scalar.isControl && !scalar.properties.isJoinControl
    }
}

extension Unicode.Scalar {
    /// Whether this is a control character or a line break.
    package var isControl: Bool {
        switch properties.generalCategory {
        case .control, .lineSeparator, .paragraphSeparator, .format: true
        default: false
        }
    }
}

extension CommandLine {
    /// The position of the first argument that is not UTF-8, and that `arguments` has therefore changed; nil if none.
    package static var positionOfInvalidArgument: Int? {
        (1..<max(1, Int(argc))).first { position in
            unsafeArgv[position].map { String(validatingCString: $0) == nil } ?? false
        }
    }
}
