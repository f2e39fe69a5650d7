import RaftFiles
import RaftPlatform

/// Reads a value from the command line: the text itself, or standard input if the text is `-`.
enum ValueArgument {
    static func bytes(_ text: String, atMost limit: Int) throws(Failure) -> [UInt8] {
        guard text == "-" else { return Array(text.utf8) }
        return try standardInput("the value", atMost: limit)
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

    /// Reads standard input to its end.
    /// - Parameter subject: The name of its content in an error.
    static func standardInput(_ subject: String, atMost limit: Int) throws(Failure) -> [UInt8] {
        try contents(of: STDIN_FILENO, named: "standard input", subject, atMost: limit)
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

    /// Reads an open file to its end.
    static func contents(
        of descriptor: CInt, named name: String, _ subject: String, atMost limit: Int
    ) throws(Failure) -> [UInt8] {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = chunk.withUnsafeMutableBytes { read(descriptor, $0.baseAddress, $0.count) }
            if count == 0 { return bytes }
            if count < 0 {
                if errno == EINTR { continue }
                throw Failure(.failed, "\(name) cannot be read: \(SystemError.last())")
            }
            bytes += chunk[..<count]
            guard bytes.count <= limit else {
                throw Failure(.refused, "\(subject) from \(name) is larger than \(limit) bytes")
            }
        }
    }
}
