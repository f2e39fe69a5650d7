import Yams

extension SettingsSource {
    /// Reads the text of a YAML file, and checks all its keys and values.
    /// - Parameter path: The path of the file, for error messages.
    init(yaml text: String, path: String, _ table: SettingsTable) throws(SettingsError) {
        let root: Yams.Node?
        do {
            try Self.checkShape(of: text, path)
            root = try Self.document(in: text, path)
        } catch let error as SettingsError {
            throw error
        } catch let error as YamlError {
            throw Self.syntaxError(error, path).namingHiddenCharacter(in: text, isSyntax: true)
        } catch {
            throw SettingsError(at: .file(path, line: 1, column: 1), "is not valid YAML: \(error)")
        }
        // A file may be empty, because all settings can come from other sources.
        guard let root else { return }
        do {
            try visit(root, section: "", path: path, table: table)
        } catch {
            throw error.namingHiddenCharacter(in: text, isSyntax: false)
        }
    }

    /// Returns the only document that is not empty; nil if there is none. Templates leave a `---` at the end.
    private static func document(in text: String, _ path: String) throws -> Yams.Node? {
        let parser = try Parser(yaml: text, resolver: .basic)
        var document: Yams.Node?
        while let root = try parser.nextRoot() {
            if isNull(root) { continue }
            guard document == nil else {
                throw SettingsError(at: origin(root, path), "a second document begins here: remove the --- before it")
            }
            document = root
        }
        return document
    }

    /// The greatest depth of nested collections. Settings need half of it.
    private static let deepest = 8

    /// Rejects texts with which Yams would never finish. Yams compares keys with all their parts, so a few anchors in a
    /// key are enough, or a thousand nested collections.
    ///
    /// First reads a copy of the text in which no key can have several parts. In the copy, `@` replaces `&` and `?`. It
    /// is an error where an anchor or a key with several parts would begin, and a normal character everywhere else.
    /// `[ ]` replaces `{ }`, in which a collection without a value would be a key.
    private static func checkShape(of text: String, _ path: String) throws {
        let replaced: [UInt8: UInt8] = [
            UInt8(ascii: "&"): UInt8(ascii: "@"), UInt8(ascii: "?"): UInt8(ascii: "@"),
            UInt8(ascii: "{"): UInt8(ascii: "["), UInt8(ascii: "}"): UInt8(ascii: "]"),
        ]
        let other = String(decoding: text.utf8.map { replaced[$0] ?? $0 }, as: UTF8.self)
        do {
            if let root = try document(in: other, path) { try checkDepth(of: root, 1, path) }
        } catch let error as YamlError {
            guard case .scanner(_, _, let mark, _) = error, let sign = character(at: mark, in: text),
                let part = ["&": "an anchor", "?": "a key with several parts"][sign]
            else { throw error }
            throw SettingsError(
                at: .file(path, line: mark.line, column: mark.column),
                "\(sign) begins \(part), which is not supported: write the value itself, or put the text in quotes")
        }
    }

    private static func checkDepth(of node: Yams.Node, _ level: Int, _ path: String) throws(SettingsError) {
        let parts: [Yams.Node]
        switch node {
        case .mapping(let mapping): parts = mapping.flatMap { [$0.key, $0.value] }
        case .sequence(let sequence): parts = Array(sequence)
        case .scalar, .alias: return
        }
        guard level <= deepest else {
            throw SettingsError(at: origin(node, path), "collections are nested more than \(deepest) levels deep")
        }
        for part in parts { try checkDepth(of: part, level + 1, path) }
    }

    private static func character(at mark: Mark, in text: String) -> Unicode.Scalar? {
        text.unicodeScalars.split(separator: "\n", omittingEmptySubsequences: false).dropFirst(mark.line - 1).first?
            .dropFirst(mark.column - 1).first
    }

