import RaftFiles
import RaftPlatform

/// Reads a value from the command line: the text itself, or standard input if the text is `-`.
enum ValueArgument {
    static func bytes(_ text: String, atMost limit: Int) throws(Failure) -> [UInt8] {
        guard text == "-" else { return Array(text.utf8) }
        let bytes: [UInt8]?
        do {
            bytes = try Descriptor<SystemError>(duplicating: STDIN_FILENO, name: "-").readToEnd(atMost: limit)
        } catch {
            throw Failure(.failed, "standard input cannot be read: \(error)")
        }
        guard let bytes else { throw Failure(.refused, "the value from standard input is larger than \(limit) bytes") }
        return bytes
    }

    /// Like `bytes`, for a value that is text and not data, such as JSON.
    static func text(_ text: String, atMost limit: Int) throws(Failure) -> String {
        text == "-" ? try standardInputText(atMost: limit) : text
    }

    /// Reads standard input to its end, as text.
    static func standardInputText(atMost limit: Int) throws(Failure) -> String {
        do {
            return try TextFile.standardInput(maximumBytes: limit).text
        } catch {
            throw Failure(error)
        }
    }

    /// Returns the text of one line of standard input.
    static func decode(line: [UInt8], number: Int) throws(Failure) -> String {
        do {
            return try TextFile(bytes: line, name: "standard input", firstLine: number).text
        } catch {
            throw Failure(error)
        }
    }

    /// Reads the next line of standard input, without its newline; nil at the end of the input.
    static func nextLine(_ subject: String, atMost limit: Int) throws(Failure) -> [UInt8]? {
        var bytes: [UInt8] = []
        while bytes.count <= limit {
            var byte: UInt8 = 0
            let count = read(STDIN_FILENO, &byte, 1)
            if count == 0 { return bytes.isEmpty ? nil : bytes }
            if count < 0 {
                if errno == EINTR { continue }
                throw Failure(.failed, "standard input cannot be read: \(SystemError.last())")
            }
            if byte == UInt8(ascii: "\n") { return bytes }
            bytes.append(byte)
        }
        throw Failure(.refused, "\(subject) from standard input is larger than \(limit) bytes")
    }
}
