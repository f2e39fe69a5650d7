import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("raftctl verify with real processes")
    struct VerifyTests {
        @Test("Key-value stores are equal whether they come from the log or a snapshot (C16)", .slow)
        func keyValue() async throws {
            let cluster = try await ProcessCluster.started(size: 2, spares: 1)
            func write(_ round: Int) async throws {
                let large = String(repeating: "x", count: 300)
                for command in [["put", "a", large], ["put", "b\(round)", "1", "--ttl", "1h"], ["delete", "a"]] {
                    try #require(try await cluster.raftctl(command).code == 0)
                }
            }
            try await write(1)
            try #require(try await cluster.raftctl(["compact-log"]).code == 0)
            try await cluster.add(3)
            try await write(2)

            let ran = try await cluster.raftctl(["verify", "--output", "json"], at: [3])
            #expect(ran.code == 0, "\(ran.output) \(ran.error)")
            let object = try JSONSerialization.jsonObject(with: Data(ran.output.utf8)) as? [String: Any]
            #expect(object?["result"] as? String == "equal" && object?["groups"] as? [[Int]] == [[1, 2, 3]])
            #expect(cluster.log(of: 3).contains("raft.snapshot.installed"))
        }
    }
}
