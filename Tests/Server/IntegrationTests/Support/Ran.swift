import Foundation
import RaftProcesses
import TestHelpers

/// Returns the path of a program of this package. `RAFT_BINARIES` is their directory if it is not that of the tests.
func programPath(_ name: String) throws -> String {
    try ChildProcess.path(of: name, in: ProcessInfo.processInfo.environment["RAFT_BINARIES"])
}

/// Returns the text of a file; empty if there is none.
func contents(of path: String) -> String {
    String(decoding: FileManager.default.contents(atPath: path) ?? Data(), as: UTF8.self)
}

/// The exit code and output of a program that has ended.
struct Ran {
    var code: Int32
    var output: String
    var error: String

    /// Runs a program of this package and collects its output.
    static func program(
        _ name: String, _ arguments: [String], input: String = "", environment: [String: String] = [:],
        through wrapper: [String] = []
    ) async throws -> Ran {
        let directory = try TemporaryDirectory()
        try input.write(toFile: directory.path + "/input", atomically: false, encoding: .utf8)
        let process = try ChildProcess(
            wrapper + [programPath(name)] + arguments, environment: environment, input: directory.path + "/input",
            output: directory.path + "/output", errors: directory.path + "/errors")
        defer { withExtendedLifetime(directory) { process.kill() } }
        return Ran(
            code: try await process.waitForExit(), output: contents(of: directory.path + "/output"),
            error: contents(of: directory.path + "/errors"))
    }

    /// Returns whether the error message is one line that contains all these words.
    func complains(of words: String...) -> Bool {
        let lines = error.split(separator: "\n")
        return lines.count == 1 && words.allSatisfy { error.contains($0) }
    }
}
