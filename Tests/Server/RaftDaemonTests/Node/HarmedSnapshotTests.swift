import FoundationEssentials
import Glibc
import RaftClient
import RaftCore
import RaftDaemon
import RaftFiles
import RaftKeyValue
import RaftMembership
import RaftPlatform
import RaftTracing
import TestHelpers
import Testing

@Suite("A running node replaces a snapshot file that is gone or corrupt", .timeLimit(.minutes(1)))
struct HarmedSnapshotTests {
    private let temporary: TemporaryDirectory
    private let sink = MemorySink()

    init() throws { temporary = try TemporaryDirectory() }

    /// Runs `body` with the only member of a cluster, and the path and content of its snapshot file.
    private func withNode(_ body: (DaemonNode, URL, Data) async throws -> Void) async throws {
        let directory = temporary.path
        let configuration = try load(
            """
            cluster: test
            node: { id: 1, data: \(directory)/data }
            clients: { listen: ["unix:\(directory)/c"] }
            members: ["1=unix:\(directory)/s"]
            raft: { bootstrapDelay: 0s }
            """)
        let node = try await DaemonNode.start(
            configuration: configuration, registry: try builtins(), tracer: RaftTracer(sink: sink, level: .warning))
        try await node.raft.bootstrap([1: "unix:\(directory)/s"])
        try await node.raft.wait(for: .role(.leader))
        _ = try await node.raft.propose(try KeyValueCommand.put(key: [1], value: [2]).encoded())
        try await node.raft.compact()
        let file = URL(filePath: try #require(try DataDirectory(directory + "/data").newestSnapshotFile()))
        try await body(node, file, try Data(contentsOf: file))
        #expect(!sink.events(of: .snapshotFailed).isEmpty)
        await node.shutdown()
    }

    private func spoil(_ file: URL) throws {
        try [UInt8(0)].withUnsafeBytes { try StorageFile(opening: file.path(), O_WRONLY).write($0, at: 0) }
    }

    @Test("A file that was removed is written again, although nothing reads it (D3)")
    func removed() async throws {
        try await withNode { _, file, content in
            try FileManager.default.removeItem(at: file)
            let isBack = await eventually { (try? Data(contentsOf: file)) == content }
            #expect(isBack)
        }
    }

    @Test("A call for a snapshot succeeds only with an intact file (D3)")
    func called() async throws {
        try await withNode { node, file, content in
            try spoil(file)
            try await node.raft.snapshot()
            #expect(try Data(contentsOf: file) == content)
        }
    }

    @Test("A backup succeeds, although an earlier one still has the corrupt file open (D3, Q1)")
    func backup() async throws {
        try await withNode { _, file, _ in
            let client = RaftClient(endpoints: [try RaftAddress("unix:\(temporary.path)/c")], timeout: .seconds(20))
            _ = try await client.beginBackup()
            try spoil(file)
            let path = temporary.path + "/backup"
            _ = try await client.backup(to: try BackupFileWriter(to: path), taken: 1)
            try BackupFileReader(path).verify()
            await client.close()
        }
    }
}
