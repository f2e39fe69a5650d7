import Foundation
import RaftClient
import RaftCore
import RaftProcesses
import TestHelpers
import Testing

private enum PlainUser {
    /// Returns arguments that run a program as an unprivileged user, in a mount namespace with a volume at `/mnt`.
    static func arguments(volume: String, _ program: [String]) -> [String] {
        let script = """
            mount --bind "$0" /mnt && exec setpriv --reuid 65534 --regid 65534 --clear-groups "$@"
            """
        return ["unshare", "--mount", "sh", "-c", script, volume] + program
    }

    /// Whether this host can run the tests. Only root may mount, and an unprivileged user must be able to run the
    /// programs.
    static func canMount() async throws -> Bool {
        guard geteuid() == 0 else { return false }
        return try await (try? ChildProcess(arguments(volume: "/tmp", [programPath("raftd"), "--help"])))?.waitForExit()
            == 0
    }
}

extension RealProcesses {
    /// Runs nodes as in a container, where only the volume is writable and permanent.
    @Suite("Real processes in a container", .enabled { try await PlainUser.canMount() })
    struct ContainerTests {
        @Test("The data needs a subdirectory of the volume, beside which the mark is found again (M10)", .slow)
        func volume() async throws {
            let name = "raft-" + String(UInt32.random(in: 0...UInt32.max), radix: 36)
            let directory = FileManager.default.temporaryDirectory.appendingPathComponent(name)
            let volume = directory.appendingPathComponent("volume")
            try FileManager.default.createDirectory(at: volume, withIntermediateDirectories: true)
            defer { try? FileManager.default.removeItem(at: directory) }
            #expect(chown(volume.path, 65534, 65534) == 0)
            let configuration = directory.appendingPathComponent("node.yaml")
            try """
            cluster: test
            node: { id: 1, data: /mnt/raft }
            clients: { listen: ["unix:@\(name).client"] }
            members: ["1=unix:@\(name)"]
            bootstrap: true
            tracing: { sink: json }
            """.write(to: configuration, atomically: true, encoding: .utf8)
            let log = directory.appendingPathComponent("log").path
            var options = RaftClientOptions()
            options.timeout = .seconds(1)
            options.connection.allowedUserIDs = [65534]
            let command = [try programPath("raftd"), "run", "--config", configuration.path]
            for round in 1...2 {
                let node = try ChildProcess(PlainUser.arguments(volume: volume.path, command), errors: log)
                defer { node.kill() }
                let client = RaftClient(endpoints: [try RaftAddress("unix:@\(name).client")], options: options)
                let before = try await poll("the node serves in round \(round)") { () -> Int? in
                    guard node.isRunning else { throw ProcessError(contents(of: log)) }
                    return try? await client.list("").count
                }
                #expect(before == round - 1)
                _ = try await client.put("\(round)", "1")
                node.signal(SIGTERM)
                #expect(try await node.waitForExit() == 0)
            }
            #expect(FileManager.default.fileExists(atPath: volume.appendingPathComponent("raft.mark").path))
            #expect(!contents(of: log).contains("raft.mark.missing"))

            // With the whole volume as data directory, there is no place for the mark.
            try FileManager.default.removeItem(at: volume.appendingPathComponent("raft"))
            try FileManager.default.removeItem(at: volume.appendingPathComponent("raft.mark"))
            let arguments = PlainUser.arguments(volume: volume.path, command + ["--set", "node.data=/mnt"])
            let node = try ChildProcess(arguments, errors: log)
            defer { node.kill() }
            #expect(try await node.waitForExit() == 1)
            #expect(contents(of: log).contains("set node.mark"))
        }
    }
}
