import RaftCore
import RaftMembership
import RaftDaemon
import RaftTracing
import TestHelpers
import Testing

@Suite("Members whose addresses have changed", .slow, .timeLimit(.minutes(1)))
struct MemberAddressTests {
    /// Starts node `id` with its own data. Its settings contain the addresses `members`.
    private func start(_ id: Int, at address: String, members: [Int: String], in directory: String) async throws
        -> DaemonNode
    {
        let list = members.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }.joined(separator: ",")
        let settings = [
            "node.id=\(id)", "node.data=\(directory)/\(id)", "transport.listen=\(address)", "members=\(list)",
            // The timeout is so long that a busy host causes few elections.
            "raft.election=500ms..1s", "raft.bootstrapDelay=0s",
        ]
        return try await DaemonNode.start(
            configuration: try load(nil, settings: settings), registry: try builtins(), tracer: .silent)
    }

    private func form(_ nodes: [DaemonNode], _ members: [Int: String]) async throws {
        try await nodes[0].raft.bootstrap(
            Dictionary(uniqueKeysWithValues: members.map { (NodeID(UInt64($0.key)), $0.value) }))
        for node in nodes { try await node.raft.wait(for: .voters(members.keys.sorted().map { NodeID(UInt64($0)) })) }
    }

    @Test("If all hosts have new addresses, the nodes use those in their configurations and record them")
    func allMoved() async throws {
        try await withTemporaryDirectory { directory in
            for place in ["old", "new"] {
                let members = Dictionary(
                    uniqueKeysWithValues: (1...3).map { ($0, "unix:\(directory)/\(place)\($0).sock") })
                var nodes: [DaemonNode] = []
                for id in 1...3 {
                    nodes.append(try await start(id, at: members[id] ?? "", members: members, in: directory))
                }
                if place == "old" { try await form(nodes, members) }
                let wanted = (1...3).map { [members[$0] ?? ""] }
                for node in nodes {
                    try await node.raft.waitForLeader()
                    try await node.raft.wait(
                        for: .membership("the addresses of all members are recorded") {
                            $0.members.map(\.addresses) == wanted
                        })
                }
                for node in nodes { await node.shutdown() }
            }
        }
    }

    @Test("An unreachable recorded address is reported, and is replaced only by one that works")
    func unreachable() async throws {
        try await withTemporaryDirectory { directory in
            let members = [1: "unix:\(directory)/1.sock", 2: "unix:\(directory)/2.sock"]
            let one = try await start(1, at: members[1] ?? "", members: members, in: directory)
            var two = try await start(2, at: members[2] ?? "", members: members, in: directory)
            try await form([one, two], members)
            await two.shutdown()
            // It connects to node 1, which answers on this connection, so the wrong address is not noticed at first.
            two = try await start(2, at: "unix:\(directory)/moved.sock", members: members, in: directory)
            try await one.raft.wait(
                for: RaftCondition("node 2 to be reported") { $0.unreachableMembers == [2] && $0.leader != nil })

            let leader = try await one.raft.waitForLeader() == 1 ? one : two
            for (address, reason) in [("nowhere", "No such file"), ("1", "node 1 answers")] {
                let refused = await #expect(throws: RaftError.self) {
                    try await leader.raft.change([.setAddresses(2, ["unix:\(directory)/\(address).sock"])])
                }
                #expect(refused?.code == .changeRejected && refused?.message.contains(reason) == true)
            }
            try await leader.raft.change([.setAddresses(2, ["unix:\(directory)/moved.sock"])])
            try await one.raft.wait(for: RaftCondition("node 2 to be reached") { $0.unreachableMembers.isEmpty })
            for node in [one, two] { await node.shutdown() }
        }
    }
}
