extension SettingsError {
    /// Returns this error with the character that has probably caused it, if a reader of the file cannot see one.
    ///
    /// Editors indent with tabs, and text from a web page has no-break spaces. YAML takes neither for a space.
    /// Such text may also have the fence of a code block, which YAML's error does not name.
    /// - Parameters:
    ///   - text: The text of the file.
    ///   - isSyntax: Whether the YAML parser has failed, which may notice a mistake only some lines later.
    func namingHiddenCharacter(in text: String, isSyntax: Bool) -> SettingsError {
        guard case .file(_, let last, _)? = origin else { return self }
        let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).prefix(last)
        for (position, line) in lines.enumerated().reversed() where isSyntax || position + 1 == last {
            guard let advice = Self.adviceOnHiddenCharacter(in: line.unicodeScalars) else { continue }
            var error = self
            error.message += "; line \(position + 1) \(advice)"
            return error
        }
        return self
    }

    private static func adviceOnHiddenCharacter(in line: Substring.UnicodeScalarView) -> String? {
        if line.prefix(while: { $0 == " " || $0 == "\t" }).contains("\t") {
            return "is indented with a tab: use spaces"
        }
        if ["```", "~~~"].contains(where: { line.drop { $0 == " " }.starts(with: $0.unicodeScalars) }) {
            return "is a fence of Markdown: keep only the text between the fences"
        }
        for (position, scalar) in line.prefix(while: { $0 != "#" }).enumerated() where !scalar.isASCII {
            let properties = scalar.properties
            guard properties.isWhitespace || properties.generalCategory == .format else { continue }
            let name = properties.name?.lowercased() ?? "character"
            return "has an invisible \(name) in column \(position + 1): "
                + (properties.isWhitespace ? "replace it with an ordinary space" : "remove it")
        }
        return nil
    }
}
