import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

/// Tests that a write is acknowledged only after it is on disk. SIGKILL cannot show this, because the page cache
/// survives it. Here a preloaded library delays syncs or makes them fail, including LMDB's write of the meta page.
extension RealProcesses {
    @Suite("Real processes with faulty disks")
    struct DurabilityTests {
        /// Returns a running cluster whose nodes have the library. The files that control it are in `faults-ID`.
        private func start(size: Int, storages: [String] = ["lmdb"]) async throws -> ProcessCluster {
            let cluster = try ProcessCluster.make(size: size, storages: storages)
            let library = cluster.path("faults.so")
            let source = packageDirectory + "/Tests/Server/IntegrationTests/Faults/faults.c"
            let compiler = try ChildProcess(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"])
            try #require(try await compiler.waitForExit() == 0, "the fault library compiles")
            for id in cluster.ids {
                let faults = cluster.path("faults-\(id)")
                try FileManager.default.createDirectory(atPath: faults, withIntermediateDirectories: true)
                cluster.set(environment: ["LD_PRELOAD": library, "RAFT_FAULTS": faults], of: [id])
            }
            try cluster.startAll()
            try await cluster.leader()
            return cluster
        }

        @Test("No write is acknowledged while a sync is delayed (D1)", arguments: StorageMix.all)
        func heldSync(storages: [String]) async throws {
            let cluster = try await start(size: 1, storages: storages)
            let client = try cluster.client()
            let before = try await client.put("before", "1")
            try cluster.cause("hold")
            async let index = client.put("held", "2")
            try await waitUntil("a sync is held back") { cluster.faultsSeen().contains("held") }
            // That may have been a sync of the copy to LMDB.
            try await waitUntil("the write has arrived") {
                try await cluster.status(of: 1)?.lastIndex ?? .zero > before
            }
            // While the sync is delayed, the write is accepted but must never be committed.
            for _ in 0..<20 {
                let status = try #require(try await cluster.status(of: 1))
                #expect(status.commitIndex < status.lastIndex && status.flushedIndex < status.lastIndex)
            }
            let reader = try cluster.client()
            #expect(try await reader.get("held") == nil)
            try cluster.clear("hold")
            #expect(try await index > .zero)
            #expect(try await client.get("held") == "2")
        }

        @Test(
            "After a failed sync, also of the copy in LMDB, the node stops, and no acknowledged write is lost (D2)",
            .slow,
            arguments: StorageMix.all.map { ($0, false) } + [(["lmdb"], true)])
        func failedSync(storages: [String], onlyMeta: Bool) async throws {
            let cluster = try await start(size: 1, storages: storages)
            let client = try cluster.client()
            for number in 1...10 { _ = try await client.put("key\(number)", "\(number)") }
            if onlyMeta { try cluster.cause("only-meta") }
            try cluster.cause("fail")
            // This client does not retry, so it gets the outcome that the node reports.
            let unlucky = try cluster.client([1], timeout: .seconds(5))
            var acknowledged = 10
            if onlyMeta {
                // The write-ahead log has the write, so it is acknowledged, unless the copy of earlier ones has failed
                // already.
                if (try? await unlucky.put("key11", "11")) != nil { acknowledged += 1 }
            } else {
                await #expect(throws: RaftError.self) { _ = try await unlucky.put("unlucky", "x") }
            }
            let code = try await cluster.process(1).waitForExit()
            #expect(cluster.faultsSeen().contains(onlyMeta ? "failed meta" : "failed"))
            #expect(code != 0, "a node whose disk failed ends with an error")
            #expect(cluster.log(of: 1).contains("raft.storage.failed"))

            try cluster.clear("fail")
            if onlyMeta { try cluster.clear("only-meta") }
            try cluster.start(1)
            try await cluster.leader()
            let again = try cluster.client()
            #expect(try await again.list("key").count >= acknowledged)
            guard storages == ["lmdb"] else { return }
            #expect(cluster.log(of: 1).contains("raft.storage.repaired"), "the directory was copied and verified")
        }

        @Test("Writes are committed while one follower of two cannot sync, and wait while both cannot (L10)", .slow)
        func followersHeld() async throws {
            let cluster = try await start(size: 3)
            let leader = try await cluster.leader()
            let followers = cluster.ids.filter { $0 != leader }
            let client = try cluster.client()

            try cluster.cause("hold", at: followers[0])
            let before = try await client.put("with one held", "1")
            try cluster.cause("hold", at: followers[1])
            async let index = client.put("with two held", "2")
            try await waitUntil("both followers hold a sync") {
                followers.allSatisfy { cluster.faultsSeen(at: $0) != "" }
            }
            try await waitUntil("the write has arrived") {
                try await cluster.status(of: leader)?.lastIndex ?? .zero > before
            }
            for _ in 0..<20 {
                let status = try await cluster.wait(for: leader)
                #expect(status.commitIndex < status.lastIndex)
            }
            try cluster.clear("hold", at: followers[1])
            #expect(try await index > .zero)
            try cluster.clear("hold", at: followers[0])
        }
    }
}

extension ProcessCluster {
    fileprivate func cause(_ fault: String, at id: Int = 1) throws {
        try Data().write(to: URL(filePath: path("faults-\(id)/\(fault)")))
    }

    fileprivate func clear(_ fault: String, at id: Int = 1) throws {
        try FileManager.default.removeItem(atPath: path("faults-\(id)/\(fault)"))
    }

    fileprivate func faultsSeen(at id: Int = 1) -> String { contents(of: path("faults-\(id)/seen")) }
}
