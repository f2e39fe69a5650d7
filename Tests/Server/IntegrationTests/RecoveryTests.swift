import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

/// Tests the recovery from a permanently lost quorum with real processes (rule Q1).
extension RealProcesses {
    @Suite("Recovering real processes after the loss of a majority", .slow)
    struct RecoveryTests {
        private static let writes = isProving ? 200 : 70

        private func recover(_ cluster: ProcessCluster, node id: Int, _ arguments: [String]) async throws -> Ran {
            try await Ran.program("raftd", ["recover", "--config", cluster.path("\(id).yaml")] + arguments)
        }

        /// Writes for a while, and then kills all nodes. Returns the acknowledged writes with their log indexes.
        private func filledAndKilled(_ cluster: ProcessCluster) async throws -> [String: LogIndex] {
            try cluster.startAll()
            try await cluster.leader()
            let client = try cluster.client()
            var written: [String: LogIndex] = [:]
            for number in 1...Self.writes {
                let index = try await client.put("key-\(number)", "\(number)")
                written["key-\(number)"] = index
                // Two of three nodes acknowledge a write. The survivor must have all writes but the last.
                guard number == Self.writes - 1 else { continue }
                try await cluster.wait(for: 3, "has all of it on its disk") { $0.appliedIndex >= index }
            }
            cluster.killAll()
            return written
        }

        private func inspection(_ cluster: ProcessCluster, _ id: Int) async throws -> (cluster: String, last: UInt64) {
            let ran = try await Ran.program(
                "raftd", ["inspect", "--config", cluster.path("\(id).yaml"), "--output", "json"])
            let object = try #require(JSONSerialization.jsonObject(with: Data(ran.output.utf8)) as? [String: Any])
            let log = try #require(object["log"] as? [String: Any])
            let last = try #require((log["last"] as? [String: Any])?["index"] as? NSNumber)
            let identity = try #require((log["hardState"] as? [String: Any])?["cluster"] as? String)
            return (identity, last.uint64Value)
        }

