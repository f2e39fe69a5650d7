import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

/// Tests backups and restores with real processes (rule Q1).
extension RealProcesses {
    @Suite("Real processes, backed up and restored", .slow)
    struct BackupTests {
        private func object(_ ran: Ran) throws -> [String: Any] {
            try #require(JSONSerialization.jsonObject(with: Data(ran.output.utf8)) as? [String: Any], "\(ran.error)")
        }

        private func number(_ ran: Ran, _ name: String) throws -> Int {
            try #require(try object(ran)[name] as? NSNumber).intValue
        }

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

        @Test("A rejected restore or recovery changes no file of a killed node, and creates no directory (Q1)")
        func rejected() async throws {
            let cluster = try await filled(size: 1, keys: 8)
            try await cluster.output(of: "backup " + cluster.path("backup"))
            try await cluster.output(of: "put last write")
            cluster.kill(1)
            func files() throws -> [String: Data] {
                let names = try FileManager.default.subpathsOfDirectory(atPath: cluster.path("1"))
                return names.reduce(into: [:]) {
                    $0[$1] = try? Data(contentsOf: URL(filePath: cluster.path("1/" + $1)))
                }
            }
            let before = try files()
            let settings = ["--config", cluster.path("1.yaml")]
            let restore = ["restore", cluster.path("backup")] + settings
            #expect(try await Ran.program("raftd", restore).complains(of: "has data"))
            #expect(
                try await Ran.program("raftd", ["recover", "--survivor", "1"] + settings).complains(of: "--confirm"))
            #expect(try files().filter { before[$0.key] != $0.value }.map(\.key) == [] && files().count == before.count)
            try FileManager.default.removeItem(atPath: cluster.path("1"))
            #expect(try await Ran.program("raftd", restore).code == 65)
            #expect(!FileManager.default.fileExists(atPath: cluster.path("1")))
        }

        @Test("A restore reads a pipe, and names the compression of a file that it cannot read (Q1)")
        func piped() async throws {
            let cluster = try await filled(size: 1)
            try await cluster.output(of: "backup " + cluster.path("backup"))
            try await cluster.stop(1)
            try cluster.moveData("1", to: "lost")
            func restore(from command: String) async throws -> (code: Int32, error: String) {
                let line = "\(command) <\(cluster.path("backup")) | \"$0\" restore --config \(cluster.path("1.yaml")) -"
                let errors = cluster.path("errors-\(command.count)")
                let shell = try ChildProcess(
                    ["/bin/sh", "-c", line, programPath("raftd")], output: cluster.path("output"), errors: errors)
                return (try await shell.waitForExit(), contents(of: errors))
            }
            #expect(try await restore(from: "gzip").error.contains("standard input is compressed with gzip"))
            #expect(try await restore(from: "head -c 70000").error.contains("standard input is truncated"))
            #expect(try await restore(from: "cat").code == 0)
            #expect(!FileManager.default.fileExists(atPath: cluster.path("1/restore.input")))
            try cluster.start(1)
            #expect(try await cluster.output(of: "get key- --prefix --count --timeout 30s") == "150\n")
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

            try other.startAll()
            try await other.wait(for: 1, "has added the others") { $0.membership.voters == [1, 2, 3] }
            let copy = try other.client()
            let found = try await copy.list("")
            for key in before { #expect(found[key] == String(key.dropFirst("w0/".count))) }
            for number in 0..<150 { #expect(found["key-\(number)"]?.hasPrefix("\(number) x") == true) }
            _ = try await copy.put("after", "1")
            #expect(try await other.wait(for: 1).cluster?.description == identity)
        }

        @Test("A shortened or corrupt backup is refused with a one-line error that says where (Q1)")
        func corrupt() async throws {
            let cluster = try await filled(size: 1, keys: 300)
            let file = URL(filePath: cluster.path("backup"))
            #expect(try await cluster.raftctl(["backup", file.path]).code == 0)
            let whole = try Data(contentsOf: file)
            var flipped = whole
            flipped[whole.count / 2] ^= 4
            let fresh = try ProcessCluster.make(size: 1)
            for (bytes, words) in [
                (whole.dropLast(1000), "truncated: it ends at byte \(whole.count - 1000)"),
                (flipped, "is corrupt in chunk"), (Data("nothing of the kind".utf8), "is not a backup"),
            ] {
                try Data(bytes).write(to: file)
                let runs = [
                    try await cluster.raftctl(["backup", "--verify", file.path]),
                    try await Ran.program("raftd", ["restore", "--config", fresh.path("1.yaml"), file.path]),
                ]
                for ran in runs { #expect(ran.code == 1 && ran.complains(of: file.path, words), "\(ran.error)") }
            }
            #expect(!FileManager.default.fileExists(atPath: fresh.path("1")))
            let client = try cluster.client()
            #expect(try await client.list("key-").count == 300)
            for arguments in [["backup"], ["backup", "a", "--verify", "--force"]] {
                #expect(try await cluster.raftctl(arguments).code == 64)
            }
            let nowhere = try await cluster.raftctl(["backup", "/nonexistent/backup"])
            #expect(nowhere.code == 1 && nowhere.complains(of: "/nonexistent/backup"), "\(nowhere.error)")
        }
    }
}
