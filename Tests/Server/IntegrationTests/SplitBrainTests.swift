import Foundation
import NIOHTTP1
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("Replaced hosts and restored backups cause no split brain", .slow)
    struct SplitBrainTests {
        /// The port for probes of each node.
        private let ports: [Int]

        init() async throws { ports = [try await freePort(), try await freePort(), try await freePort()] }

        /// Kills a node, and deletes its data and its mark.
        private func wipe(_ id: Int, of cluster: ProcessCluster) throws {
            cluster.kill(id)
            for suffix in ["", ".mark"] { try FileManager.default.removeItem(atPath: cluster.path("\(id)" + suffix)) }
        }

        private func waitUntilVoting(_ id: Int, of cluster: ProcessCluster) async throws {
            try await waitUntil("node \(id) passes /readyz?voter") {
                (try? await sendHTTPRequest(.GET, "/readyz?voter", to: ports[id - 1]))?.status.code == 200
            }
        }

        private func start(size: Int = 3, spares: Int = 0, _ settings: [String: String] = [:]) throws -> ProcessCluster
        {
            let cluster = try ProcessCluster.make(size: size, spares: spares)
            cluster.set(settings)
            for id in 1...3 { cluster.set(["metrics.listen": "tcp:127.0.0.1:\(ports[id - 1])"], of: [id]) }
            try cluster.startAll()
            return cluster
        }

        @Test("A wiped founder rejoins the cluster that has grown from it, and the status warns of its bootstrap (M9)")
        func wipedFounder() async throws {
            let cluster = try start(size: 1, spares: 2)
            try await cluster.leader()
            for id in cluster.spares { try await cluster.add(id) }
            try await cluster.output(of: "put owner first")
            let identity = try await cluster.wait(for: 1).cluster
            #expect(try await cluster.output(of: "status").contains("node 1 still bootstraps at each start"))

            try wipe(1, of: cluster)
            cluster.set(["raft.bootstrapDelay": "20s"])
            try cluster.start(1)
            try await waitUntilVoting(1, of: cluster)
            #expect(try await cluster.wait(for: 1).cluster == identity)
            #expect(cluster.log(of: 1).contains("raft.formation.rejected"))
        }

        @Test("A backup that is restored on every member serves nowhere, until two of them are wiped (M12)")
        func restoredEverywhere() async throws {
            let cluster = try start(["bootstrap": "false"])
            #expect(try await cluster.raftctl(["bootstrap"], at: [2]).complains(of: "node 1 forms the cluster"))
            try await cluster.output(of: "bootstrap --timeout 30s")
            try await cluster.output(of: "put a old")
            try await cluster.output(of: "backup \(cluster.path("backup"))")
            for id in cluster.ids {
                try await waitUntilVoting(id, of: cluster)
            }
            for id in cluster.ids {
                try wipe(id, of: cluster)
                let restore = ["restore", "--config", cluster.path("\(id).yaml"), cluster.path("backup")]
                try #require(try await Ran.program("raftd", restore).code == 0)
            }
            try cluster.startAll()
            try await cluster.wait(for: 1, "has met both others") { $0.namesakes.count == 2 }
            for id in cluster.ids {
                let read = ["get", "a", "--consistency", "stale", "--no-follow", "--timeout", "300ms"]
                try await cluster.wait(for: id)
                #expect(try await cluster.raftctl(read, at: [id]).code == 3)
            }
            for endpoints in [[1], [3, 2, 1]] {
                let status = try await cluster.raftctl(["status"], at: endpoints)
                #expect(status.code == 6 && status.output.hasPrefix("cluster test is unavailable"))
                let named = cluster.ids.filter { status.output.contains("move away \(cluster.path("\($0)")) and ") }
                #expect(named == [2, 3], "\(status.output)")
            }
            #expect(try await cluster.raftctl(["verify"]).code == 6)

            for id in [2, 3] {
                try wipe(id, of: cluster)
                try cluster.start(id)
            }
            for id in cluster.ids { try await waitUntilVoting(id, of: cluster) }
            #expect(try await cluster.raftctl(["get", "a"], at: [3]).output == "old")
            #expect(try await cluster.raftctl(["verify"]).code == 0)
        }

        @Test("A namesake is critical in the status of a cluster that serves, but leaves it ready (M9)")
        func namesake() async throws {
            let cluster = try start(size: 1, spares: 1)
            try await cluster.leader()
            cluster.set(["members": "2=\(cluster.peerAddress(2))", "bootstrap": "true"], of: [2])
            try cluster.start(2)
            try await waitUntilVoting(2, of: cluster)
            let both = try await cluster.raftctl(["status"], at: [1, 2])
            #expect(both.code == 6 && both.output.hasPrefix("cluster test is degraded: split brain"))

            // A leader finds it by itself, if its settings list it.
            cluster.kill(1)
            cluster.set(["members": "1=\(cluster.peerAddress(1)),2=\(cluster.peerAddress(2))"], of: [1])
            try cluster.start(1)
            try await cluster.wait(for: 1, "has found node 2") { !$0.namesakes.isEmpty }
            let one = try await cluster.raftctl(["status"], at: [1])
            #expect(one.code == 6 && one.output.contains("critical: split brain: node 2"))
            try await waitUntilVoting(1, of: cluster)
        }

        @Test("Each host is replaced under load as soon as the last one votes, and no write is lost (M10)")
        func replacedHosts() async throws {
            let cluster = try start()
            for id in cluster.ids { try await waitUntilVoting(id, of: cluster) }
            let outcomes = try await Writers.run([try cluster.client(), try cluster.client()]) { writers in
                try await writers.goOn()
                for id in [3, 2, 1] {
                    try wipe(id, of: cluster)
                    try cluster.start(id)
                    try await waitUntilVoting(id, of: cluster)
                }
                try await writers.goOn()
            }
            let stored = Set(
                try await cluster.output(of: "list w").split(separator: "\n").map { $0.prefix { $0 != "\t" } })
            #expect(outcomes.acknowledged.keys.allSatisfy { stored.contains($0[...]) })
        }

        @Test("Each node moves to a new address as soon as the last one passes the voter's probe (M8)")
        func movedNodes() async throws {
            let cluster = try start()
            for id in cluster.ids { try await waitUntilVoting(id, of: cluster) }
            for id in [3, 2, 1] {
                let address = cluster.address("\(id).moved")
                cluster.kill(id)
                cluster.set(["transport.listen": address, "transport.advertise": address], of: [id])
                try cluster.start(id)
                try await waitUntilVoting(id, of: cluster)
                #expect(try await cluster.wait(for: id).membership.members[id - 1].addresses == [address])
            }
            try await cluster.output(of: "put a 1")
        }

        @Test("A copy of a data directory at a new address is not recorded, and fails the voter's probe (N6)")
        func clone() async throws {
            let cluster = try start()
            for id in cluster.ids { try await waitUntilVoting(id, of: cluster) }
            cluster.kill(3)
            try cluster.moveData("3", to: "original")
            for suffix in ["", ".mark"] {
                try FileManager.default.copyItem(
                    atPath: cluster.path("original" + suffix), toPath: cluster.path("3" + suffix))
            }
            let leader = try await cluster.leader(among: [1, 2])
            let address = cluster.address("3.moved")
            cluster.set(["transport.listen": address, "transport.advertise": address], of: [3])
            try cluster.start(3)
            // A node that has really moved is recorded at its first or second advertisement.
            try await waitUntil("node 3 has run for a while") {
                let metrics = try? await sendHTTPRequest(.GET, "/metrics", to: ports[2]).text
                return metrics?.firstMatch(of: /\nraft_uptime_seconds\S* ([4-9]|\d\d)/) != nil
            }
            #expect(try await cluster.wait(for: leader).membership.members[2].addresses == [cluster.peerAddress(3)])
            #expect(try await sendHTTPRequest(.GET, "/readyz?voter", to: ports[2]).status.code == 503)
            #expect(try await cluster.output(of: "status").contains("cannot lose another member"))
            try await cluster.output(of: "member address 3=\(address)")
            try await waitUntilVoting(3, of: cluster)
        }
    }
}