        @Test(
            "The last of three nodes keeps its data, new nodes can join, and the old ones are refused (Q1)",
            arguments: isProving ? [false, true] : [true], StorageMix.all)
        func lostForGood(compacts: Bool, storages: [String]) async throws {
            let cluster = try ProcessCluster.make(storages: storages)
            if compacts {
                cluster.set([
                    "raft.snapshotEntries": "50", "raft.logRetained": "10", "raft.logPinnedBytes": "0",
                ])
            }
            let written = try await filledAndKilled(cluster)
            let (identity, last) = try await inspection(cluster, 3)
            // Keep the data of node 1, which returns later although it should not.
            try cluster.moveData("1", to: "old")
            try cluster.moveData("2", to: "lost")

            let asked = try await recover(cluster, node: 3, ["--survivor", "3"])
            #expect(asked.code == 64 && asked.complains(of: "nothing was changed", identity), "\(asked.error)")
            #expect(asked.output.contains("may be lost") && asked.output.contains("1, 2"), "\(asked.output)")
            #expect(try await inspection(cluster, 3) == (identity, last))
            let done = try await recover(cluster, node: 3, ["--survivor", "3", "--confirm", identity])
            #expect(done.code == 0 && done.output.contains("new cluster"), "\(done.error)")
            let again = try await recover(cluster, node: 3, ["--survivor", "3", "--confirm", identity])
            #expect(again.code == 64 && again.complains(of: "--confirm names \(identity)"), "\(again.error)")

            try cluster.start(3)
            #expect(try await cluster.leader(among: [3]) == 3)
            let client = try cluster.client([3])
            let found = try await client.list("key-")
            for (key, index) in written where index.rawValue <= last { #expect(found[key] != nil, "\(key)") }
            #expect(found.count >= Self.writes - 1)

            // Start empty nodes with the old ids. Their settings still ask to form a cluster of all three.
            for id in [1, 2] { try await cluster.add(id, at: [3]) }
            _ = try await client.put("after", "1")
            for id in [1, 2] { try await cluster.wait(for: id, toCatchUpWith: 3) }
            let fresh = try cluster.client([1], followsLeader: false)
            #expect(try await fresh.list("key-", consistency: .stale).count == found.count)

            // The old member returns with its data.
            cluster.kill(1)
            try cluster.moveData("1", to: "replaced")
            try cluster.moveData("old", to: "1")
            let before = cluster.log(of: 1).count
            try cluster.start(1)
            try await waitUntil("the old member is told") {
                cluster.log(of: 1).dropFirst(before).contains(identity) && refusal(cluster, identity) != nil
            }
            let term = try await cluster.wait(for: 3).term
            _ = try await client.put("after", "2")
            #expect(try await cluster.wait(for: 3).term == term)
            #expect(try await client.get("after") == "2")
        }

        /// Returns the line in which a member of the new cluster refuses a member of the old one.
        private func refusal(_ cluster: ProcessCluster, _ identity: String) -> Substring? {
            for id in [2, 3] {
                for line in cluster.log(of: id).split(separator: "\n")
                where line.contains(identity) && line.contains("cluster") { return line }
            }
            return nil
        }

        @Test("A recovery is refused if another node has more of the log, if it runs, or if it is corrupt (Q1)")
        func refused() async throws {
            let cluster = try await ProcessCluster.started()
            let client = try cluster.client()
            let first = try await client.put("first", "1")
            try await cluster.wait(for: 3, "has it") { $0.appliedIndex >= first }
            cluster.kill(3)
            try await cluster.leader(among: [1, 2])
            for number in 1...5 { _ = try await client.put("key-\(number)", "1") }

            let running = try await recover(cluster, node: 1, ["--survivor", "1"])
            #expect(running.code == 1 && running.complains(of: "is in use by process"), "\(running.error)")
            cluster.kill([1, 2])
            let (identity, last) = try await inspection(cluster, 3)

            let data = cluster.path("1")
            let both = ["--survivor", "3", "--survivor", "1=\(data)"]
            let older = try await recover(cluster, node: 3, both + ["--confirm", identity])
            #expect(older.code == 1 && older.complains(of: "node 1 has a newer log", data), "\(older.error)")
            #expect(try await inspection(cluster, 3) == (identity, last))
            let newest = try await recover(
                cluster, node: 1, ["--survivor", "1", "--survivor", "3=\(cluster.path("3"))", "--output", "json"])
            #expect(newest.output.contains(#""isNewer" : false"#) && newest.output.contains(#""isDone" : false"#))

            let incomplete = cluster.path("incomplete")
            try FileManager.default.copyItem(atPath: cluster.path("1"), toPath: incomplete)
            try FileManager.default.removeItem(atPath: incomplete + "/OWNER")

            for (arguments, word) in [
                (["--survivor", "3", "--survivor", "1=\(incomplete)"], "its file OWNER is missing"),
                (["--survivor", "1"], "node 3"), (["--survivor", "3", "--survivor", "9"], "node 9 was not a member"),
                (["--survivor", "3", "--survivor", "2=\(data)"], "is not the data directory of node 2"),
                (["--survivor", "3", "--address", "nowhere"], "nowhere"),
                (["--survivor", "3", "--address", "wss://node-3/raft"], "does not begin with unix: or tcp:"),
                (["--survivor", "3", "--confirm", String(repeating: "0", count: 32)], "--confirm names 000"),
            ] {
                let wrong = try await recover(cluster, node: 3, arguments)
                #expect(wrong.code == 64 && wrong.complains(of: word), "\(arguments): \(wrong.error)")
            }
            for arguments in [[], ["--survivor", "x"], ["--survivor", "3", "--survivor", "3"]] {
                #expect(try await recover(cluster, node: 3, arguments).code == 64)
            }

            // A start moves the entries from the write-ahead log to LMDB, where they are corrupted below.
            try cluster.start(3)
            try await cluster.wait(for: 3)
            cluster.kill(3)
            // The mark is from a later start than the data.
            try FileManager.default.copyItem(atPath: cluster.path("3"), toPath: cluster.path("copy"))
            try cluster.start(3)
            try await cluster.wait(for: 3)
            cluster.kill(3)
            try FileManager.default.removeItem(atPath: cluster.path("3"))
            try FileManager.default.moveItem(atPath: cluster.path("copy"), toPath: cluster.path("3"))
            let amnesiac = try await recover(cluster, node: 3, ["--survivor", "3", "--confirm", identity])
            #expect(amnesiac.code == 65 && amnesiac.complains(of: "older than it was", "--accept amnesia"))

            try FileManager.default.copyItem(atPath: cluster.path("3"), toPath: cluster.path("keep"))
            let accepted = try await recover(
                cluster, node: 3, ["--survivor", "3", "--confirm", identity, "--accept", "amnesia"])
            #expect(accepted.code == 0 && accepted.output.contains("new cluster"), "\(accepted.error)")
            try cluster.start(3)
            #expect(try await cluster.leader(among: [3]) == 3)
            cluster.kill(3)
            try cluster.moveData("3", to: "recovered")
            try FileManager.default.moveItem(atPath: cluster.path("keep"), toPath: cluster.path("3"))

            let handle = try FileHandle(forUpdating: URL(filePath: cluster.path("3/raft.mdb")))
            let bytes = try #require(try handle.readToEnd())
            let place = try #require(bytes.range(of: Data("first".utf8))).lowerBound
            try handle.seek(toOffset: UInt64(place))
            try handle.write(contentsOf: Data("forst".utf8))
            try handle.close()
            let arguments = ["--survivor", "3", "--confirm", identity, "--accept", "amnesia"]
            let corrupt = try await recover(cluster, node: 3, arguments)
            #expect(corrupt.code == 1 && corrupt.complains(of: "is corrupt", "--accept corruption"), "\(corrupt.error)")
            let cut = try await recover(cluster, node: 3, arguments + ["--accept", "corruption"])
            #expect(cut.code == 0 && cut.output.contains("corrupt "), "\(cut.error)")
        }
    }
}
