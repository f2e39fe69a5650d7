import Foundation
import RaftClient
import RaftCore
import RaftKeyValue
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

/// Tests that a command of a client session is applied once, even if the node that received it is killed.
extension RealProcesses {
    @Suite("Client sessions with real processes")
    struct SessionTests {
        private static func compareAndSet(_ old: Int, _ new: Int) throws -> [UInt8] {
            try KeyValueCommand.compareAndSet(
                key: Array("counter".utf8), expected: Array("\(old)".utf8), new: Array("\(new)".utf8)
            ).encoded()
        }

        @Test("If the leader is killed before it answers, the repeated cas is applied once and succeeds (W4)", .slow)
        func killedBeforeTheAnswer() async throws {
            let cluster = try await ProcessCluster.started()
            let leader = try await cluster.leader()
            let client = try cluster.client(timeout: .seconds(30))
            _ = try await client.put("counter", "1")

            let session = try await client.openSession()
            let call = SessionCall(session: session.id, serial: 1, lowestUnanswered: 1)
            // The first attempt is applied, but its answer is lost, because the leader is killed.
            let command = try Self.compareAndSet(1, 2)
            let first = try await client.propose(command, as: call)
            cluster.kill(leader)
            // Repeat the command at the new leader. If it were applied again, it would find 2 and report a mismatch.
            let second = try await client.propose(command, as: call)
            #expect(first.output == second.output && first.index == second.index)
            #expect(try await client.get("counter") == "2")

            // The result also survives a snapshot, a compacted log and a restart of all nodes.
            try cluster.start(leader)
            _ = try await client.compact()
            cluster.killAll()
            try cluster.startAll()
            let third = try await client.propose(command, as: call)
            #expect(first.output == third.output && first.index == third.index)
        }

        @Test(
            "Each increment through a session is applied once, while leaders are killed (W4)",
            arguments: [isProving ? 3 : 1])
        func increments(kills: Int) async throws {
            let cluster = try await ProcessCluster.started()
            let client = try cluster.client(timeout: .seconds(60))
            let session = client.makeSession()
            _ = try await client.put("counter", "0")
            let counter = Task { () async throws -> Int in
                var value = 0
                while !Task.isCancelled {
                    // Each compare-and-set depends on the one before. It would fail if one were applied twice or not at
                    // all.
                    let output = try await session.propose(try Self.compareAndSet(value, value + 1))
                    let answer = try output.withUnsafeBytes { try KeyValueOutput(decoding: $0) }
                    guard case .transaction(let result) = answer, result.succeeded else {
                        Issue.record("expected \(value), found \(answer)")
                        break
                    }
                    value += 1
                }
                return value
            }
            for _ in 1...kills {
                let leader = try await cluster.leader()
                let before = try await client.get("counter")
                try await poll("the counter moves") {
                    try await client.get("counter") == before ? nil : true
                }
                cluster.kill(leader)
                try await cluster.leader(among: cluster.ids.filter { $0 != leader })
                try cluster.start(leader)
            }
            counter.cancel()
            // The pending call is cancelled. It may have been applied or not.
            let counted = try? await counter.value
            let found = try #require(Int(try await client.get("counter") ?? ""))
            if let counted { #expect(found == counted) }
            // The counter increased before each kill.
            #expect(found >= kills)
        }
    }
}
