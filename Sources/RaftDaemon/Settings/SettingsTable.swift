import RaftPlatform

/// All keys that a configuration file may contain: those of the node and those of its modules. Validation, `raftd
/// check` and the documentation use this table.
package struct SettingsTable: Sendable {
    /// The name of the program.
    package let daemon: String
    /// The beginning of the names of environment variables. By default `RAFTD_` for `raftd`, and `COUNTER_DAEMON_` for
    /// `counter-daemon`.
    var variablePrefix: String
    /// The words before a command such as `plugins`. By default the name of the program.
    var commandPrefix: String
    /// The keys, in the order in which they are printed.
    package private(set) var keys: [SettingKey]
    /// The modules of swift-raft that the program lacks.
    var missingModules: [KnownModule] = []
    private var positions: [String: Int] = [:]
    /// The names of sections, such as `raft`.
    private var sections: Set<String> = []

    /// - Parameters:
    ///   - keys: The keys. Their names are unique, which the registry ensures.
    ///   - allowed: The sections that may be empty.
    init(daemon: String, _ keys: [SettingKey], sections allowed: [String]) {
        self.daemon = daemon
        variablePrefix = Self.capitals(daemon) + "_"
        commandPrefix = daemon
        // Keys without a section come first. The settings of a module follow those of the section that chooses it.
        func group(_ key: SettingKey) -> Substring { key.section.prefix { $0 != "." } }
        var groups: [Substring] = [""]
        for key in keys where !groups.contains(group(key)) { groups.append(group(key)) }
        self.keys = groups.flatMap { name in keys.filter { group($0) == name } }
        for (position, key) in self.keys.enumerated() { positions[key.name] = position }
        for section in self.keys.map(\.section) + allowed {
            var prefix = section
            while !prefix.isEmpty {
                self.sections.insert(prefix)
                prefix = prefix.lastIndex(of: ".").map { String(prefix[..<$0]) } ?? ""
            }
        }
    }

    package subscript(name: String) -> SettingKey? { positions[name].map { keys[$0] } }

    func isSection(_ name: String) -> Bool { sections.contains(name) }

    /// Returns the environment variable of a key: `RAFTD_RAFT_SNAPSHOT_ENTRIES` for `raft.snapshotEntries`.
    package func environmentVariable(of key: SettingKey) -> String { variablePrefix + Self.capitals(key.name) }

    /// Returns a name as a part of an environment variable.
    static func capitals(_ name: String) -> String {
        var result = ""
        var previous: Character = "."
        for character in name {
            if character.isUppercase, previous.isLowercase { result += "_" }
            result += character.isLetter || character.isNumber ? character.uppercased() : "_"
            previous = character
        }
        return result
    }

    func key(forEnvironmentVariable variable: String) -> SettingKey? {
        keys.first { environmentVariable(of: $0) == variable }
    }

    /// Returns an error such as `unknown key raft.heartbeet; did you mean raft.heartbeat?`.
    func problem(aboutUnknown name: String) -> String {
        if let advice = advice(onAdding: { $0.overlaps(name) }) { return "unknown key \(name); \(advice)" }
        // Do not suggest the section in which the key is already.
        let candidates = keys.map(\.name) + sections.sorted().filter { !name.hasPrefix($0 + ".") }
        if let near = Suggestion.nearest(to: name, among: candidates) {
            return "unknown key \(name); did you mean \(near)?"
        }
        return "unknown key \(name); accepted here: \(siblings(of: name).joined(separator: ", "))"
    }

    /// Returns an error such as `is not a setting; did you mean RAFTD_RAFT_HEARTBEAT?`.
    func problem(aboutUnknownVariable variable: String) -> String {
        if let advice = advice(onAdding: { variable.hasPrefix(variablePrefix + Self.capitals($0.section) + "_") }) {
            return "is not a setting; \(advice)"
        }
        let candidates = keys.map { environmentVariable(of: $0) }
        if let near = Suggestion.nearest(to: variable, among: candidates) {
            return "is not a setting; did you mean \(near)?"
        }
        return "is not a setting; `\(commandPrefix) plugins --keys` lists the keys, and "
            + "\(variablePrefix)RAFT_HEARTBEAT sets raft.heartbeat"
    }

    /// Returns how to add the missing modules that a setting is meant for; nil if there is none.
    private func advice(onAdding isMeant: (KnownModule) -> Bool) -> String? {
        let lines = missingModules.filter(isMeant).map { "for the \($0.kind) \($0.name), \($0.advice)" }
        return lines.isEmpty ? nil : lines.joined(separator: "; ")
    }

    /// Returns the names in the section of `name`.
    func siblings(of name: String) -> [String] {
        var section = name.lastIndex(of: ".").map { String(name[..<$0]) } ?? ""
        if !section.isEmpty, !isSection(section) { section = "" }
        return contents(ofSection: section)
    }

    /// Returns the names in a section, or the names without a section if it is empty.
    func contents(ofSection section: String) -> [String] {
        let prefix = section.isEmpty ? "" : section + "."
        var names: [String] = []
        for key in keys where key.name.hasPrefix(prefix) {
            let rest = key.name.dropFirst(prefix.count)
            let name = String(rest.prefix { $0 != "." })
            if !names.contains(name) { names.append(name) }
        }
        return names
    }

    /// The table in Markdown, for the page Settings.
    package var markdown: String {
        var lines = ["| key | accepted | default | meaning |", "|---|---|---|---|"]
        for key in keys {
            let defaultValue = key.defaultValue.map { "`\($0)`" } ?? ""
            lines.append("| `\(key.name)` | \(key.type.accepted) | \(defaultValue) | \(key.summary). |")
        }
        return lines.joined(separator: "\n") + "\n"
    }
}
