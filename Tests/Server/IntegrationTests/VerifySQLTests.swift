#if SQLite
import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

@testable import RaftSQLite

extension Data {
    /// Renews the checksum of a page of a database, so that a change is not found as corruption.
    mutating func sealPage(containing offset: Int) {
        let start = offset - offset % PageChecksums.pageSize
        withUnsafeMutableBytes { (bytes: UnsafeMutableRawBufferPointer) in
            if let file = bytes.baseAddress { PageChecksums.seal(file + start, at: start) }
        }
    }
}

extension RealProcesses {
    @Suite("raftctl verify with the state machine sql")
    struct VerifySQLTests {
        @Test("One changed row on one member is found, set aside and repaired (C16, H4)")
        func changedRow() async throws {
            let cluster = try await ProcessCluster.started(["machine.module": "sql", "raft.scrubInterval": "0s"])
            func run(_ arguments: String...) async throws {
                let ran = try await cluster.raftctl(arguments)
                try #require(ran.code == 0, "\(arguments): \(ran.output) \(ran.error)")
            }
            try await run("sql", "CREATE TABLE user (name TEXT); INSERT INTO user VALUES ('Grace'), ('Lovelace')")
            try await run("verify")

            try await cluster.stop(3)
            let file = URL(filePath: cluster.path("3/state.sqlite"))
            var bytes = try Data(contentsOf: file)
            let name = try #require(bytes.range(of: Data("Lovelace".utf8)))
            bytes.replaceSubrange(name, with: "Loveless".utf8)
            bytes.sealPage(containing: name.lowerBound)
            try bytes.write(to: file)
            try cluster.start(3)
            try await cluster.settledLeader()

            let found = try await cluster.raftctl(["verify"], at: [1])
            #expect(found.code == 6 && found.complains(of: "diverges", "node 3"), "\(found.output) \(found.error)")
            try await waitUntil("node 3 reports it") { cluster.log(of: 3).contains("raft.state.diverged") }

            try await cluster.wait(for: 3, "is repaired") { $0.membership.audit[3]?.phase == .released }
            let rows = try await cluster.raftctl(["sql", "--consistency", "stale", "SELECT name FROM user"], at: [3])
            #expect(rows.output.contains("Lovelace"))
            let files = try FileManager.default.contentsOfDirectory(atPath: cluster.path("3"))
            let aside = try #require(files.first { $0.hasPrefix("diverged-") })
            let kept = try Data(contentsOf: URL(filePath: cluster.path("3/\(aside)")))
            #expect(kept.range(of: Data("Loveless".utf8)) != nil)

            #expect(try await cluster.raftctl(["status"]).output.contains("had diverged"))
            try await run("verify", "--clear")
            #expect(try await !cluster.raftctl(["status"]).output.contains("had diverged"))
        }

        @Test("inspect finds a corrupt page of an index, which no digest reads (C18)", .slow)
        func inspectIndex() async throws {
            let cluster = try await ProcessCluster.started(["machine.module": "sql"])
            let sql = "CREATE TABLE t (a); CREATE INDEX i ON t (upper(a)); INSERT INTO t VALUES ('needle')"
            try #require(try await cluster.raftctl(["sql", sql]).code == 0)
            try #require(try await cluster.raftctl(["verify"]).code == 0)
            try await cluster.stop(3)
            let file = URL(filePath: cluster.path("3/state.sqlite"))
            var bytes = try Data(contentsOf: file)
            bytes[try #require(bytes.range(of: Data("NEEDLE".utf8))).lowerBound] ^= 1
            try bytes.write(to: file)
            let settings = ["--config", cluster.path("3.yaml"), "--set", "machine.module=sql"]
            let ran = try await Ran.program("raftd", ["inspect", "--state"] + settings)
            #expect(ran.code == 1 && ran.output.contains("wrong checksum"), "\(ran)")
        }
    }
}
#endif