    private mutating func visit(
        _ node: Yams.Node, section: String, path: String, table: SettingsTable
    ) throws(SettingsError) {
        guard case .mapping(let mapping) = node else {
            let contents = table.contents(ofSection: section).joined(separator: ", ")
            throw SettingsError(
                key: section.isEmpty ? nil : section, at: Self.origin(node, path),
                "must have keys with values; accepted keys: \(contents)")
        }
        for (nameNode, valueNode) in mapping {
            let origin = Self.origin(nameNode, path)
            guard case .scalar(let scalar) = nameNode else {
                throw SettingsError(at: origin, "a key must be text")
            }
            // `raft.heartbeat: 50ms` means the same as `raft: { heartbeat: 50ms }`.
            let name = section.isEmpty ? scalar.string : section + "." + scalar.string
            if let key = table[name] {
                if let earlier = entries[name] {
                    throw SettingsError(key: name, at: origin, "is given twice, first at \(earlier.origin)")
                }
                if case .scalar(let value) = valueNode, !Self.isNull(valueNode) {
                    try set(key, text: value.string, Self.origin(valueNode, path))
                } else {
                    set(key, try Self.entry(valueNode, key: key, path: path))
                }
            } else if table.isSection(name) {
                add(section: name)
                if !Self.isNull(valueNode) { try visit(valueNode, section: name, path: path, table: table) }
            } else {
                throw SettingsError(at: origin, table.problem(aboutUnknown: name))
            }
        }
    }

    /// Returns the entry for a collection.
    private static func entry(
        _ node: Yams.Node, key: SettingKey, path: String
    ) throws(SettingsError) -> Entry {
        let origin = origin(node, path)
        func wrong(_ what: String, at place: SettingOrigin? = nil) -> SettingsError {
            SettingsError(key: key.name, at: place ?? origin, "\(what); accepted: \(key.type.accepted)")
        }
        switch (node, key.type.shape) {
        case (.scalar, _): throw wrong("has no value")
        case (.sequence(let sequence), .list):
            var texts: [String] = []
            var origins: [SettingOrigin] = []
            for element in sequence {
                let place = Self.origin(element, path)
                guard case .scalar(let scalar) = element, !isNull(element) else {
                    throw wrong("an element is not text", at: place)
                }
                do {
                    texts.append(try key.type.parse(scalar.string))
                } catch {
                    throw SettingsError(key: key.name, at: place, error.message(for: key))
                }
                origins.append(place)
            }
            return Entry(value: .list(texts), origin: origin, elements: origins)
        case (.mapping(let mapping), .list) where key.type.isMapping:
            var elements: [Yams.Node] = []
            for (nameNode, valueNode) in mapping {
                guard case .scalar(var element) = nameNode, case .scalar(let value) = valueNode else {
                    throw wrong("an element is not text", at: Self.origin(nameNode, path))
                }
                element.string += "=" + value.string
                elements.append(.scalar(element))
            }
            var list = try entry(.sequence(.init(elements)), key: key, path: path)
            list.origin = origin
            return list
        case (.sequence, _): throw wrong("is a list, but must be one value")
        default: throw wrong("is a mapping, but must be one value")
        }
    }

    private static func isNull(_ node: Yams.Node) -> Bool {
        guard case .scalar(let scalar) = node, scalar.style == .plain else { return false }
        return ["", "~", "null", "Null", "NULL"].contains(scalar.string)
    }

    private static func origin(_ node: Yams.Node, _ path: String) -> SettingOrigin {
        .file(path, line: node.mark?.line ?? 1, column: node.mark?.column ?? 1)
    }

    private static func syntaxError(_ error: YamlError, _ path: String) -> SettingsError {
        func at(_ mark: Mark) -> SettingOrigin { .file(path, line: mark.line, column: mark.column) }
        switch error {
        case .scanner(_, let problem, let mark, _), .parser(_, let problem, let mark, _),
            .composer(_, let problem, let mark, _):
            // The original text may have a brace there: see `checkShape`.
            let problem = problem.replacing("']'", with: "the closing bracket")
            return SettingsError(at: at(mark), "is not valid YAML: \(problem)")
        case .duplicatedKeysInMapping(let names, let context):
            return SettingsError(at: at(context.mark), "\(names.joined(separator: ", ")) is given twice")
        case .reader(_, let offset, let value, let text):
            // The text is valid UTF-8, so the reader can only have met a character that YAML forbids.
            let lines = text.prefix(offset ?? 0).split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
            return SettingsError(
                at: .file(path, line: lines.count, column: (lines.last?.count ?? 0) + 1),
                "has the control character 0x\(String(value, radix: 16, uppercase: true)): remove it")
        default:
            return SettingsError(at: .file(path, line: 1, column: 1), "is not valid YAML")
        }
    }
}
