import RaftCore
import RaftMembership
import RaftMemory
import Testing

@testable import CoreTestHelpers

/// Tests rule M10 with nodes in one process.
@Suite("Lost data in a cluster within one process", .timeLimit(.minutes(1)))
struct MemoryAmnesiaTests {
    private func start(
        _ id: NodeID, _ storage: MemoryStorage, mark: MemoryMarkStore? = nil, on network: MemoryNetwork
    ) async throws -> Raft<Log> {
        try await Raft.start(
            Log(), as: id, storage: .memory(storage).marked(by: mark), transport: .memory("\(id)", on: network))
    }

    @Test("An emptied member comes back with a new incarnation, and votes again without an operator (M10)")
    func comesBack() async throws {
        let network = MemoryNetwork()
        let marks = [MemoryMarkStore(), MemoryMarkStore(), MemoryMarkStore()]
        var nodes: [Raft<Log>] = []
        for id in 1...3 {
            nodes.append(try await start(NodeID(UInt64(id)), MemoryStorage(), mark: marks[id - 1], on: network))
        }
        try await nodes[0].bootstrap([1: "memory:1", 2: "memory:2", 3: "memory:3"])
        try await write(7, through: nodes)
        let former = await nodes[2].status().member
        await nodes[2].shutdown()
        let others = Array(nodes[..<2])
        try await write(8, through: others)

        nodes[2] = try await start(3, MemoryStorage(), mark: marks[2], on: network)
        let third = nodes[2]
        let own = await third.status().member
        #expect(own.id == 3 && own.incarnation > former.incarnation)
        try await third.wait(for: .membership("node 3 votes again") { $0.isVoter(own) && !$0.isJoint })
        #expect(try marks[2].read()?.member == own)
        // Stop all three nodes, because the other voter alone has no quorum.
        await nodes[2].shutdown()
        nodes[2] = third
        try await write(9, through: others)
        for node in others { await node.shutdown() }
    }

