#if SQLite
import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import Testing

extension RealProcesses {
    @Suite("Real processes with different storages")
    struct MixedStorageTests {
        private func raftd(_ arguments: [String], node id: Int, of cluster: ProcessCluster) async throws -> Ran {
            try await Ran.program("raftd", arguments + ["--config", cluster.path("\(id).yaml")])
        }

        private func files(in directory: String) throws -> [String: Data] {
            try FileManager.default.subpathsOfDirectory(atPath: directory).reduce(into: [:]) {
                $0[$1] = try? Data(contentsOf: URL(filePath: "\(directory)/\($1)"))
            }
        }

        @Test(
            "A node that is set to another storage than its directory has says so, and changes nothing",
            arguments: [("sqlite", "lmdb"), ("lmdb", "sqlite"), ("sqlite", "memory")])
        func otherStorage(own: String, other: String) async throws {
            let cluster = try await ProcessCluster.started(size: 1, storages: [own])
            _ = try await cluster.client().put("key", "value")
            cluster.kill(1)
            let before = try files(in: cluster.path("1"))
            for command in [["check"], ["run"], ["recover", "--survivor", "1"]] {
                let ran = try await raftd(command + ["--set", "storage.module=\(other)"], node: 1, of: cluster)
                #expect(ran.code == 64, "\(ran.error)")
                #expect(ran.error.contains("has the storage \(own), but this node uses \(other)"), "\(ran.error)")
            }
            #expect(try files(in: cluster.path("1")) == before)
        }

        @Test("A cluster changes its storage one member at a time, and keeps its keys (M10)")
        func migration() async throws {
            let cluster = try await ProcessCluster.started()
            for id in cluster.ids {
                _ = try await cluster.client().put("key\(id)", "value")
                try await cluster.stop(id)
                try FileManager.default.moveItem(atPath: cluster.path("\(id)"), toPath: cluster.path("old-\(id)"))
                cluster.set(["storage.module": "sqlite"], of: [id])
                try cluster.start(id)
                try await cluster.wait(for: id, "votes again", within: .seconds(120)) {
                    $0.membership.isVoter($0.member)
                }
                try await cluster.settledLeader()
                #expect(contents(of: cluster.path("\(id)/STORAGE")) == "sqlite\n")
            }
            #expect(try await cluster.client().list("key").count == 3)
        }

        @Test("A recovery reads each survivor with the storage that its directory names (Q1)")
        func survivors() async throws {
            let cluster = try await ProcessCluster.started(storages: StorageMix.mixed)
            _ = try await cluster.client().put("first", "1")
            try await cluster.settledLeader()
            cluster.kill(2)
            _ = try await cluster.client([1, 3]).put("second", "2")
            cluster.killAll()
            let survivors = cluster.ids.flatMap { ["--survivor", "\($0)=\(cluster.path("\($0)"))"] }
            for (id, newer) in [(2, 2), (1, 0)] {
                let ran = try await raftd(["recover", "--output", "json"] + survivors, node: id, of: cluster)
                let report = try JSONSerialization.jsonObject(with: Data(ran.output.utf8)) as? [String: Any]
                let others = try #require(report?["survivors"] as? [[String: Any]], "\(ran.error)")
                #expect(others.map { $0["isCorrupt"] as? Bool } == [false, false])
                // Node 3 may be a pulse ahead of node 1.
                let compared = id == 1 ? others.prefix(1) : others[...]
                #expect(compared.count { $0["isNewer"] as? Bool == true } == newer)
            }
            let bare = try await Ran.program("raftd", ["inspect", cluster.path("1")])
            #expect(bare.complains(of: "has the storage sqlite", "--config"), "\(bare.error)")
        }

        @Test("The last node does not start without its write-ahead log, and a recovery keeps the rest (D11, Q1)")
        func lostWriteAheadLog() async throws {
            let cluster = try await ProcessCluster.started(size: 1, storages: ["sqlite"])
            _ = try await cluster.client().put("kept", "1")
            try await cluster.stop(1)
            try cluster.start(1)
            _ = try await cluster.client().put("lost", "2")
            cluster.kill(1)
            try FileManager.default.removeItem(atPath: cluster.path("1/raft.sqlite-wal"))

            #expect(try await raftd(["run"], node: 1, of: cluster).error.contains("-wal is corrupt or was removed"))
            let inspected = try await raftd(["inspect"], node: 1, of: cluster)
            #expect(inspected.code == 1 && inspected.output.contains("-wal is corrupt or was removed"))
            let recover = ["recover", "--survivor", "1"]
            let asked = try await raftd(recover, node: 1, of: cluster)
            let confirm = recover + ["--confirm", String(asked.error.dropLast().suffix(32))]
            #expect(try await raftd(confirm, node: 1, of: cluster).complains(of: "--accept corruption"))
            let done = try await raftd(confirm + ["--accept", "corruption"], node: 1, of: cluster)
            try #require(done.code == 0, "\(done.error)")
            try cluster.start(1)
            #expect(try await cluster.client().list("") == ["kept": "1"])
        }

        @Test("A backup of a node with LMDB is restored into SQLite (Q1)")
        func restore() async throws {
            let old = try await ProcessCluster.started(size: 1)
            _ = try await old.client().put("key", "value")
            try #require(try await old.raftctl(["backup", old.path("backup")]).code == 0)
            let cluster = try ProcessCluster.make(size: 1, storages: ["sqlite"])
            let restored = try await raftd(["restore", old.path("backup")], node: 1, of: cluster)
            try #require(restored.code == 0, "\(restored.error)")
            #expect(try await raftd(["inspect"], node: 1, of: cluster).output.contains("every checksum matches"))
            try cluster.start(1)
            #expect(try await cluster.client().get("key") == "value")
        }

        @Test("A log in SQLite keeps every write beside queries that reach maximumMemory")
        func heapLimit() async throws {
            let cluster = try await ProcessCluster.started(
                size: 1, storages: ["sqlite"], ["machine.module": "sql", "machine.sql.maximumMemory": "64MiB"])
            @Sendable func sql(_ text: String) async throws -> Ran {
                try await cluster.raftctl(["sql", "--timeout", "60s", text])
            }
            try #require(try await sql("CREATE TABLE t (value)").code == 0)
            let large = (1...24).map { "randomblob(\(4_000_000 + $0))" }.joined(separator: ", ")
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<3 {
                    group.addTask {
                        for _ in 0..<8 {
                            let ran = try await sql("SELECT length(max(\(large)))")
                            #expect(ran.error.contains("memory"), "\(ran.error)")
                        }
                    }
                }
                for _ in 0..<8 {
                    let ran = try await sql("INSERT INTO t VALUES ('\(String(repeating: "x", count: 100_000))')")
                    #expect(ran.code == 0, "\(ran.error)")
                }
                try await group.waitForAll()
            }
            try cluster.requireRunning(1)
            cluster.kill(1)
            try cluster.start(1)
            #expect(try await sql("SELECT count(*) n FROM t").output == "n\n8\n")
        }
    }
}
#endif
