import Foundation
import RaftClient
import RaftCoding
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

/// Rules C9 and C10 with real processes. `StockDaemon` has the releases of the guide "Changing a state machine" as
/// modules.
extension RealProcesses {
    @Suite("Rolling upgrades of real processes")
    struct UpgradeTests {
        /// A command of the state machine's second release.
        private enum Command: Codable {
            case deliver(item: String, amount: Int)
            case setPrice(item: String, price: Int)
        }

        private static let deliver = Command.deliver(item: "a", amount: 1)
        private static let setPrice = Command.setPrice(item: "a", price: 7)

        /// Proposes both commands again and again, and returns how often the old one was applied.
        private func load(_ client: RaftClient) -> Task<Int, Never> {
            Task {
                var delivered = 0
                while !Task.isCancelled {
                    if (try? await client.propose(try BinaryCoder.encode(Self.deliver))) != nil { delivered += 1 }
                    _ = try? await client.propose(try BinaryCoder.encode(Self.setPrice))
                }
                return delivered
            }
        }

        /// Starts the nodes again one after another, with this release of the state machine.
        private func restart(_ ids: [Int], of cluster: ProcessCluster, machine: String) async throws {
            for id in ids {
                try await cluster.stop(id)
                cluster.set(["machine.module": machine], of: [id])
                try cluster.start(id)
                try await cluster.wait(for: id)
                try await cluster.leader()
            }
        }

        /// Returns the position and the checksum of each node's state, after all of them have applied the same entries.
        private func states(_ cluster: ProcessCluster) async throws -> Set<SnapshotID> {
            try await cluster.settledLeader()
            var states: Set<SnapshotID> = []
            for id in cluster.ids {
                let client = try cluster.client([id], followsLeader: false)
                states.insert(try await client.beginBackup(stale: true).snapshot.id)
            }
            return states
        }

        @Test("The new command is taken as soon as all nodes know it, and all states are equal (C9, C10)", .slow)
        func upgrade() async throws {
            let cluster = try await ProcessCluster.started(program: "StockDaemon", ["machine.module": "first"])
            let client = try cluster.client()
            let load = load(client)
            try await restart([1, 2], of: cluster, machine: "second")
            let refused = await #expect(throws: RaftError.self) {
                try await client.propose(try BinaryCoder.encode(Self.setPrice))
            }
            #expect(refused?.outcome == .rejected)
            try await restart([3], of: cluster, machine: "second")
            try await waitUntil("the new version is in use") {
                try await cluster.status(of: 1)?.membership.machineVersion == 2
            }
            try await poll("the new command is taken") {
                try? await client.propose(try BinaryCoder.encode(Self.setPrice))
            }
            load.cancel()
            #expect(await load.value > 0)
            // An election between two backups adds an entry.
            try await waitUntil("all states are equal") { try await states(cluster).count == 1 }
        }
    }
}
