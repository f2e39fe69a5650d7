import Foundation
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("A restore and a recovery raise the revision, so that tokens never repeat")
    struct NewRevisionTests {
        private func token(_ cluster: ProcessCluster) async throws -> Int {
            let ran = try await cluster.raftctl(["lock", "job", "--", "sh", "-c", "printf %s $RAFTCTL_LOCK_TOKEN"])
            return try #require(Int(ran.output), "\(ran.error)")
        }

        /// Returns a cluster with a key, a key with a lease, and a backup of both in the file `backup`.
        private func backedUp() async throws -> (cluster: ProcessCluster, lease: String) {
            let cluster = try await ProcessCluster.started(size: 1)
            try await cluster.output(of: "put kept 1")
            let lease = try #require(try await cluster.json(of: "put leased 1 --ttl 1h")["lease"] as? String)
            try await cluster.output(of: "backup \(cluster.path("backup"))")
            return (cluster, lease)
        }

        private func expectRenewed(_ cluster: ProcessCluster, _ lease: String) async throws {
            #expect(try await cluster.output(of: "list") == "kept\t1\nleased\t1\n")
            #expect(try await cluster.json(of: "get leased")["lease"] as? String == lease)
            #expect(try await cluster.json(of: "lease show \(lease)")["ttlMs"] as? Int == 3_600_000)
            try await cluster.output(of: "watch --revision 3", code: 4)
        }

        @Test("One backup is restored into two new clusters, and the second one is recovered (Q1)", .slow)
        func newClusters() async throws {
            let (old, lease) = try await backedUp()
            var highest = try await token(old)
            var cluster = old
            for _ in 1...2 {
                cluster = try ProcessCluster.make(size: 1, spares: 1)
                let ran = try await Ran.program(
                    "raftd", ["restore", "--config", cluster.path("1.yaml"), old.path("backup")])
                #expect(ran.code == 0, "\(ran.error)")
                try cluster.start(1)
                try await cluster.leader()
                try await expectRenewed(cluster, lease)
                let next = try await token(cluster)
                #expect(next > highest + 2)
                highest = next
            }
            // A member that joins gets the same state.
            try await cluster.add(2, ["--learner"])
            try await cluster.wait(for: 2, toCatchUpWith: 1)
            let joined = try await cluster.raftctl(
                ["--no-follow", "store", "status", "--consistency", "stale"], at: [2])
            #expect(try await joined.output == cluster.output(of: "store status"))

            let identity = try #require(try await cluster.wait(for: 1).cluster?.description)
            cluster.killAll()
            let ran = try await Ran.program(
                "raftd", ["recover", "--config", cluster.path("1.yaml"), "--survivor", "1", "--confirm", identity])
            #expect(ran.code == 0, "\(ran.error)")
            try cluster.start(1)
            try await cluster.leader()
            try await expectRenewed(cluster, lease)
            #expect(try await token(cluster) > highest + 1_000_000_000)
        }
    }
}
