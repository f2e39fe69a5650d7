import ArgumentParser
import RaftClient
import RaftService
import TestHelpers
import Testing

@testable import raftctl

/// Runs a command of raftctl against a node.
func raftctl(_ arguments: String..., at node: Embedded) async throws {
    var command = try #require(
        try Raftctl.parseAsRoot(arguments + ["--endpoint", node.admin]) as? any AsyncParsableCommand)
    try await command.run()
}

@Suite("Operators and clients of an embedded node", .timeLimit(.minutes(1)))
struct AdminTests {
    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    @Test("raftctl works through a follower that does not know the leader's address for clients (W11)", .slow)
    func commands() async throws {
        let nodes = try await Embedded.cluster(in: directory)
        let follower = nodes[1]
        try await raftctl("propose", "5", at: follower)
        #expect(try await nodes[2].raft.query("total") == 5)
        try await raftctl("query", #""total""#, at: follower)
        try await raftctl("status", at: follower)
        try await raftctl("member", "list", at: follower)
        try await raftctl("snapshot", at: follower)
        #expect(await nodes[0].raft.status().snapshotIndex > .zero)
        try await raftctl("backup", directory.path + "/backup", at: follower)
        #expect(try BackupFileReader(directory.path + "/backup").header.machine == "Tally")
        try await raftctl("trace", "--level", "debug", at: follower)
        #expect(follower.events.events(of: .levelChanged).count == 1)
        try await raftctl("trace", "--save", directory.path, at: follower)
        #expect(directory.contents.contains { $0.hasSuffix(".trace") })
        try await raftctl("transfer-leader", "\(await nodes[2].raft.status().node)", at: follower)
        try await nodes[2].raft.wait(for: .role(.leader))
        // A state machine of another type must not take this for one of its commands.
        await #expect(throws: Failure.self) { try await raftctl("put", "a", "b", at: follower) }
        for node in nodes { await node.raft.shutdown() }
    }

    @Test("A client proposes and queries with the types of the state machine, and reads metrics")
    func typed() async throws {
        let node = try await Embedded(1, of: [1], in: directory)
        let client = RaftClient(endpoints: [try RaftAddress(node.admin)], timeout: .seconds(30))
        let tally = client.machine(Tally.self)
        #expect(try await tally.propose(2) == 2)
        let refusal = await #expect(throws: RaftError.self) { try await tally.propose(-1) }
        #expect(refusal?.code == .refused && refusal?.outcome == .committed)
        let undecodable = await #expect(throws: RaftError.self) { try await client.propose([]) }
        #expect(undecodable?.code == .refused && undecodable?.outcome == .rejected)
        #expect(try await tally.query("total") == 2)
        #expect(
            try await client.translate(client.query(client.translate(Array(#""total""#.utf8), .query)), .answer) == [50]
        )
        #expect(try await client.metricsText().contains("raft_client_connections 1"))
        await client.close()
        try await node.running.stop()
    }
}
