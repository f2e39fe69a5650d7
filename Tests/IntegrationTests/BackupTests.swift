import Foundation
import RaftClient
import RaftCore
import RaftKeyValue
import RaftMembership
import RaftProcesses
import Testing

/// Tests backups and restores with real processes (rule Q1).
extension RealProcesses {
    @Suite("Real processes, backed up and restored")
    struct BackupTests {
        private func object(_ ran: Ran) throws -> [String: Any] {
            try #require(JSONSerialization.jsonObject(with: Data(ran.output.utf8)) as? [String: Any], "\(ran.error)")
        }

        private func number(_ ran: Ran, _ name: String) throws -> Int {
            try #require(try object(ran)[name] as? NSNumber).intValue
        }

        /// Settings with which a restore takes many commits, so that a test can interrupt it.
        private static let oneKeyInEachChunk = ["raft.maximumCommandBytes": "6KiB"]

        /// Returns a cluster with enough data for several chunks.
        private func filled(size: Int = 3, keys: Int = 150, _ settings: [String: String] = [:]) async throws
            -> ProcessCluster
        {
            let cluster = try await ProcessCluster.started(size: size, settings)
            try await fill(cluster.client(), keys: keys, bytes: 4000)
            return cluster
        }

        private func fill(_ client: RaftClient, keys: Int, bytes: Int) async throws {
            try await withThrowingTaskGroup(of: Void.self) { group in
                for worker in 0..<8 {
                    group.addTask {
                        for number in stride(from: worker, to: keys, by: 8) {
                            _ = try await client.put(
                                "key-\(number)", "\(number) " + String(repeating: "x", count: bytes))
                        }
                    }
                }
                try await group.waitForAll()
            }
        }

