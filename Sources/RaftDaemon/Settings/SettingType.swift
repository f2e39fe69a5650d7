import RaftClient
import RaftMembership
import RaftPlatform

/// The values that a setting accepts.
public struct SettingType: Sendable {
    enum Shape: Hashable, Sendable {
        case text, integer, boolean, list
    }

    /// The accepted values in words, such as `a duration from 1ms to 1h, such as 50ms`.
    package let accepted: String
    let shape: Shape
    /// Returns the mistake in a text, or in one element of a list; nil if there is none.
    let problem: @Sendable (String) -> String?
    /// Returns the path at the end of a text, or of one element of a list; nil if there is none.
    let path: @Sendable (String) -> Substring?
    /// Whether a file may write the list `[NAME=VALUE]` as `{ NAME: VALUE }`.
    private(set) var isMapping = false
    /// Whether a file may write the list `[VALUE]` as `VALUE`.
    private(set) var acceptsScalar = false

    private init(
        _ shape: Shape, accepted: String, path: @escaping @Sendable (String) -> Substring? = { _ in nil },
        problem: @escaping @Sendable (String) -> String?
    ) {
        self.shape = shape
        self.accepted = accepted
        self.path = path
        self.problem = { problem($0) ?? path($0).flatMap(Self.problem(aboutPath:)) }
    }

    /// A non-empty string.
    public static let text = SettingType(.text, accepted: "text") { $0.isEmpty ? "is empty" : nil }

    /// The path of a file or a directory. A relative path is resolved against the directory of the settings file. The
    /// module reads an absolute path.
    public static let path = SettingType(
        .text, accepted: "a path, absolute or relative to the configuration file", path: { $0[...] }
    ) { $0.isEmpty ? "is empty" : nil }

