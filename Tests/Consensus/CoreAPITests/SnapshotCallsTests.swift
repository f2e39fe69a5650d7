import RaftCore
import RaftMembership
import RaftMemory
import Testing

@testable import CoreTestHelpers

/// Tests snapshots of running nodes through the public type.
@Suite("Snapshots and compaction through the public API")
struct SnapshotCallsTests {
    private func options(retained: Int = 0) -> RaftOptions {
        var options = RaftOptions()
        options.snapshotEntries = 0
        options.logRetained = retained
        options.snapshotChunkBytes = 100
        options.logPinned = 0
        return options
    }

    @Test("A snapshot covers the applied entries and keeps a tail of the log, and compacting removes it (S1, S10)")
    func snapshotAndCompact() async throws {
        let cluster = MemoryCluster()
        var options = options(retained: 3)
        // No pulse may follow the snapshot.
        options.healthLimit = .seconds(86_400)
        let node = try await cluster.start(1, options)
        let early = await #expect(throws: RaftError.self) { try await node.snapshot() }
        #expect(early?.code == .snapshotFailed)
        try await node.bootstrap([1: "memory:1"])
        _ = try await node.waitForLeader()
        for number in 1...20 { _ = try await node.propose(number) }
        let snapshot = try await node.snapshot()
        let metrics = await node.status()
        #expect(snapshot.last.index == metrics.appliedIndex && metrics.snapshotIndex == snapshot.last.index)
        #expect(metrics.purgedIndex == LogIndex(snapshot.last.index.rawValue - 3))
        #expect(snapshot.configuration.membership == metrics.membership && snapshot.cluster == metrics.cluster)
        // There are no new entries, so the snapshot is the same.
        #expect(try await node.snapshot() == snapshot)
        #expect(try await node.compact() == snapshot.last.index)
        #expect(try await node.compact() == snapshot.last.index)
        _ = try await node.propose(21)
        #expect(try await node.compact() == snapshot.last.index.next)
        await cluster.stopAll()
    }

    @Test("A restarted node has the state of its snapshot and the later entries (S2, S4)", arguments: [0, 5])
    func restart(retained: Int) async throws {
        let storage = MemoryStorage()
        let cluster = MemoryCluster()
        var node = try await cluster.start(1, options(retained: retained), storage: storage)
        try await node.bootstrap([1: "memory:1"])
        _ = try await node.waitForLeader()
        for number in 1...10 { _ = try await node.propose(number) }
        try await node.snapshot()
        for number in 11...15 { _ = try await node.propose(number) }
        await cluster.stopAll()
        node = try await cluster.start(1, options(retained: retained), storage: storage)
        #expect(try await node.waitForLeader() == 1)
        #expect(try await node.read { $0.values } == Array(1...15))
        #expect(await node.status().membership.voters == [1])
        await cluster.stopAll()
    }

    @Test("A follower that lacks compacted entries gets the snapshot in chunks (S2, S5, S6)")
    func followerComesBack() async throws {
        let cluster = MemoryCluster()
        let storage = MemoryStorage()
        for id: NodeID in [1, 2] { try await cluster.start(id, options()) }
        try await cluster.start(3, options(), storage: storage)
        let all: [NodeID: String] = [1: "memory:1", 2: "memory:2", 3: "memory:3"]
        try await cluster.nodes[1]?.bootstrap(all)
        _ = try await cluster.propose(0)
        await cluster.stop(3)
        for number in 1...300 { _ = try await cluster.propose(number) }
        for id: NodeID in [1, 2] { try await cluster.nodes[id]?.compact() }
        let back = try await cluster.start(3, options(), storage: storage)
        let leader = try await cluster.leader()
        let target = await leader.status().commitIndex
        try await back.wait(for: .applied(target))
        #expect(try await back.read(.stale) { $0.values } == Array(0...300))
        #expect(await back.status().snapshotIndex > .zero)
        for number in 301...310 { _ = try await cluster.propose(number) }
        try await back.wait(for: .applied(await leader.status().commitIndex))
        await cluster.stopAll()
    }

    private struct Till: StateMachine, Codable {
        private(set) var total = 0
        mutating func apply(_ command: Int, at entry: EntryPosition) -> Int {
            total += command
            return total
        }
    }

    /// A later release. Its new property is not optional, so it cannot read the snapshots of `Till`.
    private struct DefectiveTill: StateMachine, Codable {
        static var name: String { "Till" }
        private(set) var total = 0
        private(set) var sales = 0
        mutating func apply(_ command: Int, at entry: EntryPosition) -> Int {
            sales += 1
            total += command
            return total
        }
    }

    @Test(
        "A state machine that cannot read a snapshot halts, and its node goes on until a corrected program starts (C11)"
    )
    func unreadable() async throws {
        let storage = MemoryStorage()
        func start<Machine: StateMachine>(_ machine: Machine) async throws -> Raft<Machine> {
            try await Raft.start(
                machine, as: 1, storage: .memory(storage), transport: .memory("1", on: MemoryNetwork()))
        }
        let former = try await start(Till())
        try await former.bootstrap([1: "memory:1"])
        try await former.waitForLeader()
        _ = try await former.propose(5)
        try await former.snapshot()
        await former.shutdown()

        let defective = try await start(DefectiveTill())
        let halted = try await defective.wait(for: RaftCondition("the state machine to halt") { $0.halt != nil })
        #expect(halted.halt?.reason.contains("lacks the field \"sales\" (if this release has added it") == true)
        try await defective.waitForLeader()
        #expect(await defective.status().failure == nil)
        await defective.shutdown()

        let corrected = try await start(Till())
        try await corrected.waitForLeader()
        #expect(try await corrected.propose(1) == 6)
        await corrected.shutdown()
    }

    @Test("A state machine without snapshots keeps its whole log, and a request for a snapshot fails")
    func withoutSnapshots() async throws {
        struct Silent: StateMachine {
            mutating func apply(_ command: Int, at entry: EntryPosition) -> Int { command }
        }
        var options = RaftOptions()
        options.snapshotEntries = 2
        let node = try await Raft.start(
            Silent(), as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()),
            options: options)
        try await node.bootstrap([1: "memory:1"])
        _ = try await node.waitForLeader()
        for number in 1...10 { _ = try await node.propose(number) }
        let error = await #expect(throws: RaftError.self) { try await node.snapshot() }
        #expect(error?.code == .snapshotFailed)
        #expect(await node.status().purgedIndex == .zero)
        await node.shutdown()
    }
}
