import Foundation
import RaftClient
import RaftCoding
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

/// Tests that a command at which every state machine crashes does not end the cluster.
extension RealProcesses {
    @Suite("A command that crashes real processes", .slow)
    struct CrashingCommandTests {
        /// Starts three nodes, and proposes a command that crashes each until its state machine has halted.
        private func haltedCluster() async throws -> (ProcessCluster, RaftClient, [RaftStatus.Halt]) {
            let cluster = try ProcessCluster.make(program: "FragileDaemon")
            // Printing a backtrace would take seconds, and a busy host must cause no elections.
            cluster.set(
                ["machine.module": "counter", "raft.election": "1s..2s"], environment: ["SWIFT_BACKTRACE": "enable=no"])
            try cluster.startAll()
            try await cluster.leader()
            let client = try cluster.client(timeout: .seconds(30))
            _ = try await client.propose(BinaryCoder.encode(Int.max))
            let lost = await #expect(throws: RaftError.self) { try await client.propose(BinaryCoder.encode(1)) }
            #expect(lost?.outcome == .unknown)

            let halts: [RaftStatus.Halt] = try await poll(
                "the state machine of every node has halted", within: .seconds(120)
            ) {
                // As a supervisor does.
                for id in cluster.ids where !cluster.isRunning(id) { try cluster.start(id) }
                var halts: [RaftStatus.Halt] = []
                for id in cluster.ids {
                    guard let halt = try await cluster.status(of: id)?.halt else { return nil }
                    halts.append(halt)
                }
                return halts
            }
            return (cluster, client, halts)
        }

        @Test("An operator backs up the halted state, and skips the entry without a member that is offline (C22)")
        func skip() async throws {
            let (cluster, client, halts) = try await haltedCluster()
            let index = halts[0].index
            let skip = ["skip-entry", "\(index)"]
            try await cluster.leader()
            #expect(try await cluster.raftctl(["skip-entry", "\(index.previous)"]).code == 4)
            // The nodes have just restarted, so the leader may be new, or change. The command is idempotent.
            try await poll("the skip is prepared") { () -> Bool? in
                let prepared = try await cluster.raftctl(skip + ["--prepare"])
                if prepared.code != 0 { print("skip-entry --prepare is repeated: \(prepared.error)") }
                return prepared.code == 0 ? true : nil
            }
            #expect(try await client.backup(.stale).index == index.previous)
            #expect(try await cluster.raftctl(skip + ["--cancel"]).code == 0)

            let leader = try await cluster.leader()
            let offline = try #require(cluster.ids.first { $0 != leader })
            try await cluster.stop(offline)
            #expect(try await cluster.raftctl(skip + ["--accept-loss"]).code == 0)
            let output = try await client.propose(BinaryCoder.encode(-1))
            #expect(try BinaryCoder.decode(Int.self, from: output) == Int.max - 1)

            try await poll("the offline member has skipped the entry too") { () -> Bool? in
                if !cluster.isRunning(offline) { try cluster.start(offline) }
                return try await cluster.status(of: offline)?.standing.serves == true ? true : nil
            }
            let verified = try await cluster.raftctl(["verify"])
            #expect(verified.code == 0, "\(verified.output)\(verified.error)")
        }

        @Test("The nodes come back, say which entry and why, and serve again with a corrected program (C11, C12)")
        func crash() async throws {
            let (cluster, client, halts) = try await haltedCluster()
            #expect(Set(halts.map(\.index)).count == 1, "\(halts)")
            #expect(halts.allSatisfy { $0.reason.contains("crashed 3 times") }, "\(halts)")
            try await waitUntil("every node has reported the crashes and the halt") {
                cluster.ids.map(cluster.log).allSatisfy {
                    $0.contains("raft.machine.crashed") && $0.contains("raft.machine.halted")
                }
            }
            // Until it has heard from all others, the leader looks for a node whose state machine works.
            try await poll("the leader refuses commands because of its state machine") {
                let alone = try cluster.client([try await cluster.leader()], followsLeader: false)
                let refused = await #expect(throws: RaftError.self) { try await alone.propose(BinaryCoder.encode(1)) }
                #expect(refused?.outcome == .rejected)
                return refused?.code == .halted ? true : nil
            }
            #expect(try await client.metricsText().contains("\nraft_halted_before_index \(halts[0].index)\n"))

            cluster.set(program: try programPath("CounterDaemon"))
            for id in cluster.ids {
                try await cluster.stop(id)
                try cluster.start(id)
            }
            // The corrected program has refused the command that was too large.
            let output = try await client.propose(BinaryCoder.encode(-1))
            let total = try output.withUnsafeBytes { try BinaryCoder.decode(Int.self, from: $0) }
            #expect(total == Int.max - 1)
            for id in cluster.ids {
                try await cluster.wait(for: id, "applies commands") {
                    $0.halt == nil && $0.appliedIndex > halts[0].index
                }
            }
        }
    }
}
