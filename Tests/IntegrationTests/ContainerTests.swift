import Foundation
import RaftClient
import RaftCore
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
    static let canMount: Bool = {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = arguments(volume: "/tmp", ["\(NodeProcess.binaries)/raftd", "--help"])
        process.standardOutput = FileHandle.nullDevice
        process.standardError = FileHandle.nullDevice
        guard geteuid() == 0, (try? process.run()) != nil else { return false }
        process.waitUntilExit()
        return process.terminationStatus == 0
    }()
}

extension RealProcesses {
    /// Runs nodes as in a container, where only the volume with the data directory is writable and permanent.
    @Suite("Real processes in a container", .serialized, .enabled(if: PlainUser.canMount))
    struct ContainerTests {
        @Test("Without root and with a volume as data directory, the mark is in the volume and found again (M10)")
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
            node: { id: 1, data: /mnt }
            clients: { listen: ["unix:@\(name).client"] }
            members: ["1=unix:@\(name)"]
            bootstrap: true
            tracing: { sink: json }
            """.write(to: configuration, atomically: true, encoding: .utf8)
            let log = directory.appendingPathComponent("log")
            var options = RaftClientOptions()
            options.timeout = .seconds(1)
            options.connection.allowedUserIDs = [65534]
            for round in 1...2 {
                let node = try NodeProcess(
                    "/usr/bin/env",
                    PlainUser.arguments(
                        volume: volume.path,
                        ["\(NodeProcess.binaries)/raftd", "run", "--config", configuration.path]), log: log)
                defer { node.signal(SIGKILL) }
                let client = RaftClient(endpoints: [try RaftAddress("unix:@\(name).client")], options: options)
                let before = try await poll("the node serves in round \(round)") { () -> Int? in
                    guard node.isRunning else { throw Overdue(what: try String(contentsOf: log, encoding: .utf8)) }
                    return try? await client.list("").count
                }
                #expect(before == round - 1)
                _ = try await client.put("\(round)", "1")
                await client.close()
                node.signal(SIGTERM)
                #expect(await node.waitForExit() == 0)
            }
            #expect(FileManager.default.fileExists(atPath: volume.appendingPathComponent("raft.mark").path))
            #expect(try !String(contentsOf: log, encoding: .utf8).contains("raft.mark.missing"))
        }
    }
}
