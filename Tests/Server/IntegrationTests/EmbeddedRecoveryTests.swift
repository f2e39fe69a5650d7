import Foundation
import NIOHTTP1
import RaftProcesses
import TestHelpers
import Testing

/// The processes of `HTTPService`, with their data in a temporary folder.
private final class CounterService {
    let directory: TemporaryDirectory
    private let ports: [Int]
    private var processes: [Int: ChildProcess] = [:]

    init() async throws {
        directory = try TemporaryDirectory()
        ports = try await [freePort(), freePort(), freePort()]
    }

    deinit { for process in processes.values { process.kill() } }

    func path(_ name: String) -> String { "\(directory.path)/\(name)" }

    func exists(_ name: String) -> Bool { FileManager.default.fileExists(atPath: path(name)) }

    func start(_ nodes: Int...) throws {
        for node in nodes {
            processes[node] = try ChildProcess(
                [programPath("HTTPService"), "\(node)", "--folder", directory.path, "--port", "\(ports[node - 1])"],
                errors: path("\(node).log"))
        }
    }

    /// Kills all processes, and deletes the data and the marks of some nodes.
    func crash(losing nodes: Int...) throws {
        for process in processes.values { process.kill() }
        for name in nodes.flatMap({ ["\($0)", "\($0).mark"] }) {
            try FileManager.default.removeItem(atPath: path(name))
        }
    }

    /// Waits until a node answers, and returns its total.
    @discardableResult
    func total(at node: Int) async throws -> String {
        try await poll("node \(node) answers") { () async throws -> String? in
            let response = try? await sendHTTPRequest(.GET, "/counter", to: ports[node - 1])
            return response?.status == .ok ? response?.text : nil
        }
    }

    /// Adds to the total, once all three nodes are members.
    func add(_ amount: Int) async throws {
        for node in 1...3 { try await total(at: node) }
        try #require(try await sendHTTPRequest(.POST, "/counter", body: "\(amount)", to: ports[0]).status == .ok)
    }

    /// Runs a recovery command.
    func run(_ node: Int, _ arguments: String...) async throws -> Ran {
        try await Ran.program("HTTPService", ["\(node)", "--folder", directory.path] + arguments)
    }

    var endpoint: [String] { ["--endpoint", "unix:" + path("1.admin.sock")] }
}

extension RealProcesses {
    @Suite("The recovery commands of an embedded service")
    struct EmbeddedRecoveryTests {
        @Test("A service that has lost all its data is restored from a backup (Q1, M12)", .slow)
        func backup() async throws {
            let service = try await CounterService()
            try service.start(1, 2, 3)
            try await service.add(7)
            let file = service.path("backup")
            try #require(try await Ran.program("raftctl", ["backup", file] + service.endpoint).code == 0)
            let inUse = try await service.run(1, "inspect")
            #expect(inUse.code == 1 && inUse.complains(of: "http-service: ", "in use"), "\(inUse)")
            try service.crash(losing: 1, 2)

            try FileManager.default.removeItem(atPath: service.path("3"))
            let marked = try await service.run(3, "restore", file)
            #expect(marked.code == 65 && marked.complains(of: "--accept amnesia"), "\(marked)")
            try FileManager.default.removeItem(atPath: service.path("3.mark"))

            let restored = try await service.run(1, "restore", file)
            #expect(restored.code == 0 && restored.output.contains("it waits for them"), "\(restored)")
            let inspected = try await service.run(1, "inspect")
            #expect(inspected.code == 0 && inspected.output.contains("every checksum matches"), "\(inspected)")
            try service.start(1, 2, 3)
            for node in 1...3 { #expect(try await service.total(at: node) == "7") }
        }

        @Test("One survivor continues with its data once its cluster is confirmed (Q1)", .slow)
        func lostMajority() async throws {
            let service = try await CounterService()
            try service.start(1, 2, 3)
            try await service.add(7)
            try service.crash(losing: 2, 3)

            let preview = try await service.run(1, "recover", "--survivor", "1")
            try #require(preview.code == 64 && preview.complains(of: "--confirm"), "\(preview)")
            #expect(preview.output.contains("data that only nodes 2, 3 had"))
            let identity = try #require(preview.error.split(whereSeparator: \.isWhitespace).last)
            let recovered = try await service.run(1, "recover", "--survivor", "1", "--confirm", String(identity))
            #expect(recovered.code == 0, "\(recovered)")
            try service.start(1)
            #expect(try await service.total(at: 1) == "7")
        }

        @Test("An archive is listed, replayed, and restored to just before a command (Q1, C16)", .slow)
        func archive() async throws {
            let service = try await CounterService()
            try service.start(1, 2, 3)
            try await service.add(7)
            let archive = service.path("archive")
            let archiver = try ChildProcess(
                [programPath("raftctl"), "archive", archive, "--full-every", "1s", "--keep", "1000"] + service.endpoint)
            defer { archiver.kill() }
            try await poll("the archive has a full backup") {
                FileManager.default.subpaths(atPath: archive)?.first { $0.hasSuffix(".backup") }
            }
            try await service.add(666)
            let index = try await poll("the archive has the command") {
                let lines = try await service.run(1, "log", archive).output.split(separator: "\n")
                return lines.first { $0.hasSuffix("  666") }.map { String($0.prefix { $0 != " " }) }
            }
            // Node 9 has no data, so its directory can hold the temporary files.
            let replayed = try await poll("the archive has a later full backup") { () async throws -> Ran? in
                let ran = try await service.run(9, "replay", archive)
                return ran.code == 0 ? ran : nil
            }
            #expect(replayed.output.contains("equal to the backup"))
            archiver.kill()
            try service.crash(losing: 1, 2, 3)

            let unreachable = try await service.run(1, "restore", archive, "--before", "1000000")
            #expect(unreachable.code == 1 && unreachable.complains(of: "use --before"), "\(unreachable)")
            #expect(!service.exists("1"))
            let restored = try await service.run(1, "restore", archive, "--before", index)
            try #require(restored.code == 0, "\(restored)")
            try service.start(1, 2, 3)
            #expect(try await service.total(at: 2) == "7")
        }

        @Test(
            "A wrong command line is rejected without advice about raftd, and creates no directory",
            arguments: [
                (["restore"], 64, "<backup>"),
                (["restore", "missing", "--before", "3"], 64, "is not a directory"),
                (["restore", "missing", "--address", "tcp:0.0.0.0:7000"], 64, "wildcard"),
                (["recover", "--survivor", "2"], 64, "including this one, node 1"),
                (["inspect", "--applied"], 64, "keeps no state on disk"),
                (["inspect", "--applied", "--state"], 64, "mutually exclusive"),
                (["inspect"], 1, "is not a data directory"),
            ] as [([String], Int32, String)])
        func mistakes(arguments: [String], code: Int32, message: String) async throws {
            let directory = try TemporaryDirectory()
            let ran = try await Ran.program("HTTPService", ["1", "--folder", directory.path] + arguments)
            #expect(ran.code == code && ran.error.contains(message), "\(ran)")
            #expect(!ran.error.contains("raftd") && !ran.error.contains("--config"))
            #expect(directory.contents.isEmpty)
        }
    }
}
