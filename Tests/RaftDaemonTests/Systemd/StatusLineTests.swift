import RaftCore
import RaftMembership
import RaftTracing
import Testing

@testable import RaftDaemon
@testable import RaftService

@Suite("The status line", .timeLimit(.minutes(1)))
struct StatusLineTests {
    /// Returns the status of a real leader of three nodes. The tests change only the values in the line.
    private func metrics() async throws -> RaftStatus {
        let node = try await DaemonNode.start(
            configuration: try load(
                nil,
                settings: [
                    "node.id=1", "members=1=unix:@raft-status-\(UInt64.random(in: 0...UInt64.max))",
                    "storage.module=memory",
                ]),
            registry: try builtins(), tracer: .silent)
        let address = try #require(node.configuration.listen.first)
        try await node.raft.bootstrap([1: address])
        var metrics = try await node.raft.wait(for: .leader)
        await node.shutdown()
        metrics.term = 7
        metrics.lastIndex = 5000
        metrics.commitIndex = 5000
        metrics.appliedIndex = 5000
        return metrics
    }

    @Test("It has role, term, leader and lag, and ignores small changes")
    func lines() async throws {
        var metrics = try await metrics()
        #expect(StatusLine.of(metrics) == "leader in term 7")
        metrics.role = .follower
        metrics.leader = LeaderHint(id: 2, clientAddresses: [])
        #expect(StatusLine.of(metrics) == "follower in term 7; node 2 leads; up to date")
        metrics.appliedIndex = 4990
        #expect(StatusLine.of(metrics) == "follower in term 7; node 2 leads; up to date")
        metrics.appliedIndex = 3333
        #expect(StatusLine.of(metrics) == "follower in term 7; node 2 leads; 1600 entries behind")
        metrics.role = .candidate
        metrics.leader = nil
        metrics.isDiskFull = true
        #expect(
            StatusLine.of(metrics) == "candidate in term 7; no leader known; 1600 entries behind; its disk is full")
        metrics.isDiskFull = false
        metrics.role = .follower
        metrics.halt = RaftStatus.Halt(index: 3334, reason: "x")
        #expect(StatusLine.of(metrics).hasSuffix("1600 entries behind; its state machine has halted before entry 3334"))
        metrics.membership = Membership()
        #expect(StatusLine.of(metrics) == "does not belong to a cluster yet")
    }
}
