import Foundation
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("A node for development")
    struct DevelopmentNodeTests {
        @Test("The three commands of the guide lead to a watched key, and each start is empty", .slow)
        func watchedKey() async throws {
            let directory = try TemporaryDirectory()
            let environment = ["TMPDIR": directory.path]
            let guide = contents(of: packageDirectory + "/Documentation.docc/Commands.md")
            var started: [ChildProcess] = []
            defer { withExtendedLifetime(directory) { for process in started { process.kill() } } }
            @discardableResult
            func start(_ line: String, adding options: [String] = [], until text: String) async throws -> ChildProcess {
                #expect(guide.contains("\n\(line) "))
                let words = line.split(separator: " ").map(String.init)
                let output = "\(directory.path)/\(started.count)"
                let arguments = try [programPath(words[0])] + Array(words.dropFirst())
                let process = try ChildProcess(
                    arguments + options, environment: environment, output: output, errors: output + ".errors")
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

        @Test("A daemon needs no file if its variables suffice", .slow)
        func variables() async throws {
            let directory = try TemporaryDirectory()
            let client = "unix:\(directory.path)/client.sock"
            let environment = [
                "RAFTD_NODE_ID": "1", "RAFTD_NODE_DATA": "\(directory.path)/1", "RAFTD_CLIENTS_LISTEN": client,
                "RAFTD_MEMBERS": "1=unix:\(directory.path)/1.sock", "RAFTD_BOOTSTRAP": "true",
                "RAFTD_RAFT_BOOTSTRAP_DELAY": "0s",
            ]
            let checked = try await Ran.program("raftd", ["check"], environment: environment)
            #expect(checked.code == 0, "\(checked)")

            let node = try ChildProcess([programPath("raftd"), "run"], environment: environment)
            defer { withExtendedLifetime(directory) { node.kill() } }
            _ = try await poll("the node accepts a write") { () -> Bool? in
                try await Ran.program("raftctl", ["--endpoint", client, "put", "a", "1"]).code == 0 ? true : nil
            }
            node.signal(SIGTERM)
            #expect(try await node.waitForExit() == 0)

            let inspected = try await Ran.program("raftd", ["inspect"], environment: environment)
            #expect(inspected.code == 0, "\(inspected)")
        }

        @Test(
            "A usage error of raftd is one line with the correction",
            arguments: [
                (["rnu"], "'raftd run'?"), (["run"], "--dev"), (["run", "--dev", "--config", "a"], "either"),
                (["check"], "RAFTD_NODE_ID"), (["inspect"], "--config"), (["inspect", "a", "--state"], "--config"),
            ])
        func usage(arguments: [String], correction: String) async throws {
            let ran = try await Ran.program("raftd", arguments)
            #expect(ran.code == 64 && ran.complains(of: correction), "\(ran)")
        }
    }
}
