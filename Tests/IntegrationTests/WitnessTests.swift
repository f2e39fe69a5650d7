import Foundation
import RaftClient
import RaftCore
import RaftProcesses
import TestHelpers
import Testing

/// Tests a cluster of two full members and a witness, with real processes.
extension RealProcesses {
    @Suite("Real processes with a witness", .slow)
    struct WitnessTests {
        /// Returns a cluster in which nodes 1 and 2 are full members, 4 is a witness, and 3 was removed.
        private func makeCluster() async throws -> ProcessCluster {
            let cluster = try await ProcessCluster.started(spares: 1)
            try cluster.start(4)
            try await cluster.wait(for: 4)
            for arguments in [["add", "4=\(cluster.peerAddress(4))", "--witness"], ["remove", "3"]] {
                var ran: Ran
                var attempts = 0
                repeat {
                    ran = try await cluster.raftctl(["member"] + arguments, at: [1])
                    attempts += 1
                    // One node of the quorum has just restarted. On a busy host the leader may lose contact with it
                    // once more.
                } while ran.code == 5 && attempts < 20
                #expect(ran.code == 0 || attempts > 1 && ran.code == 4, "\(ran.error)")
            }
            cluster.kill(3)
            return cluster
        }

        @Test(
            "With a witness, the cluster survives the loss of either full member, and the witness has no data (X2, X3)")
        func survives() async throws {
            let cluster = try await makeCluster()
            let secret = "a value that no witness keeps"
            for round in 1...(isProving ? 3 : 1) {
                let leader = try await cluster.leader(among: [1, 2])
                let other = 3 - leader
                cluster.kill(leader)
                let put = try await cluster.raftctl(["put", "key\(round)", secret], at: [other, 4])
                #expect(put.code == 0, "\(put.error)")
                let got = try await cluster.raftctl(["get", "key\(round)"], at: [4, other])
                #expect(got.output == secret, "\(got.error)")
                // The other node has the only full copy until this one has caught up (rule X4).
                try cluster.start(leader)
                try await cluster.wait(for: leader, toCatchUpWith: other)
            }
            let leader = try await cluster.leader(among: [1, 2])
            try await cluster.wait(for: 4, toCatchUpWith: leader)
            #expect(try await cluster.status(of: 4)?.role == .witness)
            let refused = try await cluster.raftctl(["--no-follow", "get", "key1", "--consistency", "stale"], at: [4])
            #expect(refused.code == 3 && refused.complains(of: "is a witness"), "\(refused)")
            // A witness has no state, so it cannot give a backup.
            let file = cluster.path("backup")
            let empty = try await cluster.raftctl(["--no-follow", "backup", file, "--stale"], at: [4])
            #expect(empty.code == 3 && empty.complains(of: "is a witness"), "\(empty)")
            #expect(!FileManager.default.fileExists(atPath: file))
            // If the witness is asked first, the client continues with a node that has a state.
            let stale = try await cluster.raftctl(["backup", file, "--stale"], at: [4, 1, 2])
            #expect(stale.code == 0, "\(stale)")
            let handed = try await cluster.raftctl(["transfer-leader", "4"], at: [1, 2])
            #expect(handed.code == 1 && handed.complains(of: "witness"))
            // The leader has a snapshot, so the witness continues from a log position.
            cluster.kill(4)
            for number in 1...20 { _ = try await cluster.client([1, 2]).put("more\(number)", secret) }
            for id in [1, 2] {
                let compacted = try await cluster.raftctl(["--no-follow", "compact-log"], at: [id])
                #expect(compacted.code == 0, "\(compacted.error)")
            }
            try cluster.start(4)
            try await cluster.wait(for: 4, toCatchUpWith: leader)
            cluster.kill(4)
            let files = try FileManager.default.contentsOfDirectory(
                at: URL(filePath: cluster.path("4")), includingPropertiesForKeys: nil)
            for file in files where !file.hasDirectoryPath {
                #expect(try Data(contentsOf: file).range(of: Data(secret.utf8)) == nil, "\(file.lastPathComponent)")
            }
            let inspected = try await Ran.program("raftd", ["inspect", cluster.path("4")])
            #expect(inspected.code == 0, "\(inspected)")
        }

        @Test("A majority of witnesses, and a witness on a full member's data, are refused with one line (X1, X2, X4)")
        func refusals() async throws {
            let cluster = try await makeCluster()
            let put = try await cluster.raftctl(["put", "key", "value"], at: [1, 2])
            #expect(put.code == 0, "\(put.error)")
            let only = try await cluster.raftctl(["member", "change", "1", "4"], at: [1, 2])
            #expect(only.code == 0, "\(only.error)")
            let alone = try await cluster.raftctl(["member", "change", "4"], at: [1])
            #expect(alone.code == 4 && alone.complains(of: "below a majority"), "\(alone)")
            let status = try await cluster.wait(for: 1)
            let cluster1 = try #require(status.cluster)
            cluster.kill(4)
            let recovered = try await Ran.program(
                "raftd",
                ["recover", "--config", cluster.path("4.yaml"), "--survivor", "4", "--confirm", "\(cluster1)"])
            #expect(recovered.code != 0 && recovered.complains(of: "witness"), "\(recovered)")
            try cluster.start(4)
            try await cluster.wait(for: 4)
            // Remove the witness, and add it in a role that does not match its data.
            for arguments in [["remove", "4"], ["add", "4=\(cluster.peerAddress(4))", "--learner"]] {
                let ran = try await cluster.raftctl(["member"] + arguments, at: [1])
                #expect(ran.code == 0, "\(ran.error)")
            }
            try await waitUntil("node 4 stopped after an error") {
                cluster.log(of: 4).contains("empty its data directory")
            }
            #expect(try await cluster.process(4).waitForExit() == 70)
            // With an empty directory it rejoins in the role in which it was added, and stores the data of that role.
            try FileManager.default.moveItem(atPath: cluster.path("4"), toPath: cluster.path("4.former"))
            try cluster.start(4)
            try await cluster.wait(for: 4, "is a learner") { $0.role == .learner }
            try await cluster.wait(for: 4, toCatchUpWith: 1)
            let got = try await cluster.raftctl(["--no-follow", "get", "key", "--consistency", "stale"], at: [4])
            #expect(got.output == "value", "\(got)")
        }
    }
}
