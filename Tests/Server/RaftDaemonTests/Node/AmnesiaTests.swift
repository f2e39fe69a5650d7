import FoundationEssentials
import RaftCore
import RaftMembership
import RaftDaemon
import RaftTracing
import Testing

/// Tests rule M10 with a node that is created from its settings.
@Suite("Marks of daemon nodes", .timeLimit(.minutes(1)))
struct AmnesiaTests {
    private func configuration(_ directory: String, _ settings: [String] = []) throws -> NodeSettings {
        try load(
            """
            cluster: test
            node: { id: 1, data: \(directory)/data }
            members: ["1=unix:\(directory)/1.sock"]
            raft: { bootstrapDelay: 0s }
            """, settings: settings)
    }

    /// Runs the node as the only member, from its start to its shutdown.
    private func live(_ configuration: NodeSettings, _ directory: String, tracer: RaftTracer = .silent)
        async throws
    {
        let node = try await DaemonNode.start(configuration: configuration, registry: try builtins(), tracer: tracer)
        try await node.raft.bootstrap([1: "unix:\(directory)/1.sock"])
        await node.shutdown()
    }

    private func startError(_ configuration: NodeSettings) async throws -> StorageError {
        try await #require(throws: StorageError.self) {
            try await DaemonNode.start(configuration: configuration, registry: try builtins(), tracer: .silent)
        }
    }

    @Test("The mark is beside the data directory, or where the configuration says (M10)")
    func places() async throws {
        try await withTemporaryDirectory { directory in
            try await live(try configuration(directory), directory)
            #expect(FileManager.default.fileExists(atPath: "\(directory)/data.mark"))
            try FileManager.default.createDirectory(atPath: "\(directory)/other", withIntermediateDirectories: false)
            try FileManager.default.moveItem(atPath: "\(directory)/data.mark", toPath: "\(directory)/other/mark")
            try await live(try configuration(directory, ["node.mark=\(directory)/other/mark"]), directory)
            #expect(!FileManager.default.fileExists(atPath: "\(directory)/data.mark"))
        }
    }

    @Test("The only voter does not start with an older copy of its data, and the start changes nothing (M10)")
    func amnesia() async throws {
        try await withTemporaryDirectory { directory in
            let files = FileManager.default
            let configuration = try configuration(directory)
            try await live(configuration, directory)
            try files.copyItem(atPath: "\(directory)/data", toPath: "\(directory)/copy")
            try await live(configuration, directory)
            try files.moveItem(atPath: "\(directory)/data", toPath: "\(directory)/latest")

            try files.moveItem(atPath: "\(directory)/copy", toPath: "\(directory)/data")
            let older = try await startError(configuration)
            #expect(older.code == .amnesiac && ExitStatus.isAmnesia(older) && !older.message.contains("\n"))
            // The failed start did not make the directory valid.
            #expect(try await startError(configuration).code == .amnesiac)
            #expect(
                older.message.contains("it counts 1 starts, this node had 2")
                    && older.message.contains("\(directory)/data.mark"))
            #expect(older.message.contains("run the command recover --survivor 1 --confirm "), "\(older)")
            #expect(older.message.contains("--accept amnesia"))
            #expect(older.message.contains("if the cluster has a leader without it, move the data away"))

            try files.removeItem(atPath: "\(directory)/data")
            try files.moveItem(atPath: "\(directory)/latest", toPath: "\(directory)/data")
            try await live(configuration, directory)
            #expect(!ExitStatus.isAmnesia(RaftError(.failed, "")) && !ExitStatus.isAmnesia(StorageError(.io, "")))
            #expect(ExitStatus.isAmnesia(RaftError(.amnesiac, "")))
        }
    }

    @Test("A node with an emptied directory reports it, and waits with a new incarnation to be accepted (M10)")
    func emptied() async throws {
        try await withTemporaryDirectory { directory in
            let configuration = try configuration(directory)
            try await live(configuration, directory)
            try FileManager.default.moveItem(atPath: "\(directory)/data", toPath: "\(directory)/latest")
            let sink = MemorySink()
            let node = try await DaemonNode.start(
                configuration: configuration, registry: try builtins(), tracer: RaftTracer(sink: sink, level: .warning))
            let metrics = await node.raft.status()
            #expect(metrics.cluster != nil && metrics.role == .follower && metrics.membership.isEmpty)
            await node.shutdown()
            let said = sink.events(of: .nodeAmnesiac)
            #expect(said.count == 1 && said.first?.message.contains("has run before as incarnation") == true)
            #expect(said.first?.message.contains("accepts it as a learner") == true)
            // The node accepts the right data again.
            try FileManager.default.removeItem(atPath: "\(directory)/data")
            try FileManager.default.moveItem(atPath: "\(directory)/latest", toPath: "\(directory)/data")
            try await live(configuration, directory)
        }
    }

    @Test("If only the data directory was removed, each error also names the mark that must be removed (M10)")
    func beginningAnew() async throws {
        try await withTemporaryDirectory { directory in
            let configuration = try configuration(directory)
            try await live(configuration, directory)
            try FileManager.default.removeItem(atPath: "\(directory)/data")
            let way = "move away both \(directory)/data and \(directory)/data.mark to start as a new node"
            for _ in 1...2 {
                let sink = MemorySink()
                let node = try await DaemonNode.start(
                    configuration: configuration, registry: try builtins(),
                    tracer: RaftTracer(sink: sink, level: .warning))
                #expect(sink.events(of: .nodeAmnesiac).first?.message.contains(way) == true)
                let error = await #expect(throws: RaftError.self) {
                    try await node.raft.bootstrap([1: "unix:\(directory)/1.sock"])
                }
                #expect(error?.message.contains(way) == true, "\(error?.message ?? "")")
                await node.shutdown()
            }
            try FileManager.default.removeItem(atPath: "\(directory)/data")
            try FileManager.default.removeItem(atPath: "\(directory)/data.mark")
            try await live(configuration, directory)
        }
    }

    @Test("A missing mark is written again with a warning (M10)")
    func lostMark() async throws {
        try await withTemporaryDirectory { directory in
            let configuration = try configuration(directory)
            try await live(configuration, directory)
            try FileManager.default.removeItem(atPath: "\(directory)/data.mark")
            let sink = MemorySink()
            try await live(configuration, directory, tracer: RaftTracer(sink: sink, level: .warning))
            #expect(sink.events(of: .markMissing).count == 1)
            try await live(configuration, directory, tracer: RaftTracer(sink: sink, level: .warning))
            #expect(sink.events(of: .markMissing).count == 1)
        }
    }

    @Test("A node does not start if its mark cannot be written or is in the data directory (M10)")
    func impossiblePlaces() async throws {
        try await withTemporaryDirectory { directory in
            let missing = try await startError(try configuration(directory, ["node.mark=\(directory)/gone/mark"]))
            #expect(missing.code == .io && missing.message.contains("\(directory)/gone/mark"))
            #expect(!ExitStatus.isAmnesia(missing))
            #expect(
                try problem("node: { id: 1, data: /d/1/, mark: /d/1/mark }\nmembers: ['1=unix:/a']")
                    .contains("the mark must be outside"))
            let memory = try load(
                "node: { id: 1, mark: /d/1.mark }\nstorage: { module: memory }\nmembers: ['1=unix:/a']")
            #expect(memory.hints.contains { $0.key == "node.mark" && $0.isIgnored })
        }
    }
}
