import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

/// Tests that killed processes lose no acknowledged write.
extension RealProcesses {
    @Suite("Killing real processes")
    struct CrashTests {
        @Test(
            "No acknowledged write is lost while nodes are killed, at least half of them leaders (D1, V1, W1, C4)",
            arguments: StorageMix.all)
        func killUnderLoad(storages: [String]) async throws {
            let seed =
                UInt64(ProcessInfo.processInfo.environment["RAFT_SEED"] ?? "") ?? UInt64.random(in: 0...UInt64.max)
            var random = RandomNumbers(seed: seed)
            let cluster = try await ProcessCluster.started(storages: storages)
            let writers = 8
            let rounds = isProving ? 20 : 4
            var leadersKilled = 0
            let told = try await Writers.run((0..<writers).map { _ in try cluster.client() }) { writers in
                for round in 1...rounds {
                    try await writers.goOn()
                    let leader = try await cluster.leader()
                    let mustBeLeader = rounds / 2 - leadersKilled > rounds - round
                    let victim = mustBeLeader || random.next() % 3 > 0 ? leader : cluster.ids[Int(random.next() % 3)]
                    if victim == leader { leadersKilled += 1 }
                    cluster.kill(victim)
                    if random.next() % 2 == 0 { try await cluster.leader() }
                    try cluster.start(victim)
                }
            }

            let replay = Comment(rawValue: "RAFT_SEED=\(seed)")
            let found = try await cluster.client().list("w")
            // Every acknowledged write must exist with its value, and the writes of each writer must be in log order.
            for key in told.acknowledged.keys {
                try #require(found[key] == key.split(separator: "/").last.map(String.init), "\(key), \(replay)")
            }
            for writer in 0..<writers {
                let prefix = "w\(writer)/"
                let indices = told.acknowledged.filter { $0.key.hasPrefix(prefix) }
                    .map { (Int($0.key.dropFirst(prefix.count)) ?? 0, $0.value) }.sorted { $0.0 < $1.0 }.map(\.1)
                try #require(zip(indices, indices.dropFirst()).allSatisfy { $0 < $1 }, replay)
            }
            #expect(Set(told.acknowledged.values).count == told.acknowledged.count, "each write has its own index")
            // A rejected write was never appended, and one with an unknown outcome may exist.
            for key in found.keys where told.acknowledged[key] == nil {
                try #require(told.failed[key]?.outcome == .unknown, "\(key), \(replay)")
            }
            // No term has two leaders (§5.2, election safety).
            let leaders = try cluster.leadersByTerm()
            #expect(leaders.count >= rounds / 2 && leaders.values.allSatisfy { $0.count == 1 }, "\(leaders)")
        }
    }
}
