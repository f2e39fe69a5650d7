import Glibc
import RaftCore
import RaftMembership
import RaftMemory
import Synchronization
import Testing

@testable import CoreTestHelpers

/// Tests the public functions that change a running cluster, and the functions that support them.
@Suite("Membership, leadership and proposals through the public API")
struct MembershipCallsTests {
    @Test("A cluster grows from one node to three, gets new members, and shrinks back to one (M3, M4, M6)")
    func growAndShrink() async throws {
        let cluster = MemoryCluster()
        try await cluster.form([1])
        for id: NodeID in [2, 3] {
            try await cluster.start(id)
            let grown = try await cluster.change([.add(id, addresses: ["memory:\(id)"])])
            #expect(grown.membership.voters.count == Int(id.rawValue) && !grown.membership.isJoint)
            for number in 1...20 { _ = try await cluster.leader().propose(number) }
        }
        for id: NodeID in [4, 5, 6] { try await cluster.start(id) }
        let moved = try await cluster.change(
            [4, 5, 6].map { .add($0, addresses: ["memory:\($0)"]) } + [.setVoters([4, 5, 6])])
        #expect(moved.membership.members.map(\.member.id) == [4, 5, 6])
        let newcomer = try #require(cluster.nodes[5])
        try await newcomer.wait(for: .voters([4, 5, 6]))
        let new = try await poll("one of the newcomers leads") {
            let leader = try await cluster.leader()
            return await [4, 5, 6].contains(leader.status().node) ? leader : nil
        }
        #expect(try await new.propose(41) == 41)
        for id: NodeID in [1, 2, 3] {
            let node = try #require(cluster.nodes[id])
            try await node.wait(for: .role(.removed))
            let error = await #expect(throws: RaftError.self) { try await node.propose(0) }
            #expect(error?.code == .removed && error?.outcome == .rejected)
        }
        let last = await new.status().node
        let alone = try await cluster.change([.setVoters([last])])
        #expect(alone.membership.members.map(\.member.id) == [last])
        #expect(try await cluster.leader().propose(42) == 42)
        await cluster.stopAll()
    }

