import RaftClient
import RaftCore
import RaftMembership
import RaftPlatform
import RaftTracing

/// The values that a setting accepts.
///
/// Every value is trimmed, and one with a control character is rejected. A module reads it in its usual spelling.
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
    /// Returns the usual spelling of a text, such as `64MiB` for `64 Mi`, or nil to keep it. Modules see only that.
    private let canonical: @Sendable (String) -> String?

    private init(
        _ shape: Shape, accepted: String, path: @escaping @Sendable (String) -> Substring? = { _ in nil },
        canonical: @escaping @Sendable (String) -> String? = { $0 },
        problem: @escaping @Sendable (String) -> String?
    ) {
        self.shape = shape
        self.accepted = accepted
        self.path = path
        self.canonical = canonical
        self.problem = { problem($0) ?? path($0).flatMap(Self.problem(aboutPath:)) }
    }

    /// Returns a text, or one element of a list, trimmed and in its usual spelling. Each source of settings calls this.
    func parse(_ given: String) throws(InvalidValue) -> String {
        let text = ValueText.trimmed(given)
        let usual = canonical(text) ?? text
        if let problem = ValueText.problem(aboutCharacters: text) ?? problem(usual) {
            throw InvalidValue(text: text, problem: problem)
        }
        return usual
    }

    /// A non-empty string.
    public static let text = SettingType(.text, accepted: "text") { $0.isEmpty ? "is empty" : nil }

    /// A text that nodes compare with each other's, in which leftover quotes or a comment would make a difference.
    static let label = SettingType(.text, accepted: text.accepted) {
        text.problem($0) ?? ValueText.problem(aboutName: $0[...])
    }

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

    /// `true` or `false`; also `yes`, `no`, `on`, `off`, `1` and `0`.
    public static let boolean = SettingType(.boolean, accepted: "true or false") {
        ValueText.boolean($0) == nil ? "is neither true nor false" : nil
    }

    /// One of these words, in any case.
    public static func choice(_ words: [String]) -> SettingType {
        SettingType(
            .text, accepted: words.count == 1 ? words[0] : "one of " + words.joined(separator: ", "),
            canonical: { ValueText.word($0, among: words) }
        ) { words.contains($0) ? nil : "is not a valid choice" }
    }

    /// One of these words, or a list of them. The value is always a list.
    static func choices(_ words: [String]) -> SettingType {
        let choice = Self.choice(words)
        return SettingType(
            .list, accepted: "one of \(words.joined(separator: ", ")), or a list of them", canonical: choice.canonical,
            problem: choice.problem)
    }

    /// A trace level.
    static let level: SettingType = {
        let choice = Self.choice(TraceLevel.allCases.map(\.name))
        return SettingType(
            .text, accepted: choice.accepted, canonical: { TraceLevel($0)?.name }, problem: choice.problem)
    }()

    /// The trace levels of single modules.
    static let moduleLevels = SettingType(
        .list, accepted: "a list of MODULE=LEVEL, such as transport=debug",
        canonical: { ConfiguredLevel($0)?.description }
    ) { ConfiguredLevel($0) == nil ? "does not have the form MODULE=LEVEL" : nil }

    /// One of these names of modules of a kind.
    static func module(_ kind: RaftModule.Kind, among names: [String]) -> SettingType {
        let choice = Self.choice(names)
        return SettingType(.text, accepted: choice.accepted, canonical: choice.canonical) { text in
            guard let problem = choice.problem(text) else { return nil }
            if let known = KnownModule.all.first(where: { $0.kind == kind && $0.name == text }) {
                return "is not a module of this program: \(known.advice)"
            }
            // The name `unix` misleads those who look for TCP.
            guard kind == .transport, ["tcp", "tls"].contains(text.lowercased()) else { return problem }
            return "\(problem), but unix also carries TCP and TLS: keep it, and write addresses as tcp:HOST:PORT"
        }
    }

    /// A duration with its unit, such as `50ms`, `1h30m` or `7d`.
    public static func duration(in range: ClosedRange<Duration>) -> SettingType {
        let bounds = "\(DurationText(range.lowerBound)) to \(DurationText(range.upperBound))"
        return SettingType(
            .text, accepted: "a duration from \(bounds), such as 50ms (units ns, us, ms, s, m, h, d)",
            canonical: { DurationText($0)?.description }
        ) { text in
            guard let duration = DurationText(text) else { return "is not a duration" }
            return range.contains(duration.duration) ? nil : "is out of range"
        }
    }

    /// Two durations, the shorter one first.
    static let durationRange = SettingType(
        .text, accepted: "a range of durations, such as 150ms..300ms (units ns, us, ms, s, m, h, d)",
        canonical: { DurationRangeText($0)?.description }
    ) { DurationRangeText($0) == nil ? "is not a range of durations" : nil }

    /// A node's id, or `auto`.
    static let nodeID = SettingType(
        .text, accepted: "a whole number from 1, or auto",
        canonical: { Self.integer($0)?.description ?? ValueText.word($0, among: ["auto"]) }
    ) { text in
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
            .text, accepted: "a number of bytes from \(bounds), such as 64KiB (units KiB, MiB, GiB)",
            canonical: { ByteCountText($0)?.description }
        ) { text in
            if ByteCountText.isAmbiguous(text) { return "is ambiguous, because its unit may count by 1000 or by 1024" }
            guard let count = ByteCountText(text) else { return "is not a number of bytes" }
            return range.contains(count.bytes) ? nil : "is out of range"
        }
    }

    /// A list of addresses, such as `unix:/run/raftd/1.sock` and `tcp:127.0.0.1:7101`.
    public static let addresses = SettingType(
        .list, accepted: "a list of addresses: unix:/path, unix:@name, tcp:host:port",
        path: { ValueText.socketPath(in: $0[...]) }, canonical: { RaftAddress.usualSpelling(of: $0) }
    ) { $0.isEmpty ? "is empty" : ValueText.problem(aboutAddress: $0) }

    /// A list of members with their addresses.
    static let members = SettingType(
        .list, accepted: "a list of ID=ADDRESS, such as 1=unix:/run/raftd/1.sock",
        path: { member in member.firstIndex(of: "=").flatMap { ValueText.socketPath(in: member[$0...].dropFirst()) } },
        canonical: { ConfiguredMember($0)?.description }
    ) { text in
        guard let member = ConfiguredMember(text) else { return "does not have the form ID=ADDRESS" }
        return ValueText.problem(aboutAddress: member.address)
    }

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

    /// Returns the mistake in a path that was written for a shell. Without this check, the node would create a
    /// directory with the name `~` or `$HOME`.
    private static func problem(aboutPath path: Substring) -> String? {
        if let problem = ValueText.problem(aboutPath: path) { return problem }
        if path.hasPrefix("~") { return "has a ~, which only a shell expands: write the absolute path" }
        let hasVariable = zip(path, path.dropFirst()).contains { $0 == "$" && ($1.isLetter || "_{(".contains($1)) }
        return hasVariable ? "has a variable, which only a shell expands: write the absolute path" : nil
    }

    static func integer(_ text: String) -> Int? { ValueText.integer(text, as: Int.self) }

    /// Returns the range in a text such as `3..5` or `3`; nil for all other texts.
    static func range(_ text: String) -> ClosedRange<Int>? {
        let parts = text.split(separator: "..", omittingEmptySubsequences: false).map { integer(String($0)) }
        guard parts.count <= 2, let lower = parts.first ?? nil, let upper = parts.last ?? nil, lower <= upper else {
            return nil
        }
        return lower...upper
    }
}
