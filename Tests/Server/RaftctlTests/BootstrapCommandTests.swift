import ArgumentParser
import RaftClient
import RaftCore
import RaftMembership
import Testing

@testable import ClientTestHelpers
@testable import raftctl

@Suite("A bootstrap with named members reaches the one with the lowest id (M9)", .timeLimit(.minutes(1)))
struct BootstrapCommandTests {
    /// Starts a node that answers each bootstrap with the identity of a cluster.
    private func start(_ id: NodeID, at address: RaftAddress, in cluster: ClusterID? = nil) async throws -> FakeNode {
        var status = RaftStatus(member: Member(id: id, incarnation: 1), clusterName: "demo", role: .follower, term: 0)
        status.cluster = cluster
        return try await FakeNode.start(at: address, identity: [cluster]) { [status] request, _ in
            .answer(request.kind == ClientRequest.status.kind ? .reply(status) : .reply(Samples.cluster))
        }
    }

    private func bootstrap(at addresses: [RaftAddress], timeout: String = "1h") async throws {
        let members = ["--member", "1=unix:/1", "--member", "2=unix:/2"]
        let options = addresses.flatMap { ["--endpoint", "\($0)"] } + ["--timeout", timeout]
        let command = try Raftctl.parseAsRoot(["bootstrap"] + members + options)
        try await #require(command as? BootstrapCommand).run()
    }

    private func countBootstraps(at node: FakeNode) -> Int {
        node.requests.count { $0.kind != ClientRequest.status.kind }
    }

    @Test("It waits for that member if another one has started first")
    func lateInitiator() async throws {
        let addresses = [try FakeNode.freeAddress(), try FakeNode.freeAddress()]
        let second = try await start(2, at: addresses[1])
        let command = Task { try await bootstrap(at: addresses) }
        // The first request was part of a survey, so the second shows what the command has made of it.
        while second.requests.count < 2 { await Task.yield() }
        let first = try await start(1, at: addresses[0])
        try await command.value
        #expect(countBootstraps(at: first) == 1)
        #expect(countBootstraps(at: second) == 0)
    }

    @Test("It names the silent endpoint if that member never starts, and changes nothing")
    func missingInitiator() async throws {
        let first = try FakeNode.freeAddress()
        let second = try await start(2, at: try FakeNode.freeAddress())
        let failure = try await #require(throws: Failure.self) {
            try await bootstrap(at: [first, second.address], timeout: "1s")
        }
        #expect(failure.status == .unreachable)
        #expect(failure.message.hasPrefix("node 1 forms the cluster"))
        #expect(failure.message.contains("\(first)"))
        #expect(countBootstraps(at: second) == 0)
    }

    @Test("It does not wait if the cluster is formed")
    func formed() async throws {
        let second = try await start(2, at: try FakeNode.freeAddress(), in: Samples.cluster)
        try await bootstrap(at: [try FakeNode.freeAddress(), second.address])
        #expect(countBootstraps(at: second) == 1)
    }

    @Test("It does not wait if all endpoints have answered")
    func initiatorElsewhere() async throws {
        let second = try await start(2, at: try FakeNode.freeAddress())
        try await bootstrap(at: [second.address])
        #expect(countBootstraps(at: second) == 1)
    }
}
