import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

/// Tests rule M10 with real processes and directories.
extension RealProcesses {
    @Suite("Real processes with lost or outdated data")
    struct AmnesiaTests {
        @Test("If data and mark are both outdated, the other members detect it (M10)", .slow)
        func withItsMark() async throws {
            let cluster = try await ProcessCluster.started()
            let leader = try await cluster.settledLeader()
            let victim = leader % 3 + 1
            let others = cluster.ids.filter { $0 != victim }
            let client = try cluster.client(others)
            for number in 1...10 { _ = try await client.put("first/\(number)", "\(number)") }

            try await cluster.stop(victim)
            try FileManager.default.copyItem(atPath: cluster.path("\(victim)"), toPath: cluster.path("copy"))
            try FileManager.default.copyItem(atPath: cluster.path("\(victim).mark"), toPath: cluster.path("copy.mark"))
            try cluster.start(victim)
            _ = try await client.put("second", "1")
            try await cluster.settledLeader()
            try await cluster.stop(victim)
            try cluster.moveData("\(victim)", to: "lost")
            try cluster.moveData("copy", to: "\(victim)")

            try cluster.start(victim)
            _ = try await poll("node \(victim) votes and stores again") { () -> Bool? in
                // It exits if the leader is still the one to which it has acknowledged the lost entries.
                if let code = try cluster.process(victim).exitCode {
                    #expect(code == 70)
                    try cluster.start(victim)
                }
                guard let status = try await cluster.status(of: victim) else { return nil }
                return status.membership.isVoter(status.member) && status.standing.stores ? true : nil
            }
            #expect(others.contains { cluster.log(of: $0).contains("another process had the same start number") })
            try await cluster.wait(for: victim, toCatchUpWith: leader)
            _ = try await client.put("third", "1")
            #expect(try await client.list("first/").count == 10)
        }
    }
}
