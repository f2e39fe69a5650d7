import RaftCore
import RaftMembership
import RaftMemory
import TestHelpers
import Testing

@testable import CoreTestHelpers

/// Tests rule M10 with volumes that are put back. The nodes have no marks, which a volume would restore too.
@Suite("Restored volumes in a cluster within one process", .timeLimit(.minutes(1)))
struct RestoredVolumeTests {
    private let cluster: MemoryCluster

    init() {
        var options = RaftOptions()
        options.heartbeatInterval = .milliseconds(50)
        options.electionTimeout = .milliseconds(300) ... .milliseconds(600)
        cluster = MemoryCluster(options: options)
    }

    /// Stops a node, copies its volume, and lets its next run forward a command.
    private func takeColdCopy(of id: NodeID) async throws -> MemoryStorage {
        await cluster.stop(id)
        let copy = try MemoryStorage(copying: try #require(cluster.storages[id]))
        try await cluster.start(id)
        try await write(through: id)
        return copy
    }

    /// Waits until a command through this node succeeds. Meanwhile it restarts nodes that have stopped themselves, as a
    /// service manager does.
    private func write(through id: NodeID) async throws {
        _ = try await poll("a write through node \(id)") { () -> Int? in
            for other in cluster.ids where await cluster.nodes[other]?.status().failure != nil {
                await cluster.stop(other)
                try await cluster.start(other)
            }
            return try? await cluster.nodes[id]?.propose(1)
        }
    }

    /// Forms a cluster, and returns its leader and its followers once each has applied a command.
    private func form(_ ids: [NodeID]) async throws -> (leader: NodeID, followers: [NodeID]) {
        try await cluster.form(ids)
        for id in ids { try await write(through: id) }
        let leader = try await cluster.leader().status().node
        return (leader, ids.filter { $0 != leader })
    }

    private func member(_ id: NodeID) async throws -> Member { try #require(await cluster.nodes[id]?.status().member) }

    /// Waits until a node has stopped itself, and returns the code of its error.
    private func failure(of id: NodeID) async -> RaftError.Code? {
        try? await cluster.nodes[id]?.waitUntilStopped()?.code
    }

    @Test("Cold copies of all nodes keep their quorum, although two of them find their later runs (M10)", .slow)
    func coldCopies() async throws {
        let (leader, followers) = try await form([1, 2, 3])
        var copies: [NodeID: MemoryStorage] = [:]
        var members: [NodeID: Member] = [:]
        for id in followers {
            members[id] = try await member(id)
            copies[id] = try await takeColdCopy(of: id)
        }
        // The leader's copy is taken last, so it is the volume as it is now, with the commands of both later runs.
        try await write(through: leader)
        await cluster.stopAll()

        // One copy at a time, so that only the newest log can win an election. Both stop before either restarts.
        try await cluster.start(leader)
        for id in followers {
            try await cluster.start(id, storage: copies[id])
            #expect(await failure(of: id) == .amnesiac)
        }
        for id in cluster.ids { try await write(through: id) }
        for id in followers { #expect(try await member(id) == members[id]) }
        await cluster.stopAll()
    }

    @Test("One of two voters rejoins with its vote, while the other remembers its later run (M10)", .slow)
    func oneOfTwo() async throws {
        let id = try await form([1, 2]).followers[0]
        let former = try await member(id)
        let copy = try await takeColdCopy(of: id)
        await cluster.stop(id)

        try await cluster.start(id, storage: copy)
        for id in cluster.ids { try await write(through: id) }
        #expect(try await member(id) == former)
        await cluster.stopAll()
    }

    @Test("A voter whose copy knows only two voters rejoins a cluster that has grown to three (M10)", .slow)
    func grownSince() async throws {
        let id = try await form([1, 2]).followers[0]
        let copy = try await takeColdCopy(of: id)
        try await cluster.start(3)
        _ = try await cluster.change([.add(3, addresses: ["memory:3"])])
        try await write(through: 3)
        await cluster.stop(id)
        for other in cluster.ids { try await write(through: other) }

        try await cluster.start(id, storage: copy)
        #expect(await failure(of: id) == .amnesiac)
        await cluster.stop(id)
        let node = try await cluster.start(id)
        let next = try await member(id)
        try await node.wait(for: .membership("node \(id) votes again") { $0.isVoter(next) && $0.voters.count == 3 })
        try await write(through: id)
        await cluster.stopAll()
    }
}
