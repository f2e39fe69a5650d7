import Glibc
import Testing

/// The release build of `raft-check` in the variable `RAFT_CHECK`.
enum ReleaseProgram {
    static let path = getenv("RAFT_CHECK").map { String(cString: $0) }

    /// Runs the program. Returns its exit code and the text of both output streams.
    static func run(_ arguments: String, input: String = "") throws -> (status: Int32, output: String) {
        let program = try #require(path)
        let command = "printf %s '\(input)' | '\(program)' \(arguments) 2>&1"
        guard let pipe = popen(command, "r") else { return (-1, "cannot run \(program)") }
        var output: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 4096)
        while case let count = fread(&buffer, 1, buffer.count, pipe), count > 0 { output += buffer[..<count] }
        let status = pclose(pipe)
        return ((status >> 8) & 0xFF, String(decoding: output, as: UTF8.self))
    }
}
