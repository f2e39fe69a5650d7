import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

/// Each mistake causes an error of one line that says what is wrong, where, and what to do.
extension RealProcesses {
    @Suite("Bad input")
    struct BadInputTests {
        @Test("A mistake in the configuration is a one-line error with key and file, and exit code 64")
        func configuration() async throws {
            let file = try ProcessCluster.make(size: 1).path("1.yaml")
            try (contents(of: file) + "\nclutser: test").write(toFile: file, atomically: true, encoding: .utf8)
            for command in ["check", "run"] {
                let ran = try await Ran.program("raftd", [command, "--config", file])
                #expect(ran.code == 64 && ran.complains(of: "1.yaml", "clutser", "cluster"), "\(ran)")
            }
        }

        @Test("A node that reads a configuration without an end can be stopped")
        func endlessConfiguration() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            let node = try cluster.process(1)
            let file = cluster.path("1.yaml")
            try #require(unlink(file) == 0 && mkfifo(file, 0o600) == 0)
            // Opening a pipe for writing fails until another process reads from it.
            let pipe = try await poll("the node reads the pipe") { () -> Int32? in
                node.signal(SIGHUP)
                let pipe = open(file, O_WRONLY | O_NONBLOCK)
                return pipe < 0 ? nil : pipe
            }
            defer { close(pipe) }
            try await cluster.stop(1)
        }

        @Test("A corrupt LMDB file is refused with a one-line error and causes no crash (D3)", .slow)
        func corruptFile() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            try await cluster.stop(1)
            let file = URL(filePath: cluster.path("1/raft.mdb"))
            try Data(repeating: 0x5A, count: Data(contentsOf: file).count).write(to: file)
            let ran = try await Ran.program(
                "raftd", ["run", "--config", cluster.path("1.yaml"), "--set", "tracing.level=critical"])
            #expect(ran.code == 1 && ran.complains(of: cluster.path("1")), "\(ran)")
            let inspected = try await Ran.program("raftd", ["inspect", cluster.path("1")])
            #expect(inspected.code == 1, "\(inspected)")
        }

        @Test("Each error has its exit code: value too large, wrong usage, missing key, unreachable node", .slow)
        func exitCodes() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            #expect(try await cluster.raftctl(["put", "a", "1"]).code == 0)
            #expect(try await cluster.raftctl(["get", "a"]).output == "1")
            let binary = "line\nend"
            #expect(try await cluster.raftctl(["put", "b", "-"], input: binary).code == 0)
            #expect(try await cluster.raftctl(["get", "b"]).output == binary)
            #expect(try await cluster.raftctl(["cas", "a", "1", "2"]).code == 0)
            #expect(try await cluster.raftctl(["cas", "a", "1", "3"]).code == 4)
            #expect(try await cluster.raftctl(["get", "missing"]).code == 2)
            #expect(try await cluster.raftctl(["delete", "a"]).code == 0)
            #expect(try await cluster.raftctl(["delete", "a"]).code == 2)
            let large = try await cluster.raftctl(["put", "big", "-"], input: String(repeating: "x", count: 2 << 20))
            #expect(large.code != 0 && large.complains(of: "1572864"), "\(large)")
            #expect(try await cluster.raftctl(["frobnicate"]).code == 64)
            #expect(try await cluster.raftctl(["put", "only-a-key"]).code == 64)
            // `-5h` must not be read as the option `-h`.
            #expect(try await cluster.raftctl(["put", "t", "-5h"]).code == 64)
            #expect(try await cluster.raftctl(["put", "--", "t", "-5h"]).code == 0)
            cluster.kill(1)
            let absent = try await cluster.raftctl(["--timeout", "500ms", "get", "b"])
            #expect(absent.code == 3 && absent.error.split(separator: "\n").count == 1, "\(absent)")
        }
    }
}
