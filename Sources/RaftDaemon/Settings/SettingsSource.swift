import RaftPlatform

/// The settings from one source, such as a file or the environment, checked against the table.
struct SettingsSource: Sendable {
    /// A value and its place.
    struct Entry: Sendable {
        var value: SettingValue
        var origin: SettingOrigin
        /// The place of each element of a list.
        var elements: [SettingOrigin] = []
        /// Whether the value had whitespace around it.
        var wasTrimmed = false
        /// The value with its relative paths, if it would be rejected with absolute ones. The name of their folder may
        /// have a comma, or look like a comment.
        var relative: SettingValue?
    }

    private(set) var entries: [String: Entry] = [:]
    /// The sections that the source contains, also those without keys. A gateway runs if it has a section.
    private(set) var sections: Set<String> = []
    /// The environment variables that look like settings, but are not: see `ServiceVariable`.
    private(set) var ignoredVariables: [String] = []

    /// Adds a value, or replaces an earlier one of the same key.
    mutating func set(_ key: SettingKey, _ entry: Entry) {
        entries[key.name] = entry
        sections.insert(key.section)
    }

    mutating func add(section: String) { sections.insert(section) }

    /// Creates the source of the defaults.
    init(defaultsOf table: SettingsTable) {
        for key in table.keys {
            guard let defaultValue = key.defaultValue else { continue }
            set(
                key, Entry(value: defaultValue, origin: .default, elements: defaultValue.elements.map { _ in .default })
            )
        }
    }

    /// Reads the options `--set KEY=VALUE`. If a key occurs more than once, the last value applies.
    /// - Parameter origin: The origin of all values, if it is not `--set`.
    init(
        settings: [String], _ table: SettingsTable, origin: SettingOrigin? = nil
    ) throws(SettingsError) {
        for setting in settings {
            let origin = origin ?? .commandLine(setting)
            guard let equals = setting.firstIndex(of: "="), equals != setting.startIndex else {
                throw SettingsError(
                    at: origin, "does not have the form KEY=VALUE, as in --set raft.heartbeat=50ms")
            }
            let name = ValueText.trimmed(setting[..<equals])
            guard let key = table[name] else {
                guard table.isSection(name) else {
                    throw SettingsError(at: origin, table.problem(aboutUnknown: name))
                }
                let contents = table.contents(ofSection: name).joined(separator: ", ")
                throw SettingsError(at: origin, "\(name) is a section: set one of its keys: \(contents)")
            }
            try set(key, text: String(setting[setting.index(after: equals)...]), origin)
        }
    }

    /// Reads the environment variables whose names begin with the name of the daemon.
    init(environment: [String: String], _ table: SettingsTable) throws(SettingsError) {
        // If several variables are wrong, sorting makes every run report the same one.
        for (variable, text) in environment.sorted(by: { $0.key < $1.key })
        where ValueText.withoutStrayCharacters(variable).hasPrefix(table.variablePrefix) {
            let origin = SettingOrigin.environment(ValueText.withoutStrayCharacters(variable))
            // 0.1.0 ignored such a variable, so to obey it could move the data.
            guard variable.hasPrefix(table.variablePrefix) else {
                throw SettingsError(
                    at: origin, "its name has a byte order mark, a space or a quote before it: remove that character")
            }
            guard let key = table.key(forEnvironmentVariable: variable) else {
                if ServiceVariable.isOne(variable, value: text) {
                    ignoredVariables.append(variable)
                    continue
                }
                throw SettingsError(at: origin, table.problem(aboutUnknownVariable: variable))
            }
            try set(key, text: text, origin)
        }
    }

    /// Makes relative paths absolute.
    mutating func resolvePaths(
        from folder: SettingsFolder, _ table: SettingsTable
    ) throws(SettingsError) {
        for key in table.keys {
            guard let entry = entries[key.name] else { continue }
            func resolve(_ text: String, _ origin: SettingOrigin) throws(SettingsError) -> String {
                guard let path = key.type.path(text) else { return text }
                guard let whole = folder.resolve(String(path)) else {
                    // The module with this default may not be in use.
                    if origin == .default { return text }
                    throw SettingsError(
                        key: key.name, at: origin,
                        "“\(text)” is relative, but settings from a pipe have no base directory: write the "
                            + "absolute path"
                    )
                }
                guard !whole.unicodeScalars.contains("\u{FFFD}") else {
                    if origin == .default { return text }
                    // 0.1.0 created the directory with this character in its name, and kept the data there.
                    let stray = folder.resolve(".").flatMap { access($0, F_OK) == 0 ? $0 : nil }
                    let advice = stray.map { "; and move the data in \($0) there" } ?? ""
                    throw SettingsError(
                        key: key.name, at: origin,
                        "“\(text)” is relative to a directory whose name is not valid UTF-8: rename that directory, or "
                            + "write another, absolute path\(advice)")
                }
                let resolved = text[..<path.startIndex] + whole
                if (try? key.type.parse(String(resolved))) == nil { entries[key.name]?.relative = entry.value }
                return String(resolved)
            }
            switch entry.value.content {
            case .text(let text):
                let resolved = try resolve(text, entry.origin)
                entries[key.name]?.value = .text(resolved)
            case .list(let elements):
                var resolved: [String] = []
                for (element, origin) in zip(elements, entry.elements) { resolved.append(try resolve(element, origin)) }
                entries[key.name]?.value = .list(resolved)
            case .integer, .boolean: break
            }
        }
    }

    /// Adds the value in a text.
    mutating func set(
        _ key: SettingKey, text: String, _ origin: SettingOrigin
    ) throws(SettingsError) {
        do {
            let value = try key.value(of: text)
            let elements = value.elements.map { _ in origin }
            let wasTrimmed = ValueText.trimmed(text) != text
            set(key, Entry(value: value, origin: origin, elements: elements, wasTrimmed: wasTrimmed))
        } catch {
            throw SettingsError(key: key.name, at: origin, error.message(for: key))
        }
    }
}
