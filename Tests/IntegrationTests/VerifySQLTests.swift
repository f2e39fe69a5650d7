#if SQLite
import Foundation
import RaftClient
import RaftCore
import RaftProcesses
import Testing

extension RealProcesses {
    @Suite("raftctl verify with the state machine sql")
    struct VerifySQLTests {
        @Test("One changed row on one member is found, and the printed steps replace its database (C16)")
        func changedRow() async throws {
            let cluster = try await ProcessCluster.started(["machine.module": "sql"])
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
            try bytes.write(to: file)
            try cluster.start(3)
            try await cluster.settledLeader()

            let found = try await cluster.raftctl(["verify"], at: [1])
            #expect(found.code == 6 && found.complains(of: "diverges", "node 3"), "\(found.output) \(found.error)")
            #expect(found.output.contains("transfer-leader 1") && found.output.contains("Start node 3"))
            try await waitUntil("node 3 reports it") { cluster.log(of: 3).contains("raft.state.diverged") }

            try await run("transfer-leader", "1")
            try await run("compact-log")
            try await cluster.stop(3)
            try FileManager.default.moveItem(atPath: cluster.path("3"), toPath: cluster.path("wrong"))
            try cluster.start(3)
            try await cluster.wait(for: 3, "votes again") { $0.membership.isVoter($0.member) }
            try await run("verify")
        }
    }
}
#endif
