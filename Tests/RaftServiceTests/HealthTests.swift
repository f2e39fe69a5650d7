import Dispatch
import RaftClient
import Synchronization
import TestHelpers
import Testing

@testable import RaftService

@Suite("Whether a node is ready")
struct ReadinessTests {
    /// Node 2 of a cluster that node 1 leads. It is looked at once a second.
    private struct Follower {
        var readiness = Readiness()
        var sample: Readiness.Sample
        var now = Duration.zero

        init() throws {
            let members = [Member(id: 1, incarnation: 1), Member(id: 2, incarnation: 1)]
            var status = RaftStatus(member: members[1], clusterName: "demo", role: .follower, term: 3)
            status.membership = try Membership(
                members: members.map { .init(member: $0, addresses: []) }, voters: [1, 2])
            status.leader = LeaderHint(id: 1)
            sample = Readiness.Sample(status: status, committed: .zero, isConfirmed: true)
        }

        /// Lets seconds pass in which entries are committed and applied, and returns a `+` for each in which the node
        /// is ready, or else a `-`.
        mutating func run(seconds: Int = 1, committing: Int = 0, applying: Int = 0) -> String {
            (0..<seconds).map { _ in
                now += .seconds(1)
                sample.committed = sample.committed + committing
                sample.status.appliedIndex = min(sample.committed, sample.status.appliedIndex + applying)
                readiness.record(sample, at: now)
                return readiness.probe.isPassing ? "+" : "-"
            }.joined()
        }
    }

    @Test("A learner passes the voter's probe only while the autopilot needs no further voter (M13)")
    func spareLearner() throws {
        var node = try Follower()
        node.sample.status.membership = try Membership(members: node.sample.status.membership.members, voters: [1])
        #expect(node.run() == "+" && !node.readiness.voterProbe.isPassing)
        node.sample.isSpare = true
        // The leader may not have noticed yet that the host which this one replaces has stopped.
        #expect(node.run(seconds: 10) == "++++++++++" && !node.readiness.voterProbe.isPassing)
        #expect(node.run() == "+" && node.readiness.voterProbe.isPassing)
    }

    @Test("The voter's probe passes only after the joint configuration, and while the recorded address works (M8, M10)")
    func voter() throws {
        var node = try Follower()
        func passes(voters: [NodeID], old: [NodeID]? = nil, isCommitted: Bool) throws -> Bool {
            let members = node.sample.status.membership.members
            node.sample.status.membership = try Membership(members: members, voters: voters, outgoingVoters: old)
            node.sample.status.isMembershipCommitted = isCommitted
            return node.run() == "+" && node.readiness.voterProbe.isPassing
        }
        #expect(try !passes(voters: [1], isCommitted: true))
        #expect(node.readiness.probe.isPassing && node.readiness.voterProbe.reason == "node 2 does not vote")
        #expect(try !passes(voters: [1, 2], old: [1], isCommitted: true))
        #expect(try !passes(voters: [1, 2], isCommitted: false))
        #expect(try passes(voters: [1, 2], isCommitted: true))
        // Later changes do not concern it.
        #expect(try passes(voters: [2], old: [1, 2], isCommitted: false))
        #expect(try passes(voters: [2], isCommitted: false))
        node.sample.isUnreachable = true
        #expect(try !passes(voters: [2], isCommitted: true) && node.readiness.probe.isPassing)
    }

    @Test("Under load, a node is ready although it is always many entries behind")
    func load() throws {
        var node = try Follower()
        #expect(node.run(committing: 90_000) == "-")
        #expect(node.run(seconds: 9, committing: 100_000, applying: 100_000) == "+++++++++")
        // It falls three seconds behind, and stays there.
        #expect(node.run(seconds: 2, committing: 100_000) == "++")
        #expect(node.run(seconds: 9, committing: 100_000, applying: 100_000) == "+++++++++")
    }

