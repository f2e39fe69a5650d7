import RaftFiles
import RaftPlatform

/// Reads a new password: from a prompt without echo on a terminal, and otherwise as the one line of standard input.
enum PasswordInput {
    private static let maximumBytes = 1024

    static func read(prompt: String) throws(Failure) -> String {
        guard isatty(STDIN_FILENO) == 1 else {
            return try password(in: ValueArgument.standardInputText(atMost: maximumBytes))
        }
        guard let typed = getpass(prompt) else {
            throw Failure(.failed, "the terminal cannot be read: \(SystemError.last())")
        }
        let bytes = Array(UnsafeRawBufferPointer(start: typed, count: strlen(typed)))
        return try password(in: ValueArgument.decode(line: bytes, number: 1))
    }

    /// Returns the only line of a text, without its line ending.
    ///
    /// A character that a person cannot see would lock them out, so it is rejected.
    static func password(in text: String) throws(Failure) -> String {
        let lines = text.split(whereSeparator: \.isNewline)
        guard lines.count == 1, let line = lines.first else {
            throw Failure(.refused, "standard input has \(lines.count) lines with text: give the password as one line")
        }
        guard line.first?.isWhitespace == false, line.last?.isWhitespace == false else {
            throw Failure(.refused, "the password begins or ends with white space: remove it")
        }
        guard !line.unicodeScalars.contains(where: { $0.properties.generalCategory == .control }) else {
            throw Failure(.refused, "the password has a control character: remove it")
        }
        return String(line)
    }
}
