import RaftCore
import RaftMembership
import RaftMemory
import Synchronization
import TestHelpers
import Testing

@testable import CoreTestHelpers

/// Tests the public type with modules in one process.
@Suite("A cluster within one process")
struct MemoryClusterTests {
    @Test("It forms, applies commands in order, and reads are linearizable", arguments: [true, false])
    func lifeOfACluster(inline: Bool) async throws {
        let cluster = MemoryCluster(isInline: inline)
        let leader = try await cluster.form()
        for number in 1...100 { #expect(try await leader.propose(number) == number) }
        #expect(try await leader.read { $0.values } == Array(1...100))
        for id in cluster.ids {
            let node = try #require(cluster.nodes[id])
            let values = try await poll("node \(id) applies all") {
                let values = (try? await node.read(.stale) { $0.values }) ?? []
                return values.count == 100 ? values : nil
            }
            #expect(values == Array(1...100))
        }
        await cluster.stopAll()
    }

    @Test("A new leader has every acknowledged command (§5.4)")
    func failOver() async throws {
        let cluster = MemoryCluster()
        let old = try await cluster.form()
        for number in 1...50 { _ = try await old.propose(number) }
        let id = await old.status().node
        await cluster.stop(id)
        let new = try await cluster.leader()
        #expect(try await new.propose(51) == 51)
        #expect(try await new.read { $0.values } == Array(1...51))
        // The former leader restarts with its data, and catches up.
        try await cluster.start(id)
        let back = try #require(cluster.nodes[id])
        _ = try await poll("it catches up") {
            (try? await back.read(.stale) { $0.values.count }) == 51 ? true : nil
        }
        await cluster.stopAll()
    }

    @Test("Bootstrap may be called on several nodes at once, in any order, and repeatedly (M9)")
    func bootstrapEverywhere() async throws {
        let cluster = MemoryCluster()
        for id: NodeID in [1, 2, 3] { try await cluster.start(id) }
        let members = MemoryCluster.addresses(of: [1, 2, 3])
        let identities = try await withThrowingTaskGroup(of: ClusterID.self) { group in
            for id in cluster.ids.reversed() {
                let node = try #require(cluster.nodes[id])
                group.addTask { try await node.bootstrap(members) }
            }
            return try await group.reduce(into: Set<ClusterID>()) { $0.insert($1) }
        }
        #expect(identities.count == 1)
        let again = try #require(cluster.nodes[2])
        #expect(try await again.bootstrap(members) == identities.first)
        #expect(try await again.bootstrap([2: "memory:2"]) == identities.first)
        let error = await #expect(throws: RaftError.self) { try await again.bootstrap([1: "memory:1"]) }
        #expect(error?.code == .formation)
        await cluster.stopAll()
    }

    @Test("A cancelled bootstrap call ends, but the cluster is still formed (M9)")
    func cancelledBootstrap() async throws {
        let cluster = MemoryCluster()
        try await cluster.start(1)
        let first = try #require(cluster.nodes[1])
        let members = MemoryCluster.addresses(of: [1, 2, 3])
        let call = Task { try await first.bootstrap(members) }
        let isSubmitted = await eventually {
            // The callback runs on the driver's queue.
            await withCheckedContinuation { done in
                first.status { _ in done.resume(returning: first.driver.load.bootstraps == 1) }
            }
        }
        #expect(isSubmitted)
        call.cancel()
        let error = await #expect(throws: RaftError.self) { try await call.value }
        #expect(error?.outcome == .unknown)
        try await cluster.start(2)
        try await cluster.start(3)
        _ = try await cluster.leader()
        await cluster.stopAll()
    }

    @Test("A single node elects itself, and after a restart it has a new term and its data (V8, V13, C6)")
    func singleNode() async throws {
        let cluster = MemoryCluster()
        let node = try await cluster.form([1])
        for number in 1...10 { _ = try await node.propose(number) }
        let term = await node.status().term
        await cluster.stop(1)
        try await cluster.start(1)
        let again = try await cluster.leader()
        #expect(await again.status().term > term)
        #expect(try await again.read { $0.values } == Array(1...10))
        await cluster.stopAll()
    }

    @Test(
        "A refused command is an outcome, and at any other error the state machine halts (C7, C11)",
        arguments: [true, false])
    func refusalsAndFailures(inline: Bool) async throws {
        let cluster = MemoryCluster(isInline: inline)
        let node = try await cluster.form([1])
        let refusal = await #expect(throws: RaftError.self) { try await node.propose(-1) }
        #expect(refusal?.code == .refused && refusal?.outcome == .committed)
        #expect(try await node.propose(7) == 1)
        let failure = await #expect(throws: RaftError.self) { try await node.propose(-2) }
        #expect(failure?.outcome == .unknown)
        let status = await node.status()
        #expect(status.halt?.index == status.appliedIndex.next && status.role == .leader)
        let later = await #expect(throws: RaftError.self) { try await node.propose(1) }
        #expect(later?.code == .halted && later?.outcome == .rejected)
        await cluster.stopAll()
    }

    @Test("Without a quorum nothing is acknowledged, and a shutdown ends waiting calls as unknown (W1, W2, R3)", .slow)
    func noQuorum() async throws {
        let cluster = MemoryCluster()
        let leader = try await cluster.form()
        _ = try await leader.propose(1)
        let own = await leader.status().node
        for id in cluster.ids where id != own { await cluster.stop(id) }
        let call = Task { try await leader.propose(2) }
        let read = Task { try await leader.read { $0.values } }
        _ = try await poll("it steps down (V9)") { await leader.status().role != .leader ? true : nil }
        await #expect(throws: RaftError.self) { try await read.value }
        await cluster.stop(own)
        let error = await #expect(throws: RaftError.self) { try await call.value }
        #expect(error?.outcome == .unknown || error?.code == .notLeader)
    }

    @Test("The status can be watched as a stream, which ends with the node (W5)")
    func metrics() async throws {
        let cluster = MemoryCluster()
        let node = try await cluster.form([1])
        let changes = node.statusUpdates
        let watch = Task {
            var last: RaftStatus?
            for await metrics in changes {
                if let last { #expect(metrics.commitIndex >= last.commitIndex) }
                #expect(metrics.appliedIndex <= metrics.commitIndex && metrics.commitIndex <= metrics.lastIndex)
                last = metrics
            }
            return last
        }
        for number in 1...100 { _ = try await node.propose(number) }
        await cluster.stopAll()
        #expect(try #require(await watch.value).term > .zero)
        for await _ in node.statusUpdates { Issue.record("a stopped node has no more metrics") }
    }

    @Test("A command over the limit is rejected before it is appended")
    func tooLarge() async throws {
        var options = RaftOptions()
        options.maximumCommandBytes = 4
        let node = try await Raft.start(
            Log(), as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()),
            options: options)
        try await node.bootstrap([1: "memory:1"])
        try await node.waitForLeader()
        let error = await #expect(throws: RaftError.self) { try await node.propose(Int.max) }
        #expect(error?.code == .tooLarge && error?.outcome == .rejected)
        await node.shutdown()
    }

    @Test("A node does not start on the data of another state machine (C10)")
    func otherStateMachine() async throws {
        struct Other: StateMachine {
            mutating func apply(_ command: Int, at entry: EntryPosition) -> Int { 0 }
        }
        let storage = StorageProvider.memory(MemoryStorage())
        let node = try await Raft.start(
            Log(), as: 1, storage: storage, transport: .memory("1", on: MemoryNetwork()))
        try await node.bootstrap([1: "memory:1"])
        await node.shutdown()
        let error = await #expect(throws: StorageError.self) {
            _ = try await Raft.start(Other(), as: 1, storage: storage, transport: .memory("1", on: MemoryNetwork()))
        }
        #expect(error?.message.contains("'Log', and this node has 'Other'") == true)
    }

    @Test("A name that is in use cannot be taken, and its owner keeps it")
    func occupiedName() async throws {
        let cluster = MemoryCluster()
        let node = try await cluster.form([1])
        await #expect(throws: TransportError.self) {
            _ = try await Raft.start(
                Log(), as: 2, storage: .memory, transport: .memory("1", on: cluster.network))
        }
        #expect(try await node.propose(1) == 1)
        await cluster.stopAll()
    }

    @Test("A thousand concurrent proposals each get exactly one answer")
    func manyProposers() async throws {
        let cluster = MemoryCluster()
        let leader = try await cluster.form()
        let answers = try await withThrowingTaskGroup(of: Int.self) { group in
            for number in 0..<1000 { group.addTask { try await leader.propose(number) } }
            return try await group.reduce(into: [Int]()) { $0.append($1) }
        }
        #expect(answers.sorted() == Array(1...1000))
        #expect(try await leader.read { $0.values.sorted() } == Array(0..<1000))
        await cluster.stopAll()
    }
}
