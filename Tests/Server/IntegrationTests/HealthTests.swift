import Foundation
import NIOHTTP1
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("The health of a cluster", .slow)
    struct HealthTests {
        /// A cluster whose nodes serve probes, and tell no other node their addresses for clients.
        private struct Watched {
            let cluster: ProcessCluster
            private var ports: [Int: Int] = [:]

            init(_ settings: [String: String] = [:]) async throws {
                cluster = try ProcessCluster.make()
                cluster.set(settings.merging(["clients.advertise": "unix:/nowhere"]) { own, _ in own })
                // The advice must not depend on where the tests run.
                cluster.set(environment: ["KUBERNETES_SERVICE_HOST": "", "NOTIFY_SOCKET": ""])
                for id in 1...3 {
                    let port = try await freePort()
                    ports[id] = port
                    cluster.set(["metrics.listen": "tcp:127.0.0.1:\(port)"], of: [id])
                }
                try cluster.startAll()
            }

            /// Returns the status code and the body; nothing if the node does not listen.
            func get(_ path: String, of id: Int) async -> String {
                let answer = try? await sendHTTPRequest(.GET, path, to: ports[id] ?? 0)
                return answer.map { "\($0.status.code) \($0.text)" } ?? ""
            }

            func wait(for path: String, of id: Int, toHave text: String) async throws {
                try await waitUntil("\(path) of node \(id) has “\(text)”") { await get(path, of: id).contains(text) }
            }

            /// Waits until `raftctl status` with one endpoint prints a text, and returns all of its output.
            @discardableResult
            func status(at id: Int, has text: String) async throws -> String {
                try await poll("the status at node \(id) has “\(text)”") {
                    let output = try await cluster.raftctl(["status"], at: [id]).output
                    return output.contains(text) ? output : nil
                }
            }
        }

        @Test("One member shows all the others, also after the leader was killed and when the quorum is lost")
        func losses() async throws {
            let watched = try await Watched()
            let old = try await watched.cluster.leader()
            let survivor = old % 3 + 1
            let other = (old + 1) % 3 + 1
            let healthy = try await watched.status(at: survivor, has: "and the cluster can lose 1 more member\n\nNODE")
            #expect(healthy.contains(" is healthy: "))
            #expect(healthy.matches(of: /ready .* [1-9][0-9.]*[KM]iB .*iB/).count == 3, "\(healthy)")
            try await watched.wait(for: "/readyz", of: survivor, toHave: "200 node \(survivor) ")

            watched.cluster.kill(old)
            let degraded = try await watched.status(at: survivor, has: "cannot lose another member")
            #expect(degraded.contains(" is degraded: ") && degraded.contains("--config FILE_OF_NODE_\(old)\n"))
            #expect(try await watched.cluster.raftctl(["status", "--strict"], at: [survivor]).code == 9)
            try await watched.wait(for: "/metrics", of: survivor, toHave: "\nraft_writable 1\n")
            try await watched.wait(for: "/cluster.json", of: survivor, toHave: #""page":"http:"#)

            watched.cluster.kill(other)
            try await watched.status(at: survivor, has: "as far as node \(survivor) sees: the quorum is lost\n")
            try await watched.wait(for: "/readyz", of: survivor, toHave: "503 node \(survivor) knows no leader")
            #expect(try await watched.cluster.raftctl(["status"], at: [survivor]).code == 8)
            for name in ["raft_serves", "raft_writable", "raft_can_lose"] {
                try await watched.wait(for: "/metrics", of: survivor, toHave: "\n\(name) 0\n")
            }
            #expect(await watched.get("/livez", of: survivor) == "200 the node runs")
            try await watched.wait(for: "/cluster.json", of: survivor, toHave: #""level":"unavailable""#)
            // Only an event has a time.
            let nodes = "\(min(old, other)), \(max(old, other))"
            let event = #"no majority without nodes \#(nodes)","node":null,"severity":"critical","time":"#
            try await watched.wait(for: "/cluster.json", of: survivor, toHave: event)

            try watched.cluster.start(old)
            try await watched.wait(for: "/cluster.json", of: survivor, toHave: "the quorum is back")
        }

        @Test("A node that waits for its snapshot is not ready")
        func snapshot() async throws {
            let watched = try await Watched(["raft.snapshotRate": "64KiB", "raft.logPinned": "0"])
            let cluster = watched.cluster
            let leader = try await cluster.leader()
            let late = leader % 3 + 1
            let other = late % 3 + 1
            cluster.kill(late)
            let client = try cluster.client()
            for key in 1...8 { _ = try await client.put("\(key)", String(repeating: "x", count: 1 << 19)) }
            let written = try await cluster.wait(for: leader).commitIndex
            for id in [leader, other] {
                try await cluster.wait(for: id, toCatchUpWith: leader)
                try await waitUntil("node \(id) has removed these entries") {
                    #expect(try await cluster.raftctl(["--no-follow", "compact-log"], at: [id]).code == 0)
                    return try await cluster.wait(for: id).purgedIndex >= written
                }
            }
            try cluster.start(late)
            try await waitUntil("node \(late) receives the snapshot") {
                let answer = await watched.get("/readyz", of: late)
                #expect(!answer.hasPrefix("200"), "\(answer)")
                return answer.hasPrefix("503 node \(late) receives a snapshot: ")
            }
            try await watched.status(at: other, has: "warning: node \(late) receives a snapshot: ")
        }
    }
}
