import RaftDaemon
import RaftFiles

/// The text of an option, and where the user has given it: in a setting, or in one of OpenTelemetry's variables.
struct GivenOption: Sendable {
    var text: String
    /// The name of the setting, such as `endpoint`, also if a variable stands in for it.
    var setting: String
    /// The environment variable; nil if the text is the value of the setting.
    var variable: String?

    /// Returns an error about this option.
    /// - Parameter message: The mistake and its correction, as in `is not a URL: …`.
    func problem(_ message: String) -> OptionProblem {
        let subject = variable.map { "environment variable \($0) " } ?? ""
        return OptionProblem(setting: setting, variable: variable, message: subject + message)
    }

    /// Returns what `read` makes of the file that this option names.
    ///
    /// An error does not quote a variable, in which a common mistake is to put the private key instead of its path.
    func readFile<Content>(
        expecting expected: String, _ read: (_ path: String) throws(TextFileError) -> Content
    ) throws(OptionProblem) -> Content {
        do {
            return try read(text)
        } catch {
            let subject = variable == nil ? "names \(text), which is not" : "is not the path of"
            var unreadable = problem("\(subject) \(expected): \(error.message)")
            unreadable.isUnreadableFile = true
            throw unreadable
        }
    }

    /// Returns the entries of a text such as `name=value,other=a%20b`, which is W3C Baggage without metadata.
    ///
    /// An error names only the position of an entry, because the text may be secret.
    func pairs() throws(OptionProblem) -> [(name: String, value: String)] {
        var pairs: [(name: String, value: String)] = []
        for (position, entry) in text.utf8.split(separator: UInt8(ascii: ",")).enumerated() {
            guard let equals = entry.firstIndex(of: UInt8(ascii: "=")),
                let name = Self.percentDecoded(entry[..<equals].trimmed), !name.isEmpty,
                let value = Self.percentDecoded(entry[equals...].dropFirst().trimmed)
            else {
                throw problem(
                    "has a mistake in entry \(position + 1): write NAME=VALUE, with the value percent-encoded")
            }
            pairs.append((name, value))
        }
        return pairs
    }

    /// Returns nil if a `%` is not followed by two hexadecimal digits, or the result is not UTF-8.
    private static func percentDecoded(_ text: String) -> String? {
        var bytes: [UInt8] = []
        var rest = text.utf8[...]
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                bytes.append(byte)
                continue
            }
            let digits = rest.prefix(2).compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
            guard digits.count == 2 else { return nil }
            bytes.append(UInt8(digits[0] * 16 + digits[1]))
            rest = rest.dropFirst(2)
        }
        return String(validating: bytes, as: UTF8.self)
    }
}

/// A mistake in an option. It never quotes a secret.
struct OptionProblem: Error, CustomStringConvertible {
    /// The name of the setting, without its section.
    var setting: String
    /// The environment variable that has the mistake; nil if the setting has it.
    var variable: String?
    var message: String
    /// Whether the option names a file that cannot be read, which may only be late.
    var isUnreadableFile = false

    var description: String { "tracing.otlp.\(setting): \(message)" }
}

/// The sources of options: a setting has priority over a variable for traces, and that over one for all signals.
struct OptionSources {
    let context: ModuleContext
    let environment: [String: String]

    /// Returns the value of a text setting, or else that of the first of the variables that is set.
    func text(_ setting: String, or variables: [String]) -> GivenOption? {
        (try? context.text(setting)).map { GivenOption(text: $0, setting: setting) }
            ?? variable(variables, for: setting)
    }

    /// Returns the first of the variables that is set. As OpenTelemetry specifies, an empty one counts as not set.
    func variable(_ names: [String], for setting: String) -> GivenOption? {
        for name in names {
            guard let text = environment[name]?.utf8.trimmed, !text.isEmpty else { continue }
            return GivenOption(text: text, setting: setting, variable: name)
        }
        return nil
    }

    /// Returns the whole number in the first of the variables that is set.
    func integer(_ names: [String], for setting: String, in range: ClosedRange<Int>) throws(OptionProblem) -> Int? {
        guard let given = variable(names, for: setting) else { return nil }
        guard let number = Int(given.text), range.contains(number) else {
            throw given.problem(
                "is “\(given.text)”; accepted: a whole number from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }
}

extension BidirectionalCollection<UInt8> {
    /// The text without spaces, tabs and line ends at its ends.
    var trimmed: String {
        let isSpace: (UInt8) -> Bool = { " \t\r\n".utf8.contains($0) }
        var rest = drop(while: isSpace)
        while let last = rest.last, isSpace(last) { rest = rest.dropLast() }
        return String(decoding: rest, as: UTF8.self)
    }
}
