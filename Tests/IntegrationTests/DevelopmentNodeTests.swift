import Foundation
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("A node for development")
    struct DevelopmentNodeTests {
        @Test("The three commands of the README lead to a watched key, and each start is empty", .slow)
        func watchedKey() async throws {
            let directory = try TemporaryDirectory()
            let environment = ["TMPDIR": directory.path]
            let readme = contents(of: packageDirectory + "/README.md")
            var started: [ChildProcess] = []
            defer { withExtendedLifetime(directory) { for process in started { process.kill() } } }
            @discardableResult
            func start(_ line: String, adding options: [String] = [], until text: String) async throws -> ChildProcess {
                #expect(readme.contains("swift run \(line) "))
                let words = line.split(separator: " ").map(String.init)
                let output = "\(directory.path)/\(started.count)"
                let process = try ChildProcess(
                    [programPath(words[0])] + words.dropFirst() + options, environment: environment, output: output,
                    errors: output + ".errors")
                started.append(process)
                try await waitUntil("\(line) to print \(text)") { contents(of: output).contains(text) }
                return process
            }
            // The second put has the first revision again, although a killed node leaves its files.
            for signal in [SIGKILL, SIGINT] {
                let node = try await start("raftd run --dev", until: "raftctl watch colour")
                let second = try await Ran.program("raftd", ["run", "--dev"], environment: environment)
                #expect(second.code == 1 && second.complains(of: "already runs"), "\(second)")
                try await start("raftctl put colour red", adding: ["--timeout", "30s"], until: "2\n")
                try await start("raftctl watch colour", adding: ["--timeout", "30s"], until: "colour\tred\n").kill()
                node.signal(signal)
                let code = try await node.waitForExit()
                #expect(code == 0 || signal == SIGKILL)
            }
            let late = try await Ran.program("raftctl", ["status"], environment: environment)
            #expect(late.code == 64 && late.complains(of: "no endpoint", "raftd run --dev"), "\(late)")
        }

        @Test(
            "A usage error of raftd is one line with the correction",
            arguments: [(["rnu"], "'raftd run'?"), (["run"], "--dev"), (["run", "--dev", "--config", "a"], "either")])
        func usage(arguments: [String], correction: String) async throws {
            let ran = try await Ran.program("raftd", arguments)
            #expect(ran.code == 64 && ran.complains(of: correction), "\(ran)")
        }
    }
}
