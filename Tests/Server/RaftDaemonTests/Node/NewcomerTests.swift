import RaftCore
import RaftMembership
import RaftDaemon
import RaftTracing
import TestHelpers
import Testing

@Suite("A node that is to be added", .timeLimit(.minutes(1)))
struct NewcomerTests {
    private func start(_ id: Int, _ directory: String, cluster: String = "test") async throws -> DaemonNode {
        let configuration = try load(
            """
            cluster: \(cluster)
            node: { id: \(id), data: \(directory)/\(id) }
            storage: { module: memory }
            transport: { listen: ["unix:\(directory)/\(id).sock"] }
            clients: { listen: ["unix:\(directory)/\(id).client.sock"] }
            members: []
            """)
        return try await DaemonNode.start(configuration: configuration, registry: try builtins(), tracer: .silent)
    }

    @Test("The error names the problem with its address, and other changes still work (M1)", .slow)
    func causes() async throws {
        try await withTemporaryDirectory { directory in
            let leader = try await start(1, directory)
            let member = try await start(2, directory)
            let nonMember = try await start(9, directory, cluster: "other")
            try await leader.raft.bootstrap([1: "unix:\(directory)/1.sock"])
            for await metrics in leader.raft.statusUpdates where metrics.role == .leader { break }
            try await leader.raft.change([.add(2, addresses: ["unix:\(directory)/2.sock"], as: .learner)])
            for (socket, cause) in [
                ("1.client.sock", "it is an address for clients"), ("1.sock", "is the address of node 1"),
                ("2.sock", "is the address of node 2"), ("9.sock", "belongs to another cluster"),
                ("none.sock", "no node answers at unix:\(directory)/none.sock"),
            ] {
                let error = await #expect(throws: RaftError.self) {
                    try await leader.raft.change([.add(4, addresses: ["unix:\(directory)/\(socket)"])])
                }
                #expect(error?.code == .changeRejected)
                #expect(error?.message.contains("node 4 cannot be added: ") == true)
                #expect(error?.message.contains(cause) == true, "\(socket): \(error?.message ?? "")")
            }
            for node in [leader, member, nonMember] { await node.shutdown() }
        }
    }
}
