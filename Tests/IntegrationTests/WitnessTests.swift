import Foundation
import RaftClient
import RaftCore
import Testing

/// Tests a cluster of two full members and a witness, with real processes.
extension RealProcesses {
    @Suite("Real processes with a witness", .serialized)
    struct WitnessTests {
        private func raftctl(_ cluster: ProcessCluster, at ids: [Int], _ arguments: String...) async throws -> Ran {
            try await Ran.program(
                "raftctl", ids.flatMap { ["--endpoint", cluster.clientAddress($0)] } + arguments)
        }

        /// Returns a cluster in which nodes 1 and 2 are full members, 4 is a witness, and 3 was removed.
        private func makeCluster() async throws -> ProcessCluster {
            let cluster = try ProcessCluster()
            try cluster.startAll()
            _ = try await cluster.leader()
            try cluster.startSpare(4)
            try await cluster.answers(4)
            for arguments in [["add", "4=\(cluster.peerAddress(4))", "--witness"], ["remove", "3"]] {
                var ran: Ran
                var attempts = 0
                repeat {
                    ran = try await Ran.program(
                        "raftctl", ["--endpoint", cluster.clientAddress(1), "member"] + arguments)
                    attempts += 1
                    // One node of the quorum has just restarted. On a busy host the leader may lose contact with it
                    // once more.
                } while ran.code == 5 && attempts < 20
                #expect(ran.code == 0 || attempts > 1 && ran.code == 4, "\(ran.error)")
            }
            await cluster.kill(3)
            return cluster
        }

        /// Returns whether the witness has the same log as the leader.
        private func isUpToDate(_ cluster: ProcessCluster, _ leader: Int) async throws -> Bool {
            guard let leading = try await cluster.status(of: leader), let status = try await cluster.status(of: 4)
            else {
                return false
            }
            return status.role == .witness && status.commitIndex == leading.commitIndex
                && status.appliedIndex == leading.commitIndex
        }

        @Test(
            "With a witness, the cluster survives the loss of either full member, and the witness has no data (X2, X3)")
        func survives() async throws {
            let cluster = try await makeCluster()
            var isGood = false
            defer { cluster.tearDown(keepFiles: !isGood) }
            let secret = "a value that no witness keeps"
            for round in 1...3 {
                let leader = try await cluster.leader(among: [1, 2])
                let other = 3 - leader
                await cluster.kill(leader)
                let put = try await raftctl(cluster, at: [other, 4], "put", "key\(round)", secret)
                #expect(put.code == 0, "\(put.error)")
                let got = try await raftctl(cluster, at: [4, other], "get", "key\(round)")
                #expect(got.output == secret, "\(got.error)")
                // The other node has the only full copy until this one has caught up (rule X4).
                try cluster.start(leader)
                _ = try await poll("node \(leader) has caught up") {
                    let leading = try await cluster.status(of: other)
                    return try await cluster.status(of: leader)?.commitIndex == leading?.commitIndex ? true : nil
                }
            }
            let leader = try await cluster.leader(among: [1, 2])
            _ = try await poll("the witness has every entry") {
                try await isUpToDate(cluster, leader) ? true : nil
            }
            let refused = try await raftctl(cluster, at: [4], "--no-follow", "get", "key1", "--consistency", "stale")
            #expect(refused.code == 3 && refused.complains(of: "is a witness"), "\(refused)")
            // A witness has no state, so it cannot give a backup.
            let file = cluster.path("backup").path
            let empty = try await raftctl(cluster, at: [4], "--no-follow", "backup", file, "--stale")
            #expect(empty.code == 3 && empty.complains(of: "is a witness"), "\(empty)")
            #expect(!FileManager.default.fileExists(atPath: file))
            // If the witness is asked first, the client continues with a node that has a state.
            let stale = try await raftctl(cluster, at: [4, 1, 2], "backup", file, "--stale")
            #expect(stale.code == 0, "\(stale)")
            let handed = try await raftctl(cluster, at: [1, 2], "transfer-leader", "4")
            #expect(handed.code == 1 && handed.complains(of: "witness"))
            // The leader has a snapshot, so the witness continues from a log position.
            await cluster.kill(4)
            for number in 1...20 {
                let put = try await raftctl(cluster, at: [1, 2], "put", "more\(number)", secret)
                #expect(put.code == 0, "\(put.error)")
            }
            for id in [1, 2] {
                let compacted = try await raftctl(cluster, at: [id], "--no-follow", "compact")
                #expect(compacted.code == 0, "\(compacted.error)")
            }
            try cluster.start(4)
            _ = try await poll("the witness is up to date again") {
                try await isUpToDate(cluster, leader) ? true : nil
            }
            await cluster.kill(4)
            let files = try FileManager.default.contentsOfDirectory(
                at: cluster.path("4"), includingPropertiesForKeys: nil)
            for file in files where !file.hasDirectoryPath {
                #expect(try Data(contentsOf: file).range(of: Data(secret.utf8)) == nil, "\(file.lastPathComponent)")
            }
            let inspected = try await Ran.program("raftd", ["inspect", cluster.path("4").path])
            #expect(inspected.code == 0, "\(inspected)")
            isGood = true
        }

        @Test("A majority of witnesses, and a witness on a full member's data, are refused with one line (X1, X2, X4)")
        func refusals() async throws {
            let cluster = try await makeCluster()
            var isGood = false
            defer { cluster.tearDown(keepFiles: !isGood) }
            let put = try await raftctl(cluster, at: [1, 2], "put", "key", "value")
            #expect(put.code == 0, "\(put.error)")
            let only = try await raftctl(cluster, at: [1, 2], "member", "change", "1", "4")
            #expect(only.code == 0, "\(only.error)")
            let alone = try await raftctl(cluster, at: [1], "member", "change", "4")
            #expect(alone.code == 4 && alone.complains(of: "below a majority"), "\(alone)")
            let status = try #require(try await cluster.status(of: 1))
            let cluster1 = try #require(status.cluster)
            await cluster.kill(4)
            let recovered = try await Ran.program(
                "raftd",
                ["recover", "--config", cluster.path("4.yaml").path, "--survivor", "4", "--confirm", "\(cluster1)"])
            #expect(recovered.code != 0 && recovered.complains(of: "witness"), "\(recovered)")
            try cluster.start(4)
            try await cluster.answers(4)
            // Remove the witness, and add it in a role that does not match its data.
            for arguments in [["remove", "4"], ["add", "4=\(cluster.peerAddress(4))", "--learner"]] {
                let ran = try await Ran.program(
                    "raftctl", ["--endpoint", cluster.clientAddress(1), "member"] + arguments)
                #expect(ran.code == 0, "\(ran.error)")
            }
            _ = try await poll("node 4 has stopped itself") {
                cluster.log(of: 4).contains("empty its data directory") ? true : nil
            }
            #expect(await cluster.nodes[4]?.waitForExit() == 70)
            // With an empty directory it rejoins in the role in which it was added, and stores the data of that role.
            try FileManager.default.moveItem(at: cluster.path("4"), to: cluster.path("4.former"))
            try cluster.start(4)
            _ = try await poll("node 4 is a learner that has every entry") {
                guard let own = try await cluster.status(of: 4), let leading = try await cluster.status(of: 1) else {
                    return Bool?.none
                }
                return own.role == .learner && own.appliedIndex == leading.commitIndex ? true : nil
            }
            let got = try await raftctl(cluster, at: [4], "--no-follow", "get", "key", "--consistency", "stale")
            #expect(got.output == "value", "\(got)")
            isGood = true
        }
    }
}