    /// A name that is safe in paths, records and scripts.
    public static let name = SettingType(
        .text, accepted: "a name of 1 to 64 letters, digits, dots, hyphens and underscores"
    ) { text in
        let isName = text.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "-"), UInt8(ascii: "_"):
                true
            default: false
            }
        }
        return isName && (1...64).contains(text.utf8.count) ? nil : "is not a valid name"
    }

    /// An integer, in decimal.
    public static func integer(in range: ClosedRange<Int>) -> SettingType {
        let accepted =
            range.upperBound == .max
            ? "a whole number from \(range.lowerBound)"
            : "a whole number from \(range.lowerBound) to \(range.upperBound)"
        return SettingType(.integer, accepted: accepted) { text in
            guard let number = Self.integer(text) else { return "is not a whole number" }
            return range.contains(number) ? nil : "is out of range"
        }
    }

    /// `true` or `false`.
    public static let boolean = SettingType(.boolean, accepted: "true or false") {
        Self.boolean($0) == nil ? "is neither true nor false" : nil
    }

    /// One of these words.
    public static func choice(_ words: [String]) -> SettingType {
        SettingType(.text, accepted: words.count == 1 ? words[0] : "one of " + words.joined(separator: ", ")) {
            words.contains($0) ? nil : "is not a valid choice"
        }
    }

    /// One of these words, or a list of them. The value is always a list.
    static func choices(_ words: [String]) -> SettingType {
        var type = list("one of \(words.joined(separator: ", ")), or a list of them", element: choice(words).problem)
        type.acceptsScalar = true
        return type
    }

    /// One of these names of modules of a kind.
    static func module(_ kind: RaftModule.Kind, among names: [String]) -> SettingType {
        let choice = Self.choice(names)
        return SettingType(.text, accepted: choice.accepted) { text in
            guard let problem = choice.problem(text) else { return nil }
            if let known = KnownModule.all.first(where: { $0.kind == kind && $0.name == text }) {
                return "is not a module of this program: \(known.advice)"
            }
            // The name `unix` misleads those who look for TCP.
            guard kind == .transport, ["tcp", "tls"].contains(text.lowercased()) else { return problem }
            return "\(problem), but unix also carries TCP and TLS: keep it, and write addresses as tcp:HOST:PORT"
        }
    }

    /// A duration with its unit, such as `50ms`.
    public static func duration(in range: ClosedRange<Duration>) -> SettingType {
        let bounds = "\(DurationText(range.lowerBound)) to \(DurationText(range.upperBound))"
        return SettingType(.text, accepted: "a duration from \(bounds), such as 50ms (units ns, us, ms, s, m, h)") {
            text in
            guard let duration = DurationText(text) else { return "is not a duration" }
            return range.contains(duration.duration) ? nil : "is out of range"
        }
    }

    /// Two durations, the shorter one first.
    static let durationRange = SettingType(
        .text, accepted: "a range of durations, such as 150ms..300ms (units ns, us, ms, s, m, h)"
    ) { DurationRangeText($0) == nil ? "is not a range of durations" : nil }

    /// A node's id, or `auto`.
    static let nodeID = SettingType(.text, accepted: "a whole number from 1, or auto") { text in
        guard let number = Self.integer(text) else { return text == "auto" ? nil : "is not a whole number" }
        return number >= 1 ? nil : "is out of range"
    }

    /// The bounds of a number of voters.
    static let voters = SettingType(
        .text, accepted: "a number or a range from 1 to \(Membership.maximumMembers), such as 3..5"
    ) { text in
        guard let range = Self.range(text) else { return "is not a number or a range" }
        return range.lowerBound >= 1 && range.upperBound <= Membership.maximumMembers ? nil : "is out of range"
    }

    /// A number of bytes with or without a unit.
    public static func bytes(in range: ClosedRange<Int>) -> SettingType {
        let bounds = "\(ByteCountText(range.lowerBound)) to \(ByteCountText(range.upperBound))"
        return SettingType(
            .text, accepted: "a number of bytes from \(bounds), such as 64KiB (units KiB, MiB, GiB)"
        ) {
            text in
            guard let count = ByteCountText(text) else { return "is not a number of bytes" }
            return range.contains(count.bytes) ? nil : "is out of range"
        }
    }

    /// A list of addresses, such as `unix:/run/raftd/1.sock` and `tcp:127.0.0.1:7101`.
    public static let addresses = list(
        "a list of addresses: unix:/path, unix:@name, tcp:host:port", path: { socketPath(in: $0[...]) }
    ) { $0.isEmpty ? "is empty" : nil }

    /// A list whose elements are validated by a function.
    /// - Parameters:
    ///   - accepted: The accepted values in words.
    ///   - element: Returns the problem with an element, such as `is not a number`; nil if there is none.
    public static func list(
        _ accepted: String, element: @escaping @Sendable (String) -> String?
    ) -> SettingType {
        SettingType(.list, accepted: accepted, problem: element)
    }

    /// A list of `NAME=VALUE`, which a file may also write as a mapping.
    static func mapping(_ accepted: String, element: @escaping @Sendable (String) -> String?) -> SettingType {
        var type = list(accepted, element: element)
        type.isMapping = true
        return type
    }

    /// A list whose elements may end in a path.
    static func list(
        _ accepted: String, path: @escaping @Sendable (String) -> Substring?,
        element: @escaping @Sendable (String) -> String?
    ) -> SettingType {
        SettingType(.list, accepted: accepted, path: path, problem: element)
    }

    /// Returns the path in an address such as `unix:1.sock`; nil for other addresses.
    static func socketPath(in address: Substring) -> Substring? {
        let path = address.dropFirst("unix:".count)
        return address.hasPrefix("unix:") && !path.isEmpty && !path.hasPrefix("@") ? path : nil
    }

    /// Returns the mistake in a path that was written for a shell. Without this check, the node would create a
    /// directory with the name `~` or `$HOME`.
    private static func problem(aboutPath path: Substring) -> String? {
        if path.hasPrefix("~") { return "has a ~, which only a shell expands: write the absolute path" }
        let hasVariable = zip(path, path.dropFirst()).contains { $0 == "$" && ($1.isLetter || "_{(".contains($1)) }
        return hasVariable ? "has a variable, which only a shell expands: write the absolute path" : nil
    }

    /// Returns the number in a text of digits with or without a minus sign; nil for all other texts.
    static func integer(_ text: String) -> Int? {
        let digits = text.hasPrefix("-") ? text.dropFirst() : text[...]
        guard !digits.isEmpty, digits.utf8.allSatisfy({ (48...57).contains($0) }) else { return nil }
        return Int(text)
    }

    /// Returns the range in a text such as `3..5` or `3`; nil for all other texts.
    static func range(_ text: String) -> ClosedRange<Int>? {
        let parts = text.split(separator: "..", omittingEmptySubsequences: false).map { integer(String($0)) }
        guard parts.count <= 2, let lower = parts.first ?? nil, let upper = parts.last ?? nil, lower <= upper else {
            return nil
        }
        return lower...upper
    }

    static func boolean(_ text: String) -> Bool? {
        switch text {
        case "true", "True", "TRUE": true
        case "false", "False", "FALSE": false
        default: nil
        }
    }
}
