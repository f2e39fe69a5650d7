import Foundation
import RaftClient
import RaftCoding
import RaftCore
import RaftMembership
import Testing

/// Rules C9 and C10 with real processes. `StockDaemon` has the releases of the guide "Changing a state machine" as
/// modules.
extension RealProcesses {
    @Suite("Rolling upgrades of real processes", .serialized)
    struct UpgradeTests {
        /// A command of the state machine's second release.
        private enum Command: Codable {
            case deliver(item: String, amount: Int)
            case setPrice(item: String, price: Int)
        }

        private static let deliver = Command.deliver(item: "a", amount: 1)
        private static let setPrice = Command.setPrice(item: "a", price: 7)

        /// Proposes both commands again and again, and returns how often each was applied.
        private func load(_ client: RaftClient) -> Task<(delivered: Int, priced: Int), Never> {
            Task {
                var (delivered, priced) = (0, 0)
                while !Task.isCancelled {
                    if (try? await client.propose(try BinaryCoder.encode(Self.deliver))) != nil { delivered += 1 }
                    if (try? await client.propose(try BinaryCoder.encode(Self.setPrice))) != nil { priced += 1 }
                }
                return (delivered, priced)
            }
        }

        /// Starts the nodes again one after another, with this release of the state machine.
        private func restart(_ ids: [Int], of cluster: ProcessCluster, machine: String) async throws {
            for id in ids {
                try await cluster.restart(id, machine: machine)
                try await cluster.answers(id)
                _ = try await cluster.leader()
            }
        }

        /// Returns the position and the checksum of each node's state, after all of them have applied the same entries.
        private func states(_ cluster: ProcessCluster) async throws -> Set<SnapshotID> {
            _ = try await poll("all nodes have applied the same entries") { () async throws -> Bool? in
                var applied: Set<LogIndex> = []
                for id in cluster.ids {
                    guard let status = try await cluster.status(of: id) else { return nil }
                    applied.formUnion([status.appliedIndex, status.lastIndex])
                }
                return applied.count == 1 ? true : nil
            }
            var states: Set<SnapshotID> = []
            for id in cluster.ids {
                let client = try cluster.client([id], followsLeader: false)
                states.insert(try await client.beginBackup(stale: true).snapshot.id)
                await client.close()
            }
            return states
        }

        @Test("The new command is taken as soon as all nodes know it, and all states are equal (C9, C10)")
        func upgrade() async throws {
            let cluster = try ProcessCluster(program: "StockDaemon", machine: "first")
            var isGood = false
            defer { cluster.tearDown(keepFiles: !isGood) }
            try cluster.startAll()
            _ = try await cluster.leader()
            let client = try cluster.client()
            let load = load(client)
            try await restart([1, 2], of: cluster, machine: "second")
            let refused = await #expect(throws: RaftError.self) {
                try await client.propose(try BinaryCoder.encode(Self.setPrice))
            }
            #expect(refused?.outcome == .rejected)
            try await restart([3], of: cluster, machine: "second")
            _ = try await poll("the new version is in use") {
                try await cluster.status(of: 1)?.membership.machineVersion == 2 ? true : nil
            }
            _ = try await poll("the new command is taken") {
                try? await client.propose(try BinaryCoder.encode(Self.setPrice))
            }
            load.cancel()
            #expect(await load.value.delivered > 0)
            await client.close()
            // An election between two backups adds an entry.
            _ = try await poll("all states are equal") { try await states(cluster).count == 1 ? true : nil }
            isGood = true
        }

        @Test("Before the new version is in use, all nodes can go back to the former release (C10)")
        func rollback() async throws {
            let cluster = try ProcessCluster(program: "StockDaemon", machine: "first")
            var isGood = false
            defer { cluster.tearDown(keepFiles: !isGood) }
            try cluster.startAll()
            _ = try await cluster.leader()
            let client = try cluster.client()
            let load = load(client)
            try await restart([1, 2], of: cluster, machine: "second")
            try await restart([1, 2], of: cluster, machine: "first")
            load.cancel()
            let (delivered, priced) = await load.value
            #expect(delivered > 0 && priced == 0)
            await client.close()
            // An election between two backups adds an entry.
            _ = try await poll("all states are equal") { try await states(cluster).count == 1 ? true : nil }
            isGood = true
        }
    }
}