    @Test(
        "If all nodes were emptied, a call to form a cluster fails at once, and says how to start as a new node (M10)"
    )
    func allEmptied() async throws {
        let network = MemoryNetwork()
        let marks = [MemoryMarkStore(), MemoryMarkStore(), MemoryMarkStore()]
        let members: [NodeID: String] = [1: "memory:1", 2: "memory:2", 3: "memory:3"]
        func startAll(_ storages: [MemoryStorage]) async throws -> [Raft<Log>] {
            var nodes: [Raft<Log>] = []
            for id in 1...3 {
                nodes.append(try await start(NodeID(UInt64(id)), storages[id - 1], mark: marks[id - 1], on: network))
            }
            return nodes
        }
        let first = try await startAll([MemoryStorage(), MemoryStorage(), MemoryStorage()])
        for node in first { try await node.bootstrap(members) }
        for node in first { await node.shutdown() }
        let emptied = [MemoryStorage(), MemoryStorage(), MemoryStorage()]
        for _ in 1...2 {
            let nodes = try await startAll(emptied)
            for node in nodes {
                let error = await #expect(throws: RaftError.self) { try await node.bootstrap(members) }
                #expect(
                    error?.code == .formation && error?.message.contains("to start as a new node") == true)
            }
            for node in nodes { await node.shutdown() }
        }
    }

    @Test("An empty node is accepted even if its id had a higher incarnation before (M11)")
    func replaced() async throws {
        let network = MemoryNetwork()
        var nodes: [Raft<Log>] = []
        for id in 1...3 { nodes.append(try await start(NodeID(UInt64(id)), MemoryStorage(), on: network)) }
        try await nodes[0].bootstrap([1: "memory:1", 2: "memory:2", 3: "memory:3"])
        try await write(7, through: nodes)
        let former = await nodes[2].status().member
        await nodes[2].shutdown()
        // The lowest possible incarnation, so that the result does not depend on chance.
        let empty = MemoryStorage()
        try empty.commit([StorageBatch(hardState: HardState(member: Member(id: 3, incarnation: 1)))])
        let third = try await start(3, empty, on: network)
        nodes[2] = third
        let own = try await poll("node 3 is accepted") {
            let metrics = await third.status()
            return metrics.membership.slot(of: metrics.member) == nil ? nil : metrics.member
        }
        #expect(own.incarnation > former.incarnation)
        for node in nodes { await node.shutdown() }
    }

    private func write(_ value: Int, through nodes: [Raft<Log>]) async throws {
        _ = try await poll("\(value) is written") {
            for node in nodes where (try? await node.propose(value)) != nil { return true }
            return nil
        }
    }

    @Test("An emptied node without a cluster starts, but the only voter on older data does not (M10)")
    func nobodyLeft() async throws {
        let network = MemoryNetwork()
        let mark = MemoryMarkStore()
        await (try start(1, MemoryStorage(), mark: mark, on: network)).shutdown()
        let former = try mark.read()?.member
        await (try start(1, MemoryStorage(), mark: mark, on: network)).shutdown()
        #expect(try mark.read()?.member != former)

        let storage = MemoryStorage()
        let other = MemoryMarkStore()
        let node = try await start(2, storage, mark: other, on: network)
        try await node.bootstrap([2: "memory:2"])
        await node.shutdown()
        let old = try MemoryStorage(copying: storage)
        await (try start(2, storage, mark: other, on: network)).shutdown()
        let older = await #expect(throws: StorageError.self) { try await start(2, old, mark: other, on: network) }
        #expect(older?.code == .amnesiac)
        // The storage that the node used last is still valid.
        await (try start(2, storage, mark: other, on: network)).shutdown()
    }

    @Test("The old data may be put back until the cluster has accepted the new incarnation (M10)")
    func emptied() async throws {
        let network = MemoryNetwork()
        let storage = MemoryStorage()
        let mark = MemoryMarkStore()
        for round in 1...2 {
            let node = try await start(1, storage, mark: mark, on: network)
            try await node.bootstrap([1: "memory:1"])
            _ = try await poll("it leads") { await node.status().role == .leader ? true : nil }
            #expect(try await node.propose(round) == round)
            await node.shutdown()
            #expect(try mark.read()?.startCounter == UInt64(round))
        }
        let later = try await start(1, MemoryStorage(), mark: mark, on: network)
        #expect(try await later.status().member != mark.read()?.member)
        await later.shutdown()
        let node = try await start(1, storage, mark: mark, on: network)
        _ = try await poll("it leads again") { await node.status().role == .leader ? true : nil }
        await node.shutdown()
    }

    @Test("A node with older data and no mark learns from its leader what it has lost, and rejoins (L3, M10)")
    func rolledBack() async throws {
        let network = MemoryNetwork()
        let storages = [MemoryStorage(), MemoryStorage(), MemoryStorage()]
        var nodes: [Raft<Log>] = []
        for id in 1...3 as ClosedRange<UInt64> {
            nodes.append(try await start(NodeID(id), storages[Int(id) - 1], on: network))
        }
        try await nodes[0].bootstrap([1: "memory:1", 2: "memory:2", 3: "memory:3"])
        let third = nodes[2]
        _ = try await poll("node 3 belongs to the cluster") {
            await third.status().membership.members.isEmpty ? nil : true
        }
        await third.shutdown()
        try await write(5, through: Array(nodes[..<2]))
        let old = try MemoryStorage(copying: storages[2])
        // The node runs, and then starts with its earlier data.
        let again = try await start(3, storages[2], on: network)
        try await write(6, through: Array(nodes[..<2]))
        _ = try await poll("node 3 has acknowledged the write") { [nodes] () -> Bool? in
            for node in nodes[..<2] {
                let status = await node.status()
                if status.peers.contains(where: { $0.id == 3 && $0.matchIndex == status.lastIndex }) { return true }
            }
            return nil
        }
        await again.shutdown()
        let amnesiac = try await start(3, old, on: network)
        let end = try await amnesiac.waitUntilStopped()
        #expect(end?.code == .amnesiac)
        #expect(end?.message.contains("which this node had acknowledged") == true, "\(end?.message ?? "")")
        try await write(7, through: Array(nodes[..<2]))
        let former = await amnesiac.status().member
        await amnesiac.shutdown()
        // The node has begun another incarnation since.
        let later = try await start(3, old, on: network)
        let own = await later.status().member
        #expect(own.incarnation > former.incarnation)
        _ = try await poll("node 3 is accepted") {
            await later.status().membership.slot(of: own) == nil ? nil : true
        }
        await later.shutdown()
        for node in nodes[..<2] { await node.shutdown() }
    }
}

extension MemoryStorage {
    /// Creates a copy of a storage that has no snapshot.
    convenience init(copying storage: any LogStorage) throws {
        self.init()
        let recovered = try storage.recover()
        var next: LogIndex = 1
        while next <= recovered.terms.last.index {
            let batch = try storage.entries(in: next..<recovered.terms.last.index.next, maxBytes: .max)
            try commit([StorageBatch(entries: batch)])
            next = batch.lastIndex.next
        }
        try commit([StorageBatch(hardState: recovered.hardState)])
    }
}
