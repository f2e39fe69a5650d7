/// Turns an error of the argument parser into one line with the mistake and its correction.
///
/// It works on text, because the parser's errors are not public. An unknown message is passed on.
package struct UsageAdvice {
    /// A program or one of its commands.
    package struct Command {
        let name: String
        let example: String?
        let subcommands: [Command]

        package init(name: String, example: String? = nil, subcommands: [Command] = []) {
            self.name = name
            self.example = example
            self.subcommands = subcommands
        }
    }

    /// The names that other programs have for our commands.
    private static let synonyms = [
        "set": ["put"], "ls": ["list"], "rm": ["delete", "remove"], "remove": ["delete"],
        "delete": ["remove", "revoke"], "health": ["status"], "start": ["run"], "serve": ["run"],
    ]

    private let program: Command
    private let help: String
    private let forms: [String: String]

    /// - Parameters:
    ///   - help: The help of the program. It shows which options before a command take a value.
    ///   - forms: How to write each kind of value, by the name that the help shows in angle brackets.
    package init(for program: Command, help: String, forms: [String: String]) {
        self.program = program
        self.help = help
        self.forms = forms
    }

    /// Returns the line for the parser's `message` about `arguments`, which do not include the program's name.
    package func line(for message: String, arguments: [String]) -> String {
        var command = program
        var path = program.name
        var rest = arguments[...]
        while !command.subcommands.isEmpty, let word = rest.popFirst() {
            if word.hasPrefix("-") {
                // After an unknown option, a word may be its value or a command.
                guard help.contains(" \(word.prefix { $0 != "=" }) ") else { break }
                if help.contains(" \(word) <") { rest = rest.dropFirst() }
            } else if let next = command.subcommands.first(where: { $0.name == word }) {
                command = next
                path += " " + word
            } else {
                let advice = Self.nearest(to: word, in: command).map { "did you mean '\(path) \($0)'?" }
                return "unknown command '\(word)'; " + (advice ?? "\(path) --help lists the commands")
            }
        }
        let text = corrected(message, example: command.example)
        return text.hasSuffix("?") ? text : "\(text); see \(path) --help"
    }

    private func corrected(_ message: String, example: String?) -> String {
        var text = (message.prefix(1).lowercased() + message.dropFirst())
            .replacing(" the following:\n  - ", with: " ").replacing("\n  - ", with: ", ")
            .replacing(". Please provide", with: ": write").replacing(". Did you", with: "; did you")
        if text.hasSuffix(".") { text.removeLast() }
        if let form = forms.first(where: { text.hasSuffix("<\($0.key)>'") }) { return "\(text): write \(form.value)" }
        guard let example, text.hasPrefix("missing expected") || text.contains("unexpected argument") else {
            return text
        }
        return "\(text); example: \(example)"
    }

    private static func nearest(to word: String, in command: Command) -> String? {
        let names = command.subcommands.map(\.name)
        if let name = synonyms[word]?.first(where: names.contains) { return name }
        if let group = command.subcommands.first(where: { $0.subcommands.contains { $0.name == word } }) {
            return "\(group.name) \(word)"
        }
        return names.first { word.count > 1 && $0.hasPrefix(word) } ?? Suggestion.nearest(to: word, among: names)
    }
}
