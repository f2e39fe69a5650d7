import RaftFiles
import RaftPlatform

/// A search for data under a path that differs from a setting only by stray characters, such as a CR or quotes.
///
/// Release 0.1.0 took such characters for a part of the path. Once they are trimmed, or the operator has removed them,
/// the node would start without its data.
enum StrayPath {
    /// Returns such a file, or such a directory that is not empty; nil if there is none.
    /// - Parameters:
    ///   - path: The absolute path in the setting.
    ///   - folder: The folder of the settings. A space, a quote or `file:` before an absolute path made it relative
    ///     to that.
    static func find(for path: String, from folder: SettingsFolder) -> String? {
        let components = path.split(separator: "/").map(String.init)[...]
        if let found = find(components, in: "", hasStrayed: false) { return found }
        guard let base = folder.resolve(".") else { return nil }
        return (names(in: base) ?? []).lazy.filter {
            ["", "file:"].contains(ValueText.withoutStrayCharacters($0).lowercased())
        }
        .compactMap { find(components, in: base + "/" + $0, hasStrayed: true) }.first
    }

    private static func find(_ components: ArraySlice<String>, in directory: String, hasStrayed: Bool) -> String? {
        let names = names(in: directory)
        let next = components.first
        if next == nil, hasStrayed, names?.isEmpty != true, access(directory, F_OK) == 0 { return directory }
        for name in names ?? [] where name != next {
            let clean = ValueText.withoutStrayCharacters(name)
            // Beside a slash or `./`, stray characters make a directory of their own.
            let isExtra = clean.isEmpty || clean == "."
            guard isExtra || clean == next else { continue }
            let rest = isExtra ? components : components.dropFirst()
            if let found = find(rest, in: directory + "/" + name, hasStrayed: true) { return found }
        }
        // A directory that cannot be listed may still be entered.
        return next.flatMap { find(components.dropFirst(), in: directory + "/" + $0, hasStrayed: hasStrayed) }
    }

    /// Returns the names in a directory; nil for a file, or if it cannot be listed.
    private static func names(in directory: String) -> [String]? {
        try? DataDirectory(directory + "/").names().filter { $0 != "." && $0 != ".." }.sorted()
    }
}