    @Test("An invalid change, or one for another configuration, changes nothing (M1)")
    func refusals() async throws {
        let cluster = MemoryCluster()
        let leader = try await cluster.form()
        let before = await leader.status()
        for changes: [MembershipChange] in [[.remove(9)], [.setVoters([])], [.promote(1)]] {
            let error = await #expect(throws: RaftError.self) { try await leader.change(changes) }
            #expect(error?.code == .changeRejected && error?.outcome == .rejected)
        }
        let stale = LogID(term: before.membershipID.term, index: before.membershipID.index.next)
        let error = await #expect(throws: RaftError.self) {
            try await leader.change([.demote(3)], ifMembershipIs: stale)
        }
        #expect(error?.code == .changeRejected)
        #expect(await leader.status().membershipID == before.membershipID)
        await cluster.stopAll()
    }

    @Test("Leadership is transferred to the requested node and back, and a leader steps down on request (T1)")
    func transfer() async throws {
        let cluster = MemoryCluster()
        var leader = try await cluster.form()
        for _ in 1...4 {
            let own = await leader.status().node
            let target: NodeID = own == 3 ? 1 : 3
            #expect(try await leader.transferLeadership(to: target) == target)
            leader = try #require(cluster.nodes[target])
            try await leader.wait(for: .role(.leader))
            _ = try await leader.propose(1)
        }
        let own = await leader.status().node
        #expect(try await leader.stepDown() != own)
        let failed = await #expect(throws: RaftError.self) {
            try await cluster.leader().transferLeadership(to: 77)
        }
        #expect(failed?.code == .transferFailed)
        await cluster.stopAll()
    }

    @Test("Commands of one batch are applied in order, and each has its own outcome")
    func batch() async throws {
        let cluster = MemoryCluster()
        let leader = try await cluster.form([1])
        let outcomes = try await leader.propose(batch: [5, -1, 6])
        #expect(try outcomes[0].get() == 1 && outcomes[2].get() == 2)
        #expect(throws: RaftError.self) { try outcomes[1].get() }
        #expect(try await leader.propose(batch: []).isEmpty)
        #expect(try await leader.read { $0.values } == [5, 6])
        await cluster.stopAll()
    }

    @Test("If a batch exceeds the limit, its last commands are rejected (P8, W1)")
    func overfullBatch() async throws {
        let cluster = MemoryCluster()
        var options = RaftOptions()
        options.inboxCalls = 10
        let node = try await cluster.start(1, options)
        try await node.bootstrap([1: "memory:1"])
        let outcomes = try await cluster.leader().propose(batch: Array(1...50))
        let taken = outcomes.prefix { if case .success = $0 { true } else { false } }.count
        #expect((1...10).contains(taken))
        for outcome in outcomes.dropFirst(taken) {
            let error = #expect(throws: RaftError.self) { try outcome.get() }
            #expect(error?.code == .overloaded)
        }
        #expect(try await node.read { $0.values } == Array(1...taken))
        await cluster.stopAll()
    }

    @Test("A proposal for another term is not appended")
    func termFence() async throws {
        let cluster = MemoryCluster()
        let leader = try await cluster.form([1])
        let term = await leader.status().term
        #expect(try await leader.propose(7, ifTermIs: term) == 1)
        let error = await #expect(throws: RaftError.self) { try await leader.propose(8, ifTermIs: term.next) }
        #expect(error?.code == .termChanged && error?.outcome == .rejected)
        let outcomes = try await leader.propose(batch: [9, 10], ifTermIs: term.next)
        #expect(outcomes.allSatisfy { (try? $0.get()) == nil })
        #expect(try await leader.read { $0.values } == [7])
        await cluster.stopAll()
    }

    /// A storage that blocks its thread, as a disk that hangs does.
    final class HangingStorage: LogStorage {
        private let inner = MemoryStorage()
        private let isHanging = Mutex(false)
        private let held = Atomic<Int>(0)

        var commitsInstantly: Bool { false }
        var heldCommits: Int { held.load(ordering: .relaxed) }
        func hang(_ value: Bool) { isHanging.withLock { $0 = value } }
        func recover() throws -> RecoveredLog { try inner.recover() }
        func commit(_ batches: [StorageBatch]) throws {
            if isHanging.withLock({ $0 }) {
                held.add(1, ordering: .relaxed)
                while isHanging.withLock({ $0 }) { sched_yield() }
            }
            try inner.commit(batches)
        }
        func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
            try inner.entries(in: range, maxBytes: maxBytes)
        }
        func close() {}
    }

    @Test("A leader whose disk hangs is replaced, reports unknown outcomes, and comes back (D5)")
    func hungDisk() async throws {
        let cluster = MemoryCluster()
        var options = RaftOptions()
        options.diskStall = .milliseconds(200)
        var disks: [NodeID: HangingStorage] = [:]
        for id: NodeID in [1, 2, 3] {
            let disk = HangingStorage()
            disks[id] = disk
            try await cluster.start(id, options, storage: disk)
        }
        try await cluster.nodes[1]?.bootstrap([1: "memory:1", 2: "memory:2", 3: "memory:3"])
        let old = try await cluster.leader()
        _ = try await old.propose(1)
        let id = await old.status().node
        let disk = try #require(disks[id])
        disk.hang(true)
        let call = Task { try await old.propose(2) }
        let new = try await poll("another leader") {
            for (other, node) in cluster.nodes where other != id {
                if await node.status().role == .leader { return node }
            }
            return nil
        }
        try await old.wait(for: RaftCondition("the node to stop leading") { $0.role != .leader })
        let error = await #expect(throws: RaftError.self) { try await call.value }
        #expect(error?.outcome == .unknown)
        #expect(disk.heldCommits > 0)
        _ = try await new.propose(3)
        disk.hang(false)
        let last = await new.status().commitIndex
        try await old.wait(for: .applied(last))
        await cluster.stopAll()
    }
}
