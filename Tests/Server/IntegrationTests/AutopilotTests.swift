import Foundation
import RaftClient
import RaftCore
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("The autopilot with real processes", .slow)
    struct AutopilotTests {
        @Test("A rolling restart turns the autopilot on in a running cluster, which then adds a node (M13)")
        func turningOn() async throws {
            let cluster = try await ProcessCluster.started(spares: 1)
            cluster.set([
                "members": "", "bootstrap": "false", "autopilot.voters": "3..5", "autopilot.stableAfter": "1s",
                "discovery.addresses": (1...4).map(cluster.peerAddress).joined(separator: ","),
            ])
            for id in cluster.ids {
                try await cluster.stop(id)
                try cluster.start(id)
                _ = try await cluster.wait(for: id, "has a leader") { $0.leader != nil }
            }
            try cluster.start(4)
            _ = try await cluster.wait(for: 4, "votes") { $0.membership.voters.count == 4 }
        }

        @Test("Nodes with automatic ids form after one bootstrap, and restart together at new addresses (M14, N7)")
        func formingAndMoving() async throws {
            let cluster = try ProcessCluster.make(size: 2)
            let addresses = ["1", "2", "new-1", "new-2"].map(cluster.address)
            cluster.set([
                "node.id": "auto", "members": "", "bootstrap": "false", "autopilot.voters": "2..3",
                "autopilot.stableAfter": "1s", "discovery.addresses": addresses.joined(separator: ","),
            ])
            try cluster.startAll()
            try await waitUntil("the status says that no node has data") {
                try await cluster.raftctl(["status"], at: [1]).output.contains("no node has data")
            }
            #expect(try await cluster.raftctl(["bootstrap"], at: [2]).code == 0)
            let formed = try await cluster.wait(for: 1, "votes, and the cluster accepts commands") {
                $0.membership.voters.count == 2 && $0.membership.awaitedVoters == nil
            }
            #expect(formed.node.isAutomatic)
            _ = try await cluster.client().put("a", "1")
            #expect(try await cluster.raftctl(["member", "remove", "\(formed.node)"]).complains(of: "stop it first"))

            cluster.killAll()
            for id in cluster.ids { cluster.set(["transport.listen": cluster.address("new-\(id)")], of: [id]) }
            try cluster.startAll()
            _ = try await cluster.client().put("b", "2")
            let moved = try await cluster.wait(for: 1)
            #expect(moved.member == formed.member && moved.membership.voters == formed.membership.voters)
        }

        @Test("On SIGTERM, the only voter hands its vote and its leadership to a spare (M15)")
        func handingOver() async throws {
            let cluster = try ProcessCluster.make(size: 2)
            cluster.set([
                "members": "", "bootstrap": "false", "autopilot.voters": "1", "node.transferTimeout": "1m",
                "discovery.addresses": ["1", "2"].map(cluster.address).joined(separator: ","),
            ])
            try cluster.startAll()
            try await waitUntil("the cluster is formed") { try await cluster.raftctl(["bootstrap"], at: [1]).code == 0 }
            _ = try await cluster.wait(for: 2, "is a spare") { $0.standing.serves }
            try await cluster.stop(1)
            let status = try await cluster.wait(for: 2, "leads") { $0.role == .leader }
            #expect(status.membership.kind(of: 1) == .learner)
        }
    }
}
