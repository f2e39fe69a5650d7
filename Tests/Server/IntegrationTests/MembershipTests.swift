import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("Membership changes of real processes", .slow)
    struct MembershipTests {
        @Test("Invalid changes are refused with a one-line error, and a removed node reports its role (M1, M6, M9)")
        func refusals() async throws {
            let cluster = try await ProcessCluster.started()
            let nonMember = try await cluster.raftctl(["member", "remove", "9"])
            #expect(nonMember.code == 4 && nonMember.complains(of: "node 9 is not a member"))
            let twice = try await cluster.raftctl(["member", "add", "2=unix:/tmp/none.sock"])
            #expect(twice.code == 4 && twice.complains(of: "node 2 is already a member"))
            let empty = try await cluster.raftctl(["member", "change"])
            #expect(empty.code == 64)
            let learner = try await cluster.raftctl(["transfer-leader", "8"])
            #expect(learner.code == 4 && learner.complains(of: "node 8 is not a member"))
            let removed = try await cluster.raftctl(["member", "remove", "3"])
            #expect(removed.code == 0, "\(removed.error)")
            try await waitUntil("node 3 knows that it was removed") {
                try await cluster.status(of: 3)?.role == .removed
            }
            let put = try await cluster.raftctl(["--no-follow", "put", "k", "v"], at: [3])
            #expect(put.code == 1 && put.complains(of: "removed"))
            // Clients that know another member continue there.
            let elsewhere = try await cluster.raftctl(["put", "k", "v"], at: [3, 1])
            #expect(elsewhere.code == 0, "\(elsewhere.error)")
            // The node may rejoin with its data.
            let back = try await cluster.raftctl(["member", "add", "3=\(cluster.peerAddress(3))"])
            #expect(back.code == 0, "\(back.error)")
        }

        @Test("A change that expects another configuration is refused, and one that expects this one succeeds (M1)")
        func compareAndSet() async throws {
            let cluster = try await ProcessCluster.started(spares: 1)
            // A leader knows only shortly after its election that its first configuration is committed.
            func entry() async throws -> String {
                try await poll("the membership is committed") {
                    let list = try await cluster.raftctl(["member", "list"])
                    #expect(list.code == 0, "\(list.error)")
                    let lines = list.output.split(separator: "\n")
                    let last = try #require(lines.last { $0.hasPrefix("membership ") })
                    return last.contains("committed") ? nil : String(last.dropFirst("membership ".count))
                }
            }
            // The leader appends a configuration by itself for this, which would outdate an expected one.
            for id in 1...3 {
                _ = try await poll("node \(id) knows the established release", within: .seconds(120)) {
                    try await cluster.status(of: id)?.membership.audit.establishedRelease
                }
            }
            let first = try await entry()
            try await cluster.add(4, ["--learner", "--expect", first])
            // A command that expects an older configuration must not remove a member.
            let late = try await cluster.raftctl(["member", "remove", "3", "--expect", first])
            #expect(late.code == 4 && late.complains(of: "the membership has changed", first))
            let second = try await entry()
            #expect(second != first)
            let again = try await cluster.raftctl([
                "member", "add", "5=unix:/tmp/none.sock", "--learner", "--expect", first,
            ])
            #expect(again.code == 4 && again.complains(of: "the membership has changed"))
            #expect(try await entry() == second)
            let status = try await cluster.raftctl(["status", "--output", "json"])
            #expect(status.output.contains("\"membership\":{\"committed\":true,\"index\":"))
            let promoted = try await cluster.raftctl(["member", "promote", "4", "--expect", second])
            #expect(promoted.code == 0, "\(promoted.error)")
            let changed = try await cluster.raftctl(["member", "change", "1", "2", "3"])
            #expect(changed.code == 0, "\(changed.error)")
        }
    }
}
