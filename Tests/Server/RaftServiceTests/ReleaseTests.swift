import FoundationEssentials
import RaftMemory
import RaftService
import TestHelpers
import Testing

@Suite("Clients and backups of another release", .timeLimit(.minutes(1)))
struct ReleaseTests {
    private struct Old: StateMachine, Codable {
        enum Request: Codable { case one }

        static let name = "Shop"

        func apply(_ command: Request, at entry: EntryPosition) -> Int { 1 }
        func answer(_ query: Request) -> Int { 1 }
    }

    private struct New: StateMachine, Codable {
        enum Request: Codable { case one, two }

        static let name = "Shop"
        static let version = 2

        static func traits(of command: Request) -> CommandTraits { CommandTraits(version: command == .two ? 2 : 1) }
        func apply(_ command: Request, at entry: EntryPosition) -> Int { 1 }
        func answer(_ query: Request) -> Int { 1 }
    }

    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    /// Runs the old release, with a client that expects the name of the new one.
    private func withOldNode(_ body: (Raft<Old>, RaftClient) async throws -> Void) async throws {
        let raft = try await Raft.start(
            Old(), as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()), tracer: .silent)
        let running = Running(RaftService(raft, bootstrap: [1: "memory:1"], admin: directory.socket("admin")))
        try await raft.wait(for: .role(.leader))
        var options = RaftClientOptions()
        options.machine = New.name
        options.timeout = .seconds(50)
        let client = RaftClient(endpoints: [try RaftAddress(directory.socket("admin"))], options: options)
        try await body(raft, client)
        await client.close()
        try await running.stop()
    }

    @Test("A renamed state machine that keeps its name accepts its former backups (C10)")
    func backup() async throws {
        let file = directory.path + "/backup"
        var bytes = Data()
        try await withOldNode { raft, _ in try await raft.backup().write { bytes += $0 } }
        try bytes.write(to: URL(filePath: file))
        #expect(try BackupFileReader(file).header.machine == "Shop")
        var recovery = RaftRecovery(New(), as: 1, storage: .lmdb(at: directory.path + "/new"))
        recovery.addresses = [directory.socket("1")]
        try recovery.restore(from: file)
    }

    @Test("A newer client can use the old commands, and learns why new ones are refused (C9)")
    func newerClient() async throws {
        try await withOldNode { (_, client) async throws in
            let shop = client.machine(New.self)
            #expect(try await shop.propose(.one) == 1)
            let command = await #expect(throws: RaftError.self) { try await shop.propose(.two) }
            let query = await #expect(throws: RaftError.self) { try await shop.query(.two) }
            let reason = "the client is newer than this node, which has version 1 of the state machine Shop"
            for error in [command, query] { #expect(error?.message.contains(reason) == true) }
            #expect(command?.outcome == .rejected)
        }
    }
}
