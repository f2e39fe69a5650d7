import RaftPlatform

/// Reads a value from the command line: the text itself, or standard input if the text is `-`.
enum ValueArgument {
    static func bytes(_ text: String, atMost limit: Int) throws(Failure) -> [UInt8] {
        guard text == "-" else { return Array(text.utf8) }
        return try standardInput("the value", atMost: limit)
    }

    /// Reads standard input to its end.
    /// - Parameter subject: The name of its content in an error.
    static func standardInput(_ subject: String, atMost limit: Int) throws(Failure) -> [UInt8] {
        try contents(of: STDIN_FILENO, named: "standard input", subject, atMost: limit)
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
                throw Failure(.failed, "\(name) cannot be read: \(String(cString: strerror(errno)))")
            }
            bytes += chunk[..<count]
            guard bytes.count <= limit else {
                throw Failure(.refused, "\(subject) from \(name) is larger than \(limit) bytes")
            }
        }
    }
}