        @Test("A backup under load has each write acknowledged before it, and can start a new cluster (Q1)")
        func elsewhere() async throws {
            let cluster = try await filled(["raft.snapshotEntries": "100"])
            let file = cluster.path("backup")
            var before: [String] = []
            var written = Ran(code: -1, output: "", error: "")
            try await Writers.run([cluster.client()]) { writers in
                try await writers.goOn()
                before = Array(writers.outcomes.acknowledged.keys)
                written = try await cluster.raftctl(["backup", file, "--output", "json"])
                try await writers.goOn()
            }
            #expect(written.code == 0, "\(written.error)")
            #expect(try object(written)["machine"] as? String == "keyvalue")

            let verified = try await cluster.raftctl(["backup", "--verify", file, "--output", "json"])
            #expect(verified.code == 0 && verified.output == written.output)
            let text = try await cluster.raftctl(["backup", "--verify", file])
            #expect(text.output.hasPrefix("\(try number(written, "bytes")) bytes, through entry "), "\(text.output)")
            let there = try await cluster.raftctl(["backup", file])
            #expect(there.code == 4 && there.complains(of: file, "--force"), "\(there.error)")
            let device = try await cluster.raftctl(["backup", "/dev/stdout", "--force"])
            #expect(device.code == 4 && device.complains(of: "- for standard output"), "\(device.error)")
            let streamed = cluster.path("streamed")
            let stream = try ChildProcess(
                [programPath("raftctl"), "backup", "-"] + cluster.endpoints(), output: streamed)
            #expect(try await stream.waitForExit() == 0)
            #expect(try await cluster.raftctl(["backup", "--verify", streamed]).code == 0)
            // A follower can give a stale backup.
            let follower = try await cluster.leader() % 3 + 1
            let stale = try await cluster.raftctl(
                ["--no-follow", "backup", cluster.path("stale"), "--stale"], at: [follower])
            #expect(stale.code == 0, "\(stale.error)")

            let other = try ProcessCluster.make()
            let restored = try await Ran.program(
                "raftd", ["restore", "--config", other.path("1.yaml"), file, "--output", "json"])
            #expect(restored.code == 0, "\(restored.error)")
            #expect(try number(restored, "index") == number(written, "index"))
            #expect(try object(restored)["checksum"] as? String == object(written)["checksum"] as? String)
            let identity = try #require(try object(restored)["newCluster"] as? String)
            #expect(try object(restored)["backupCluster"] as? String != identity)
            let twice = try await Ran.program("raftd", ["restore", "--config", other.path("1.yaml"), file])
            #expect(twice.code == 1 && twice.complains(of: "into an empty directory only"), "\(twice.error)")

            try other.start(1)
            try await other.leader(among: [1])
            for id in [2, 3] { try await other.add(id, at: [1]) }
            let copy = try other.client()
            let found = try await copy.list("")
            for key in before { #expect(found[key] == String(key.dropFirst("w0/".count))) }
            for number in 0..<150 { #expect(found["key-\(number)"]?.hasPrefix("\(number) x") == true) }
            _ = try await copy.put("after", "1")
            #expect(try await other.wait(for: 1).cluster?.description == identity)
        }

        @Test("A restore uses one session, and commands within the cluster's size limit (W4, Q1)")
        func modest() async throws {
            let cluster = try await ProcessCluster.started([
                "raft.maximumSessions": "3", "raft.maximumCommandBytes": "16KiB",
            ])
            let client = try cluster.client()
            try await fill(client, keys: 100, bytes: 1000)
            _ = try await client.put("large", String(repeating: "y", count: 15_000))
            let file = cluster.path("backup")
            #expect(try await cluster.raftctl(["backup", file]).code == 0)
            let session = client.makeSession()
            let command = try KeyValueCommand.put(key: [1], value: [1]).encoded()
            _ = try await session.propose(command)
            let restored = try await cluster.raftctl(["restore", file])
            #expect(restored.code == 0, "\(restored.error)")
            // An expired session would be opened again, with another log index.
            #expect(try await client.get("large")?.count == 15_000)
            let leader = try await cluster.leader()
            #expect(try await cluster.status(of: leader)?.openSessions == 1)
            _ = try await session.propose(command)
            #expect(try await cluster.status(of: leader)?.openSessions == 1)
        }

        @Test("A shortened or damaged backup is refused with a one-line error that says where (Q1)")
        func damaged() async throws {
            let cluster = try await filled(size: 1, keys: 300)
            let file = URL(filePath: cluster.path("backup"))
            #expect(try await cluster.raftctl(["backup", file.path]).code == 0)
            let whole = try Data(contentsOf: file)
            var flipped = whole
            flipped[whole.count / 2] ^= 4
            let fresh = try ProcessCluster.make(size: 1)
            for (bytes, words) in [
                (whole.dropLast(1000), "truncated: it ends at byte \(whole.count - 1000)"),
                (flipped, "is damaged in chunk"), (Data("nothing of the kind".utf8), "is not a backup"),
            ] {
                try Data(bytes).write(to: file)
                let runs = [
                    try await cluster.raftctl(["backup", "--verify", file.path]),
                    try await cluster.raftctl(["restore", file.path]),
                    try await Ran.program("raftd", ["restore", "--config", fresh.path("1.yaml"), file.path]),
                ]
                for ran in runs { #expect(ran.code == 1 && ran.complains(of: file.path, words), "\(ran.error)") }
            }
            #expect(!FileManager.default.fileExists(atPath: fresh.path("1")))
            let client = try cluster.client()
            #expect(try await client.list("key-").count == 300)
            for arguments in [["backup"], ["backup", "a", "--verify", "--force"], ["restore"]] {
                #expect(try await cluster.raftctl(arguments).code == 64)
            }
            let nowhere = try await cluster.raftctl(["backup", "/nonexistent/backup"])
            #expect(nowhere.code == 1 && nowhere.complains(of: "/nonexistent/backup"), "\(nowhere.error)")
        }

        @Test("A restore through the log replaces the state at once, even if the leader is killed during it (Q1)")
        func throughTheLog() async throws {
            let cluster = try await filled(Self.oneKeyInEachChunk)
            let file = cluster.path("backup")
            #expect(try await cluster.raftctl(["backup", file]).code == 0)
            let client = try cluster.client()
            for number in 0..<10 { _ = try await client.put("key-\(number)", "changed") }
            _ = try await client.put("added", "1")

            let leader = try await cluster.leader()
            let before = try await cluster.wait(for: leader).commitIndex
            let restore = Task { try await cluster.raftctl(["restore", file, "--output", "json"]) }
            let others = cluster.ids.filter { $0 != leader }
            try await cluster.wait(for: others[0], "has committed some chunks") { $0.commitIndex >= before + 5 }
            cluster.kill(leader)
            try await cluster.leader(among: others)
            let restored = try await restore.value
            #expect(restored.code == 0, "\(restored.error)")
            #expect(try number(restored, "keys") == 150 && number(restored, "keysBefore") == 151)
            let found = try await client.list("")
            #expect(found.count == 150 && found["added"] == nil)
            #expect((0..<150).allSatisfy { found["key-\($0)"]?.hasPrefix("\($0) x") == true })
            try cluster.start(leader)
            try await cluster.wait(for: leader, toCatchUpWith: cluster.leader())
            let exact = try cluster.client([leader], followsLeader: false)
            #expect(try await exact.list("", consistency: .stale) == found)
        }

        @Test("A restore that loses its quorum reports that it has no effect, and the next one succeeds (Q1)")
        func cutOff() async throws {
            let cluster = try await filled(Self.oneKeyInEachChunk)
            let file = cluster.path("backup")
            #expect(try await cluster.raftctl(["backup", file]).code == 0)
            let client = try cluster.client()
            _ = try await client.put("key-1", "changed")
            let leader = try await cluster.leader()
            let before = try await cluster.wait(for: leader).commitIndex
            let restore = Task {
                try await cluster.raftctl(["--timeout", "2s", "restore", file])
            }
            try await cluster.wait(for: leader, "has committed some chunks") { $0.commitIndex >= before + 5 }
            let others = cluster.ids.filter { $0 != leader }
            // Kill both at the same time. With one of them the restore would continue.
            cluster.kill(others)
            let failed = try await restore.value
            #expect(failed.code == 3 && failed.complains(of: "nothing was restored"), "\(failed.code) \(failed.error)")
            for id in others { try cluster.start(id) }
            try await cluster.leader()
            #expect(try await client.get("key-1") == "changed")
            #expect(try await client.list("").count == 150)
            let again = try await cluster.raftctl(["restore", file])
            #expect(again.code == 0, "\(again.error)")
            #expect(try await client.get("key-1")?.hasPrefix("1 x") == true)
        }
    }
}
