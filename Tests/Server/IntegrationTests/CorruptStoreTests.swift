import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("Corrupt files of the key-value store in real processes", .slow)
    struct CorruptStoreTests {
        /// A value that is too long to stay in memory.
        private let value = String(repeating: "precious", count: 100)

        /// Starts a cluster in which only the segments have the keys `long` and `short`.
        private func saved(size: Int, _ settings: [String: String] = [:]) async throws -> ProcessCluster {
            let cluster = try await ProcessCluster.started(size: size, settings)
            let client = try cluster.client()
            _ = try await client.put("long", value)
            let index = try await client.put("short", "1")
            for id in cluster.ids {
                try await cluster.wait(for: id, "has applied the puts") { $0.appliedIndex >= index }
                try #require(try await cluster.raftctl(["--no-follow", "compact-log"], at: [id]).code == 0)
            }
            // With its next command, a store lets go of the values that it has saved.
            _ = try await client.put("later", "2")
            return cluster
        }

        /// Changes one byte of `text` in the segment that has it, and returns the path of that file.
        @discardableResult
        private func flip(_ text: String, of id: Int, in cluster: ProcessCluster) throws -> String {
            let folder = cluster.path("\(id)/keyvalue")
            let places = try FileManager.default.contentsOfDirectory(atPath: folder).compactMap { name in
                let path = "\(folder)/\(name)"
                let found = FileManager.default.contents(atPath: path)?.range(of: Data(text.utf8))
                return found.map { (path: path, offset: $0.lowerBound) }
            }
            let place = try #require(places.first)
            let file = try FileHandle(forUpdating: URL(filePath: place.path))
            try file.seek(toOffset: UInt64(place.offset))
            try file.write(contentsOf: Data([0]))
            try file.close()
            return place.path
        }

        private func expectRepair(of path: String, on id: Int, in cluster: ProcessCluster) async throws {
            try await waitUntil("\(path) is replaced") { !FileManager.default.fileExists(atPath: path) }
            try await cluster.wait(for: id, "has resumed") { $0.halt == nil }
            #expect(try await cluster.client([id]).get("long", consistency: .stale) == value)
        }

        @Test("Members get a copy after verify, a command or a start has found a flipped byte (C18)")
        func repair() async throws {
            let cluster = try await saved(size: 3, ["raft.scrubInterval": "0s"])
            let first = try await cluster.leader()
            var path = try flip(value, of: first, in: cluster)
            let verified = try await cluster.raftctl(["verify"])
            #expect(verified.code == 7 && verified.output.contains(path), "\(verified.output)")
            try await expectRepair(of: path, on: first, in: cluster)

            let second = try await cluster.leader()
            path = try flip(value, of: second, in: cluster)
            // The outcome may be unknown, because the leader halts before it.
            _ = try await cluster.raftctl(["cas", "long", value, value])
            try await expectRepair(of: path, on: second, in: cluster)

            try await cluster.stop(second)
            path = try flip("short", of: second, in: cluster)
            try cluster.start(second)
            try await expectRepair(of: path, on: second, in: cluster)
            #expect(try await cluster.raftctl(["verify"]).code == 0)
        }

        @Test("A scrub has a follower repaired without an operator, and names the restore if all are corrupt (C19)")
        func scrub() async throws {
            let cluster = try await saved(size: 3, ["raft.scrubInterval": "2s"])
            let leader = try await cluster.leader()
            let follower = try #require(cluster.ids.first { $0 != leader })
            try await expectRepair(of: flip(value, of: follower, in: cluster), on: follower, in: cluster)

            // Nothing may be repaired in between.
            for id in cluster.ids { try await cluster.stop(id) }
            for id in cluster.ids { try flip(value, of: id, in: cluster) }
            try cluster.startAll()
            try await waitUntil("the status names the restore") {
                let output = try await cluster.raftctl(["status"]).output
                return output.contains("critical: the state of every member is corrupt")
                    && output.contains("restore --")
            }
            _ = try await cluster.client().put("other", "3")
        }

        @Test("The only member serves all other keys, and a recovery names the one that it drops (C18, Q1)")
        func recovery() async throws {
            let cluster = try await saved(size: 1)
            let path = try flip(value, of: 1, in: cluster)
            let read = try await cluster.raftctl(["--no-follow", "get", "long"])
            #expect(read.code == 3 && read.error.contains(path), "\(read.error)")
            #expect(try await cluster.raftctl(["verify"]).output.contains(path))
            try await waitUntil("the status shows it") { try await cluster.raftctl(["status"]).output.contains(path) }
            _ = try await cluster.client().put("later", "3")
            let identity = try #require(try await cluster.wait(for: 1).cluster)
            cluster.kill(1)

            let recover = [
                "recover", "--config", cluster.path("1.yaml"), "--survivor", "1", "--confirm", "\(identity)",
            ]
            let refused = try await Ran.program("raftd", recover)
            #expect(refused.code != 0 && refused.complains(of: #""long""#, "--accept corruption"), "\(refused.error)")
            let done = try await Ran.program("raftd", recover + ["--accept", "corruption"])
            #expect(done.code == 0 && done.output.contains(#"the key "long" is lost"#), "\(done.error)")
            try cluster.start(1)
            try await cluster.leader()
            #expect(try await cluster.client().list("") == ["short": "1", "later": "3"])
        }
    }
}
