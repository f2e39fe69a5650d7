/// The value of a setting. A default is written as a literal: `"5s"`, `4`, `false` or `[]`.
public struct SettingValue: Hashable, Sendable {
    enum Content: Hashable {
        case text(String)
        case integer(Int)
        case boolean(Bool)
        case list([String])
    }

    let content: Content

    /// Returns a string, which may also be a duration, a size or an address.
    public static func text(_ text: String) -> SettingValue { SettingValue(content: .text(text)) }
    /// Returns an integer.
    public static func integer(_ number: Int) -> SettingValue { SettingValue(content: .integer(number)) }
    /// Returns `true` or `false`.
    public static func boolean(_ flag: Bool) -> SettingValue { SettingValue(content: .boolean(flag)) }
    /// Returns a list of strings.
    public static func list(_ elements: [String]) -> SettingValue { SettingValue(content: .list(elements)) }

    /// The elements of a list; none for any other value.
    var elements: [String] {
        if case .list(let elements) = content { elements } else { [] }
    }
}

extension SettingValue: ExpressibleByStringLiteral, ExpressibleByIntegerLiteral, ExpressibleByBooleanLiteral,
    ExpressibleByArrayLiteral
{
    public init(stringLiteral text: String) { self = .text(text) }
    public init(integerLiteral number: Int) { self = .integer(number) }
    public init(booleanLiteral flag: Bool) { self = .boolean(flag) }
    public init(arrayLiteral elements: String...) { self = .list(elements) }
}

extension SettingValue: CustomStringConvertible {
    /// The value in YAML, so that the output of `raftd check` can be used as a settings file.
    public var description: String {
        switch content {
        case .text(let text): Self.plain(text) ?? Self.quoted(text)
        case .integer(let number): String(number)
        case .boolean(let flag): flag ? "true" : "false"
        case .list(let elements): "[" + elements.map(Self.quoted).joined(separator: ", ") + "]"
        }
    }

    /// Returns the text itself if YAML reads it as text without quotes; otherwise nil.
    private static func plain(_ text: String) -> String? {
        let words = ["true", "false", "yes", "no", "on", "off", "null", "y", "n"]
        guard let first = text.utf8.first, !words.contains(text.lowercased()) else { return nil }
        // At the beginning these characters have another meaning.
        guard first != UInt8(ascii: "-"), first != UInt8(ascii: ".") else { return nil }
        let isSafe = text.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "/"), UInt8(ascii: "."), UInt8(ascii: "-"),
                UInt8(ascii: "_"):
                true
            default: false
            }
        }
        return isSafe ? text : nil
    }

    private static func quoted(_ text: String) -> String {
        var result = "\""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"": result += "\\\""
            case "\\": result += "\\\\"
            case "\n": result += "\\n"
            case "\t": result += "\\t"
            case "\r": result += "\\r"
            case _ where scalar.value < 0x20 || (0x7F..<0xA0).contains(scalar.value):
                let digits = String(scalar.value, radix: 16)
                result += "\\x" + String(repeating: "0", count: 2 - digits.count) + digits
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result + "\""
    }
}
