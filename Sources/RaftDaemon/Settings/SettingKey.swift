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
        defaultValue = `default`
        self.summary = summary
    }

    /// The section of the key, such as `raft` for `raft.heartbeat`; empty for a key without a section.
    var section: String {
        guard let point = name.lastIndex(of: ".") else { return "" }
        return String(name[..<point])
    }

    /// Returns the value in `text`, which comes from an environment variable or `--set`. Commas separate the elements
    /// of a list.
    func value(of text: String) throws(InvalidValue) -> SettingValue {
        guard type.shape != .list else {
            let parts = text.isEmpty ? [] : text.split(separator: ",", omittingEmptySubsequences: false)
            let elements = parts.map(String.init)
            for (position, element) in elements.enumerated() {
                if let problem = type.problem(element) {
                    throw InvalidValue(text: element, problem: problem, element: position)
                }
            }
            return .list(elements)
        }
        return try scalar(text)
    }

    /// Returns the value in `text`. The type of the key must not be a list.
    func scalar(_ text: String) throws(InvalidValue) -> SettingValue {
        if let problem = type.problem(text) { throw InvalidValue(text: text, problem: problem) }
        switch type.shape {
        case .integer: if let number = SettingType.integer(text) { return .integer(number) }
        case .boolean: if let flag = SettingType.boolean(text) { return .boolean(flag) }
        case .text: return .text(text)
        case .list: break
        }
        throw InvalidValue(text: text, problem: "is not a single value")
    }
}

/// An error for a value that a key does not accept, such as `“50” is not a duration`.
struct InvalidValue: Error {
    var text: String
    var problem: String
    /// The position of the element in a list, counted from 0.
    var element: Int?

    /// Returns the error in one line, with the accepted values.
    func message(for key: SettingKey) -> String {
        let shown = text.count > 80 ? text.prefix(80) + "…" : text[...]
        return "“\(shown)” \(problem); accepted: \(key.type.accepted)"
    }
}
