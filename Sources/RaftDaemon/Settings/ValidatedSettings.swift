import RaftClient
import RaftPlatform

/// The effective values of all settings. The option `--set` has priority over environment variables, these over the
/// file, and the file over the defaults.
///
/// All values were checked against the table. The accessors only throw if a module reads a key that it did not declare,
/// or reads it as another type.
package struct ValidatedSettings: Sendable {
    package let table: SettingsTable
    private let sources: [SettingsSource]

    /// - Parameter sources: The sources, the one with the highest priority first, and the defaults at the end.
    init(table: SettingsTable, sources: [SettingsSource]) {
        self.table = table
        self.sources = sources
    }

    /// The environment variables that look like settings, but are not: see `ServiceVariable`.
    var ignoredVariables: [String] { sources.flatMap(\.ignoredVariables) }

    func entry(_ name: String) -> SettingsSource.Entry? {
        for source in sources {
            if let entry = source.entries[name] { return entry }
        }
        return nil
    }

    /// Returns the effective value; nil if there is neither a value nor a default.
    package func value(_ name: String) -> SettingValue? { entry(name)?.value }

    /// Returns the place of the effective value; nil if there is neither a value nor a default.
    package func origin(_ name: String) -> SettingOrigin? { entry(name)?.origin }

    /// Returns whether the user has set a value, which may be equal to the default.
    package func isSet(_ name: String) -> Bool {
        guard let origin = origin(name) else { return false }
        return origin != .default
    }

    /// Returns the value of a text setting.
    /// - Throws: `SettingsError` if the key has no value, or a value of another type. The functions below throw
    ///   the same.
    package func text(_ name: String) throws(SettingsError) -> String {
        try read(name) { if case .text(let text) = $0.content { text } else { nil } }
    }

    package func integer(_ name: String) throws(SettingsError) -> Int {
        try read(name) { if case .integer(let number) = $0.content { number } else { nil } }
    }

    package func boolean(_ name: String) throws(SettingsError) -> Bool {
        try read(name) { if case .boolean(let flag) = $0.content { flag } else { nil } }
    }

    package func list(_ name: String) throws(SettingsError) -> [String] {
        try read(name) { if case .list(let elements) = $0.content { elements } else { nil } }
    }

    /// Returns whether the user has written this section, with or without keys.
    func hasSection(_ section: String) -> Bool { sources.dropLast().contains { $0.sections.contains(section) } }

    /// Returns a duration in nanoseconds.
    package func duration(_ name: String) throws(SettingsError) -> UInt64 {
        try parse(name) { DurationText($0)?.nanoseconds }
    }

    /// Returns a range of durations in nanoseconds.
    package func durationRange(_ name: String) throws(SettingsError) -> ClosedRange<UInt64> {
        try parse(name) { DurationRangeText($0)?.nanoseconds }
    }

    package func bytes(_ name: String) throws(SettingsError) -> Int {
        try parse(name) { ByteCountText($0)?.bytes }
    }

    /// Returns the problem as an error that names the place of the value.
    func error(_ problem: SettingsProblem) -> SettingsError {
        let entry = entry(problem.key)
        var origin = entry?.origin
        if let element = problem.element, let elements = entry?.elements, elements.indices.contains(element) {
            origin = elements[element]
        }
        var error = SettingsError(key: problem.key, at: origin == .default ? nil : origin, problem.message)
        error.isFileUnavailable = problem.isFileUnavailable
        return error
    }

    private func parse<Value>(_ name: String, _ convert: (String) -> Value?) throws(SettingsError) -> Value {
        try read(name) { if case .text(let text) = $0.content { convert(text) } else { nil } }
    }

    private func read<Value>(
        _ name: String, _ convert: (SettingValue) -> Value?
    ) throws(SettingsError) -> Value {
        guard let key = table[name] else {
            throw SettingsError(key: name, "is not declared by the module that reads it: add it to its settings")
        }
        guard let entry = entry(name) else {
            throw SettingsError(key: name, "is not given; accepted: \(key.type.accepted)")
        }
        guard let value = convert(entry.value) else {
            throw SettingsError(
                key: name, at: entry.origin, "is read with the wrong type; it is declared as \(key.type.accepted)")
        }
        return value
    }
}
