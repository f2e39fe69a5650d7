import FoundationEssentials
import NIOCore
import RaftClient
import Synchronization
import TestHelpers
import Testing

@testable import RaftDaemon

@Suite("The node that a gateway gets", .slow, .timeLimit(.minutes(1)))
struct GatewayNodeTests {
    /// Collects texts. It can be larger than a piece of a backup.
    private struct Notes: StateMachine, Codable {
        private(set) var texts: [String] = []

        mutating func apply(_ text: String, at entry: EntryPosition) -> Int {
            texts.append(text)
            return texts.count
        }
    }

    private struct Idle: Gateway {
        func configure(_ channel: any Channel, for client: GatewayClient) {}
    }

    private final class Handed: Sendable {
        let node = Mutex<(any RaftNode<Notes>)?>(nil)
    }

    private let directory: TemporaryDirectory
    private let handed = Handed()
    private let registry: ModuleRegistry

    init() throws {
        directory = try TemporaryDirectory()
        registry = try ModuleRegistry(modules: [
            .machine("notes") { _ in Notes() },
            .gateway("idle", machine: Notes.self) { [handed] _, node in
                handed.node.withLock { $0 = node }
                return Idle()
            },
        ])
    }

    private func address(_ id: Int) -> String { "unix:\(directory.path)/\(id).sock" }

    private func configuration(_ id: Int) throws -> NodeSettings {
        try load(
            """
            node: { id: \(id), data: \(directory.path)/\(id) }
            transport: { listen: ["\(address(id))"] }
            gateways: { idle: { listen: ["unix:\(directory.path)/idle-\(id).sock"] } }
            """, registry: registry)
    }

    /// Starts a daemon's node, and returns it with the view that its gateway got.
    private func start(_ id: Int) async throws -> (DaemonNode, any RaftNode<Notes>) {
        let daemon = try await DaemonNode.start(configuration: configuration(id), registry: registry, tracer: .silent)
        return (daemon, try #require(handed.node.withLock { $0 }))
    }

    private func startAlone() async throws -> (DaemonNode, any RaftNode<Notes>) {
        let (daemon, node) = try await start(1)
        try await daemon.raft.bootstrap([1: address(1)])
        try await daemon.raft.wait(for: .role(.leader))
        return (daemon, node)
    }

    @Test("On a follower it proposes, reads, follows outputs and takes backups; the leader transfers leadership to it")
    func follower() async throws {
        let (one, leader) = try await startAlone()
        let (two, follower) = try await start(2)
        try await one.raft.change([.add(2, addresses: [address(2)], as: .voter)])
        try await two.raft.wait(for: RaftCondition("a vote") { $0.membership.isVoter(2) })
        var outputs = follower.outputs.makeAsyncIterator()
        #expect(try await follower.propose("a") == 1)
        #expect(try await leader.propose("b") == 2)
        let applied = await leader.status().appliedIndex
        #expect(try await follower.backup().index >= applied)
        #expect(try await follower.read { $0.texts } == ["a", "b"])
        for expected in 1...2 {
            guard case .output(let count, _)? = await outputs.next() else { throw CancellationError() }
            #expect(count == expected)
        }
        #expect(await follower.status().membership.voters == [1, 2])
        #expect(try await leader.transferLeadership(to: 2) == 2)
        #expect(await follower.leadership.contains { $0.role == .leader })
        for daemon in [one, two] { await daemon.shutdown() }
    }

    @Test("A command that names a term is applied only in that term")
    func fenced() async throws {
        let (daemon, node) = try await startAlone()
        let term = await node.status().term
        #expect(try await node.propose("a", ifTermIs: term) == 1)
        let error = await #expect(throws: RaftError.self) { try await node.propose("b", ifTermIs: term.next) }
        #expect(error?.code == .termChanged)
        #expect(try await node.read { $0.texts } == ["a"])
        await daemon.shutdown()
    }

    @Test("The command restore accepts its backup, also after newer snapshots (Q1)")
    func backup() async throws {
        let (one, node) = try await startAlone()
        let long = String(repeating: "x", count: 600_000)
        _ = try await node.propose(long)
        let backup = try await node.backup()
        for text in ["later", "much later"] {
            _ = try await node.propose(text)
            try await one.raft.compact()
        }
        var pieces: [[UInt8]] = []
        try await backup.write { pieces.append($0) }
        await one.shutdown()
        let file = Array(pieces.joined())
        #expect(pieces.count == 3 && file.count == backup.fileSize)
        let path = directory.path + "/backup"
        try Data(file).write(to: URL(filePath: path))
        #expect(try BackupFileReader(path).header.machine == Notes.name)

        _ = try BackupRestoration.carryOut(on: StoppedNode(configuration(2), registry), backup: path)
        let (two, restored) = try await start(2)
        try await two.raft.bootstrap([:])
        try await two.raft.wait(for: .role(.leader))
        #expect(try await restored.read { $0.texts == [long] })
        await two.shutdown()
    }

    @Test("At most four backups are open, and one that is released frees its place")
    func backupLimit() async throws {
        let (one, node) = try await startAlone()
        var backups: [RaftBackup] = []
        for _ in 1...4 { backups.append(try await node.backup()) }
        let error = await #expect(throws: RaftError.self) { try await node.backup() }
        #expect(error?.code == .overloaded)
        backups.removeLast()
        backups.append(try await node.backup(.stale))
        await one.shutdown()
    }
}