    @Test("A node whose state machine hangs is not ready after five seconds, and until it has caught up")
    func hanging() throws {
        var node = try Follower()
        #expect(node.run() + node.run(seconds: 8, committing: 10) == "+++++++--")
        #expect(node.readiness.probe.reason == "node 2 is catching up, and is 80 entries behind")
        // Three seconds behind were good enough to stay ready, but not to become ready.
        #expect(
            node.run(committing: 10, applying: 60) + node.run(seconds: 7, committing: 10, applying: 10) == "--------")
        #expect(node.run(applying: 30) == "+")
    }

    @Test("A node that replays its log is not ready before the end")
    func replay() throws {
        var node = try Follower()
        node.sample.committed = 1000
        #expect(node.run(seconds: 11, applying: 100) == "---------++")
    }

    @Test("A node waits for the leader to say how far the log goes, but not for ever")
    func unconfirmed() throws {
        var node = try Follower()
        node.sample.isConfirmed = false
        #expect(node.run(seconds: 8) == "------++")
    }

    @Test(
        "After an election a node is ready at once, and after a long time without a leader when it has caught up",
        arguments: [(1, "+"), (6, "-")])
    func leaderless(seconds: Int, expected: String) throws {
        var node = try Follower()
        #expect(node.run() == "+")
        node.sample.status.leader = nil
        #expect(!node.run(seconds: seconds).contains("+") && node.readiness.probe.reason == "node 2 knows no leader")
        node.sample.status.leader = LeaderHint(id: 1)
        #expect(node.run(committing: 10) == expected)
    }

    @Test("One wrong commit index does not keep a node from being ready (N6)")
    func wrongIndex() throws {
        var node = try Follower()
        #expect(node.run() + node.run(committing: 1 << 50) == "++")
        node.sample.committed = 5
        #expect(node.run(seconds: 8, committing: 10, applying: 10) == "++++++++")
    }

    @Test("Each obstacle has its reason, and a witness or a learner is ready like a follower")
    func reasons() throws {
        func reason(_ change: (inout Readiness.Sample) -> Void) throws -> String {
            var node = try Follower()
            change(&node.sample)
            return node.run() + node.readiness.probe.reason
        }
        #expect(try reason { $0.status.role = .witness } == "+node 2 is a witness of node 1 in term 3")
        #expect(try reason { $0.status.role = .learner } == "+node 2 is a learner of node 1 in term 3")
        #expect(try reason { $0.status.role = .removed } == "-node 2 was removed from the cluster")
        #expect(try reason { $0.status.member.incarnation = 2 } == "-node 2 is not yet a member of the cluster")
        #expect(try reason { $0.status.isDiskFull = true } == "-the disk of node 2 is full")
        #expect(try reason { $0.isDiskStalled = true } == "-the disk of node 2 is stalled")
        #expect(try reason { $0.status.failure = "a secret" } == "-node 2 has stopped")
        #expect(
            try reason { $0.status.halt = .init(index: 4, reason: "a secret") }
                == "-the state machine of node 2 has halted before entry 4")
        #expect(
            try reason { $0.snapshot = .init(index: 9, bytes: 5, acknowledgedBytes: 2) }
                == "-node 2 receives a snapshot: 2 of 5 bytes")
    }
}

@Suite("Probes of an embedded node", .timeLimit(.minutes(1)))
struct ProbeTests {
    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    private func start() async throws -> Raft<Tally> {
        try await Raft.start(
            Tally(), as: 1, storage: .lmdb(at: directory.path + "/1"),
            transport: .unix(listeningOn: directory.socket("1")), tracer: .silent)
    }

    @Test("A node is ready while it is a member and can apply commands, and live all the time")
    func life() async throws {
        let raft = try await start()
        let service = RaftService(raft)
        let running = Running(service)
        #expect(await eventually { service.readiness.reason == "node 1 is not yet a member of the cluster" })
        #expect(!service.readiness.isPassing && service.liveness.isPassing)
        try await raft.bootstrap([1: directory.socket("1")])
        #expect(await eventually { service.readiness.isPassing })
        _ = try? await raft.propose(0)
        #expect(await eventually { service.readiness.reason.contains("has halted") })
        #expect(!service.readiness.isPassing && service.liveness.isPassing)
        try await running.stop()
        #expect(service.readiness.reason == "the node is shutting down" && service.liveness.isPassing)
    }

    @Test("A node whose event loop hangs is first not ready, and then not live")
    func hangingLoop() async throws {
        final class Clock: Sendable { let seconds = Atomic(0) }
        let raft = try await start()
        let clock = Clock()
        try await raft.bootstrap([1: directory.socket("1")])
        let monitor = HealthMonitor(raft) { .seconds(clock.seconds.load(ordering: .relaxed)) }
        @Sendable func probes(after seconds: Int) -> [Bool] {
            clock.seconds.add(seconds, ordering: .relaxed)
            monitor.survey { _ in }
            return [monitor.readiness.isPassing, monitor.liveness.isPassing]
        }
        #expect(await eventually { probes(after: 0) == [true, true] })
        let gate = DispatchSemaphore(value: 0)
        await withCheckedContinuation { continuation in
            raft.status { _ in
                continuation.resume()
                gate.wait()
            }
        }
        #expect(await eventually { probes(after: 1) == [false, true] })
        #expect(await eventually { probes(after: 1) == [false, false] })
        #expect(monitor.liveness.reason.hasPrefix("the node's event loop has hung for "))
        gate.signal()
        #expect(await eventually { probes(after: 0) == [true, true] })
        monitor.stop()
        await raft.shutdown()
    }
}
