import Dispatch
import RaftClient
import Synchronization
import TestHelpers
import Testing

@testable import RaftService
@testable import RaftSupervisor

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
            status.isMembershipCommitted = true
            status.standing = Standing(of: 2, stores: true, serves: true, reaches: [1])
            status.assessment.standings = [Standing(of: 1, stores: true, serves: true, reaches: [2]), status.standing]
            let leader = RaftStatus(member: members[0], clusterName: "demo", role: .leader, term: 3)
            sample = Readiness.Sample(status: status, others: [leader], currentEntry: 1)
        }

        /// Lets seconds pass, and returns a `+` for each in which the node is ready, or else a `-`.
        mutating func run(seconds: Int = 1) -> String {
            (0..<seconds).map { _ in
                now += .seconds(1)
                readiness.record(sample, at: now)
                return readiness.probe.isPassing ? "+" : "-"
            }.joined()
        }

        /// Lets the node's proof expire while it applies entry 1.
        mutating func lag() {
            sample.status.commitIndex = 1
            sample.status.standing.serves = false
        }
    }

    @Test("A learner first passes the voter's probe when the autopilot needs no further voter (M13)")
    func spareLearner() throws {
        var node = try Follower()
        node.sample.status.membership = try Membership(members: node.sample.status.membership.members, voters: [1])
        #expect(node.run() == "+" && !node.readiness.voterProbe.isPassing)
        node.sample.autopilotVoters = 1...2
        #expect(node.run(seconds: 11) == "+++++++++++" && !node.readiness.voterProbe.isPassing)
        node.sample.autopilotVoters = 1...1
        // The leader may not have noticed yet that the host which this one replaces has stopped.
        #expect(node.run(seconds: 10) == "++++++++++" && !node.readiness.voterProbe.isPassing)
        #expect(node.run() == "+" && node.readiness.voterProbe.isPassing)
        node.sample.status.assessment.standings[0].stores = false
        #expect(node.run() == "+" && node.readiness.voterProbe.isPassing, "only its own standing counts now")
    }

    @Test("The voter's probe first passes when no change would let the cluster lose a member (M13)")
    func tolerance() throws {
        var node = try Follower()
        let ids: [NodeID] = [1, 2, 3, 4]
        let membership = try Membership(
            members: ids.map { .init(member: Member(id: $0, incarnation: 1), addresses: []) }, voters: ids)
        let standings = ids.dropLast().map { Standing(of: $0, stores: true, serves: true, reaches: [1, 2, 3]) }
        node.sample.status.membership = membership
        node.sample.status.assessment = membership.assess(standings, leader: 1, acceptsWrites: true)
        func passes(voters: ClosedRange<Int>) -> Bool {
            node.sample.autopilotVoters = voters
            return node.run() == "+" && node.readiness.voterProbe.isPassing
        }
        #expect(!passes(voters: 3...5), "the dead voter is about to be demoted")
        #expect(passes(voters: 4...5))
        #expect(passes(voters: 3...5), "only its own standing counts now")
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
        node.sample.others[0].unreachableMembers = [2]
        #expect(try !passes(voters: [2], isCommitted: true) && node.readiness.probe.isPassing)
    }

    @Test("A node that does not store, or lacks a link, fails only the voter's probe (H6)", arguments: [false, true])
    func voterStanding(stores: Bool) throws {
        var node = try Follower()
        node.sample.status.standing.stores = stores
        node.sample.status.assessment.unlinked = stores ? [2] : []
        #expect(node.run() == "+")
        #expect(!node.readiness.voterProbe.isPassing)
    }

    @Test("Low disk space fails the voter's probe only in a writable cluster (H6, D15)", arguments: [false, true])
    func voterLowOnSpace(isWritable: Bool) throws {
        var node = try Follower()
        node.sample.status.isLowOnSpace = true
        node.sample.status.standing.stores = false
        node.sample.status.assessment.isWritable = isWritable
        #expect(node.run() == "+")
        #expect(node.readiness.voterProbe.isPassing != isWritable)
    }

    @Test("The voter's probe waits for the leader's report on the node's address, but not for ever (M8)")
    func awaitedReport() throws {
        var node = try Follower()
        node.sample.others = []
        #expect(node.run(seconds: 5) == "+++++" && !node.readiness.voterProbe.isPassing)
        #expect(node.run() == "+" && node.readiness.voterProbe.isPassing)
    }

    @Test("A node behind a long command passes both probes until a member that serves has applied it (H6)")
    func slowCluster() throws {
        var node = try Follower()
        #expect(node.run() == "+")
        node.lag()
        #expect(node.run() == "+", "the leader's proof expires a moment later")
        node.sample.status.assessment.standings[0].serves = false
        node.sample.others[0].appliedIndex = 1
        #expect(node.run() == "+")
        #expect(node.readiness.voterProbe.isPassing)
        node.sample.status.assessment.standings[0].serves = true
        #expect(node.run() == "-")
        #expect(node.readiness.probe.reason == "node 2 has not applied entry 1 in time")
    }

    @Test("That no member serves excuses neither a replay nor a cluster without commits (H6)")
    func noExcuse() throws {
        func readiness(afterReady seconds: Int = 1, _ change: (inout Readiness.Sample) -> Void) throws -> String {
            var node = try Follower()
            _ = node.run(seconds: seconds)
            node.lag()
            change(&node.sample)
            return node.run()
        }
        #expect(try readiness(afterReady: 0) { _ in } == "-")
        #expect(try readiness { $0.status.commitIndex = .zero } == "-")
        #expect(try readiness { $0.status.assessment = Assessment() } == "-")
    }

    @Test("A node with a corrupt value is ready only if no member serves (C18, H6)", arguments: [false, true])
    func corrupt(otherServes: Bool) throws {
        var node = try Follower()
        #expect(node.run() == "+")
        node.lag()
        node.sample.isStateCorrupt = true
        node.sample.status.assessment.standings = [Standing(of: 1, serves: otherServes), node.sample.status.standing]
        #expect(node.run() == (otherServes ? "-" : "+"))
    }

    @Test("A loss of the standing is logged once if it outlasts an election, and so is its return")
    func log() throws {
        let sink = MemorySink()
        let tracer = RaftTracer(sink: sink, level: .notice)
        var log = StandingLog(delay: .seconds(2))
        var status = try Follower().sample.status
        for (second, sign) in "----+--+-----++".enumerated() {
            status.standing.serves = sign == "+"
            log.record(status, reason: "at \(second)", at: .seconds(second), tracer: tracer)
        }
        #expect(sink.events(of: .standingLost).map(\.message) == ["this node does not serve: at 10"])
        #expect(sink.events(of: .standingRegained).count == 1)
    }

    @Test("Each obstacle has its reason, and a learner is ready like a follower")
    func reasons() throws {
        func reason(_ change: (inout Readiness.Sample) -> Void) throws -> String {
            var node = try Follower()
            change(&node.sample)
            return node.run() + node.readiness.probe.reason
        }
        #expect(try reason { $0.status.role = .learner } == "+node 2 is a learner of node 1 in term 3")
        #expect(try reason { $0.status.role = .removed } == "-node 2 was removed from the cluster")
        #expect(try reason { $0.status.member.incarnation = 2 } == "-node 2 is not yet a member of the cluster")
        #expect(try reason { $0.status.isDiskFull = true } == "-node 2 has no space for entries")
        #expect(try reason { $0.status.isUnlinked = true }.hasPrefix("-node 1 takes no commands from node 2"))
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

@Suite("Whether a node is live")
struct LivenessTests {
    /// Returns the first second at which a part counts as hung, if it makes no progress from the start.
    /// - Parameter applied: The second at which another member applies entry 7.
    private func failure(of part: Liveness.Part, at entry: LogIndex? = 7, applied: Int = 0, exempt: LogIndex = 6)
        -> Int?
    {
        var rule = Liveness()
        rule.exemptThrough = exempt
        return (0..<200).first { second in
            var reading = Liveness.Reading(steps: [:], entry: entry, appliedElsewhere: second < applied ? 6 : 7)
            for each in Liveness.Part.allCases {
                reading.steps[each] = each == part ? 0 : UInt64(second)
            }
            rule.record(reading, at: .seconds(second))
            return rule.hungParts(in: reading, for: .seconds(30), at: .seconds(second)) == [part]
        }
    }

    @Test("Each part must make progress within the limit (H6)", arguments: Liveness.Part.allCases)
    func parts(_ part: Liveness.Part) { #expect(failure(of: part) == 30) }

    @Test("A state machine hangs only long after another member has applied its entry, and only once (H6)")
    func longCommand() {
        #expect(failure(of: .stateMachine, applied: .max) == nil)
        #expect(failure(of: .stateMachine, applied: 100) == 130)
        #expect(failure(of: .stateMachine, exempt: 7) == nil)
        #expect(failure(of: .stateMachine, at: nil) == nil, "it restores a snapshot")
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

    @Test("A node is ready while it is a member and can apply commands, and live all the time", .slow)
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

    @Test("A node that serves passes neither readiness probe while a gateway is closed or has stopped (H6)", .slow)
    func closedGateway() async throws {
        final class Gateway: Sendable { let isOpen = Atomic(true) }
        let raft = try await start()
        try await raft.bootstrap([1: directory.socket("1")])
        let monitor = SupervisorRunner(raft)
        let gateway = Gateway()
        monitor.health.addGateway("a") { _, _ in true }
        monitor.health.addGateway("b") { _, _ in gateway.isOpen.load(ordering: .relaxed) }
        @Sendable func probes() -> [Bool] { [false, true].map { monitor.health.readiness(asVoter: $0).isPassing } }
        #expect(await eventually { probes() == [true, true] })

        gateway.isOpen.store(false, ordering: .relaxed)
        // The gateways have decided when a survey completes.
        _ = try await monitor.survey()
        #expect(probes() == [false, false])
        #expect(await eventually { monitor.health.readiness.reason == "gateway b has not reopened yet" })
        gateway.isOpen.store(true, ordering: .relaxed)
        #expect(await eventually { probes() == [true, true] })

        monitor.health.removeGateway("a")
        #expect(probes() == [false, false])
        monitor.stop()
        await raft.shutdown()
    }

    @Test("A node whose event loop hangs is first not ready, and then not live", .slow)
    func hangingLoop() async throws {
        final class Clock: Sendable { let seconds = Atomic(0) }
        let raft = try await start()
        let clock = Clock()
        try await raft.bootstrap([1: directory.socket("1")])
        let monitor = SupervisorRunner(raft) { .seconds(clock.seconds.load(ordering: .relaxed)) }
        @Sendable func probes(after seconds: Int) -> [Bool] {
            clock.seconds.add(seconds, ordering: .relaxed)
            monitor.beginSurvey()
            monitor.progress.ping()
            return [monitor.health.readiness.isPassing, monitor.liveness.isPassing]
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
        #expect(monitor.liveness.reason == "the event loop makes no progress")
        gate.signal()
        #expect(await eventually { probes(after: 0) == [true, true] })
        monitor.stop()
        await raft.shutdown()
    }
}
