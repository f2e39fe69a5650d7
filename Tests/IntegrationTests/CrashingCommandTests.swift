import Foundation
import RaftClient
import RaftCoding
import RaftCore
import RaftMembership
import Testing

/// Tests that a command at which every state machine crashes does not end the cluster.
extension RealProcesses {
    @Suite("A command that crashes real processes", .serialized)
    struct CrashingCommandTests {
        @Test("The nodes come back, say which entry and why, and serve again with a corrected program (C11, C12)")
        func crash() async throws {
            let cluster = try ProcessCluster(machine: "counter")
            var isGood = false
            defer { cluster.tearDown(keepFiles: !isGood) }
            cluster.program = "FragileDaemon"
            // Printing a backtrace would take seconds, and a busy host must cause no elections.
            for id in cluster.ids {
                cluster.environment[id] = ["SWIFT_BACKTRACE": "enable=no", "RAFTD_RAFT_ELECTION": "1s..2s"]
            }
            try cluster.startAll()
            _ = try await cluster.leader()
            let client = try cluster.client(timeout: .seconds(30))
            _ = try await client.propose(BinaryCoder.encode(Int.max))
            let lost = await #expect(throws: RaftError.self) { try await client.propose(BinaryCoder.encode(1)) }
            #expect(lost?.outcome == .unknown)

            let halts: [RaftStatus.Halt] = try await poll("the state machine of every node has halted", within: 120) {
                // As a supervisor does.
                for id in cluster.ids where cluster.nodes[id]?.isRunning == false { try cluster.start(id) }
                var halts: [RaftStatus.Halt] = []
                for id in cluster.ids {
                    guard let halt = try await cluster.status(of: id)?.halt else { return nil }
                    halts.append(halt)
                }
                return halts
            }
            #expect(Set(halts.map(\.index)).count == 1, "\(halts)")
            #expect(halts.allSatisfy { $0.reason.contains("ended 3 times") }, "\(halts)")
            _ = try await poll("every node has reported the crashes and the halt") {
                let logs = cluster.ids.map { cluster.log(of: $0) }
                let areComplete = logs.allSatisfy {
                    $0.contains("raft.machine.crashed") && $0.contains("raft.machine.halted")
                }
                return areComplete ? true : nil
            }
            // Until it has heard from all others, the leader looks for a node whose state machine works.
            _ = try await poll("the leader refuses commands because of its state machine") {
                let alone = try cluster.client([try await cluster.leader()], followsLeader: false)
                let refused = await #expect(throws: RaftError.self) { try await alone.propose(BinaryCoder.encode(1)) }
                await alone.close()
                #expect(refused?.outcome == .rejected)
                return refused?.code == .halted ? true : nil
            }
            #expect(try await client.metrics().contains("\nraft_halted_before_index \(halts[0].index)\n"))

            cluster.program = "CounterDaemon"
            for id in cluster.ids {
                let node = try #require(cluster.nodes[id])
                node.signal(SIGTERM)
                await node.waitForExit()
                try cluster.start(id)
            }
            // The corrected program has refused the command that was too large.
            let output = try await client.propose(BinaryCoder.encode(-1))
            let total = try output.withUnsafeBytes { try BinaryCoder.decode(Int.self, from: $0) }
            #expect(total == Int.max - 1)
            _ = try await poll("every state machine works") { () async throws -> Bool? in
                for id in cluster.ids {
                    guard let status = try await cluster.status(of: id), status.halt == nil,
                        status.appliedIndex > halts[0].index
                    else { return nil }
                }
                return true
            }
            await client.close()
            isGood = true
        }
    }
}
