import RaftCore
import RaftMembership
import RaftMemory
import TestHelpers
import Testing

@testable import CoreTestHelpers

/// Tests the functions that wait for a state of a node. No test sleeps or depends on the duration of a call.
@Suite("Waiting for a condition", .timeLimit(.minutes(2)))
struct WaitingTests {
    @Test("Each condition ends the wait when it holds")
    func conditions() async throws {
        let cluster = MemoryCluster()
        let node = try await cluster.form([1])
        for condition in [RaftCondition.formed, .leader, .leader(1), .role(.leader), .voters([1])] {
            try await node.wait(for: condition)
        }
        for number in 1...5 { _ = try await node.propose(number) }
        let last = await node.status().commitIndex
        let seen = try await node.wait(for: .applied(last), atMost: .seconds(60))
        #expect(seen.appliedIndex >= last)
        try await node.wait(for: .committed(last))
        let compacted = try await node.compact()
        try await node.wait(for: .snapshot(compacted))
        try await node.wait(for: .purged(compacted))
        try await cluster.start(2)
        async let joined = node.wait(for: .membership("node 2 learns") { $0.kind(of: 2) == .learner })
        try await node.change([.add(2, addresses: ["memory:2"], as: .learner)])
        #expect(try await joined.membership.members.count == 2)
        try await node.wait(for: RaftCondition("a session") { $0.openSessions == 0 })
        await cluster.stopAll()
    }

    @Test("The error of a wait that timed out has the condition and the last state")
    func timedOut() async throws {
        let cluster = MemoryCluster()
        let node = try await cluster.start(1)
        let late = await #expect(throws: RaftError.self) {
            try await node.wait(for: .voters([1, 2]), atMost: .milliseconds(1))
        }
        #expect(late?.code == .timedOut)
        let message = late?.message ?? ""
        #expect(message.hasPrefix("waited ") && message.contains(" for voters 1, 2; last status: "), "\(message)")
        #expect(message.contains("last status: node 1 is follower in term 0, no leader"), "\(message)")
        #expect(message.contains("no members yet"), "\(message)")
        let leader = await #expect(throws: RaftError.self) { try await node.waitForLeader(atMost: .milliseconds(1)) }
        #expect(leader?.code == .timedOut && leader?.message.contains("a leader") == true)
        await cluster.stopAll()
    }

    @Test("A wait ends with its task, and when the node is shut down, and the error says which")
    func ended() async throws {
        let cluster = MemoryCluster()
        let node = try await cluster.form([1])
        try await node.wait(for: .role(.leader))
        let cancelled = Task { try await node.wait(for: .leader(77)) }
        cancelled.cancel()
        let cancellation = await #expect(throws: RaftError.self) { try await cancelled.value }
        #expect(cancellation?.code == .cancelled)
        let waiting = Task { try await node.wait(for: .leader(77)) }
        // The node may stop before or after its first state was read.
        await cluster.stopAll()
        let error = await #expect(throws: RaftError.self) { try await waiting.value }
        #expect(error?.code == .stopped)
        #expect(error?.message.contains("node 77 to lead") == true)
        let after = await #expect(throws: RaftError.self) { try await node.wait(for: .leader(77)) }
        #expect(after?.code == .stopped)
    }

    @Test("A wait ends when the node stops itself (D2)")
    func failed() async throws {
        let disk = ListDisk()
        let node = try await Raft.start(
            StoredList(disk), as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()))
        try await node.bootstrap([1: "memory:1"])
        try await node.wait(for: .role(.leader))
        let waiting = Task { try await node.wait(for: .applied(1000)) }
        disk.fail(.commit, with: StorageError(.io, "broken"))
        _ = try? await node.propose(1)
        let error = await #expect(throws: RaftError.self) { try await waiting.value }
        #expect(error?.code == .stopped)
        #expect(error?.message.contains("stopped after an error") == true, "\(error?.message ?? "")")
        // Waiting for the current state still works.
        try await node.wait(for: .role(.fenced))
        await node.shutdown()
    }
}
