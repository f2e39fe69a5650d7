import RaftPlatform

/// The declaration of a setting: its name, accepted values, default and meaning. Settings files are validated against
/// it. The output of `plugins --keys` and the manual page are generated from it.
public struct SettingKey: Sendable {
    /// The name of the setting. In the settings of a module it has no section, as in `directory`.
    public internal(set) var name: String
    package let type: SettingType
    package let defaultValue: SettingValue?
    package let summary: String

    /// Declares a setting.
    ///
    /// - Parameters:
    ///   - name: The name without a section. The framework puts the settings of a module under the module's name.
    ///   - default: The value that applies if the user sets none; nil for no default.
    ///   - summary: The meaning, in one line without a period at the end.
    public init(
        _ name: String, _ type: SettingType, default: SettingValue? = nil, summary: String
    ) {
        self.name = name
        self.type = type
        // A default is compared with the values of users, so it needs the same spelling.
        if case .text(let text) = `default`?.content, let usual = try? type.parse(text) {
            defaultValue = .text(usual)
        } else {
            defaultValue = `default`
        }
        self.summary = summary
    }

    /// The section of the key, such as `raft` for `raft.heartbeat`; empty for a key without a section.
    var section: String {
        guard let point = name.lastIndex(of: ".") else { return "" }
        return String(name[..<point])
    }

    /// Returns the value in `text`. Commas separate the elements of a list.
    func value(of text: String) throws(InvalidValue) -> SettingValue {
        guard type.shape != .list else { return .list(try ValueText.elements(text).map(type.parse)) }
        let usual = try type.parse(text)
        if type.shape == .integer, let number = SettingType.integer(usual) { return .integer(number) }
        if type.shape == .boolean, let flag = ValueText.boolean(usual) { return .boolean(flag) }
        return .text(usual)
    }
}

/// An error for a value that a key does not accept, such as `“50” is not a duration`.
struct InvalidValue: Error {
    var text: String
    var problem: String

    /// Returns the error in one line, with the accepted values.
    func message(for key: SettingKey) -> String {
        let shown = text.count > 80 ? text.prefix(80) + "…" : text[...]
        return "“\(shown)” \(problem); accepted: \(key.type.accepted)"
    }
}
