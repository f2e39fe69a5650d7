@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Synchronization
import Testing

/// Rule H1 on one node, usually a follower of node 2. The simulator checks whole clusters.
@Suite("Proving a standing")
struct StandingTests {
    private let bench: DriverBench

    /// Starts a follower that has stored and applied entry 2.
    init() throws {
        bench = try DriverBench(TestEngine.three, isInline: false)
        appendCommitted()
        bench.settle()
    }

    private var standing: Standing { bench.driver.status(at: bench.environment.now()).standing }

    private var lastStamp: StandingReport.Stamp {
        bench.transport.standings.withLock { $0[2]?.sent } ?? StandingReport.Stamp()
    }

    private func appendCommitted() {
        let last = bench.engine.log.last
        var builder = EntryBatchBuilder(firstIndex: last.index.next)
        builder.append(.command, term: 2, payload: [1])
        let request = AppendEntries(
            term: 2, attempt: 1, sequence: last.index.rawValue, previous: last, leaderCommit: last.index.next,
            entries: builder.finish())
        bench.receive(.appendEntries(request))
        bench.environment.driver.run()
    }

    /// Lets time pass in which the leader sends heartbeats and reports.
    /// - Parameters:
    ///   - hanging: A queue that runs no job.
    ///   - echo: The stamp that the leader echoes, instead of the last one.
    ///   - obstacle: The reason why the leader takes no commands from this node.
    private func pass(
        seconds: Int, hanging: ManualQueue? = nil, echo: StandingReport.Stamp? = nil,
        obstacle: ForwardingObstacle? = nil
    ) {
        for _ in 0..<10 * seconds {
            tick(hanging: hanging, echo: echo, obstacle: obstacle)
        }
    }

    /// Lets a tenth of a second pass, as `pass` does.
    private func tick(
        hanging: ManualQueue? = nil, echo: StandingReport.Stamp? = nil, obstacle: ForwardingObstacle? = nil,
        hasHeartbeat: Bool = true
    ) {
        let environment = bench.environment
        environment.set(environment.now() + 100_000_000)
        let last = bench.engine.log.last.index
        let report = StandingReport(
            sent: StandingReport.Stamp(start: 1, time: environment.now()), echo: echo ?? lastStamp,
            standing: Standing(of: 2),
            leading: StandingReport.Leading(term: 2, lastIndex: last, commitIndex: last, assessment: Assessment()))
        if hasHeartbeat {
            let beat = Heartbeat(
                term: 2, attempt: 1, previous: .zero, leaderCommit: .zero, round: 1, obstacle: obstacle)
            bench.receive(.heartbeat(beat))
        }
        bench.receive(.standing(report))
        for queue in [environment.driver, environment.storage, environment.machine] where queue !== hanging {
            queue.run()
        }
    }

    @Test("A member claims nothing before it knows how far its leader is (H1)")
    func firstProof() {
        #expect(standing == Standing(of: 1))
        pass(seconds: 1)
        #expect(standing == Standing(of: 1, stores: true, serves: true, reaches: [2]))
    }

    @Test("All claims expire if messages arrive in one direction only (H1)")
    func oneWayLink() {
        pass(seconds: 1)
        let last = lastStamp
        pass(seconds: 4, echo: last)
        #expect(standing.serves)
        pass(seconds: 2, echo: last)
        #expect(standing == Standing(of: 1))
    }

    @Test("The echo of another process, or from the future, proves nothing (H1, N6)")
    func wrongEcho() {
        pass(seconds: 1, echo: StandingReport.Stamp(start: lastStamp.start + 1, time: lastStamp.time))
        #expect(standing == Standing(of: 1))
        pass(seconds: 1, echo: StandingReport.Stamp(start: lastStamp.start, time: .distantFuture))
        #expect(standing == Standing(of: 1))
    }

    @Test("A member whose disk hangs neither stores nor serves, until the write completes (H1)")
    func hungDisk() {
        pass(seconds: 1)
        appendCommitted()
        pass(seconds: 6, hanging: bench.environment.storage)
        #expect(standing == Standing(of: 1, reaches: [2]))
        pass(seconds: 1)
        #expect(standing == Standing(of: 1, stores: true, serves: true, reaches: [2]))
    }

    @Test("A member whose state machine hangs only stores, even if nothing commits (H1)", arguments: [false, true])
    func hungStateMachine(commits: Bool) {
        pass(seconds: 1)
        if commits {
            appendCommitted()
        }
        pass(seconds: commits ? 6 : 11, hanging: bench.environment.machine)
        #expect(standing == Standing(of: 1, stores: true, reaches: [2]))
        #expect(!bench.engine.condition.fitness.serves)
        pass(seconds: 1)
        #expect(standing.serves)
    }

    @Test("A node knows without a leader whether its state machine hangs (H8)", arguments: [false, true])
    func hangWithoutLeader(hangs: Bool) {
        pass(seconds: 1)
        appendCommitted()
        bench.environment.storage.run()
        let end = bench.environment.now() + 7_000_000_000
        while bench.environment.now() < end {
            bench.ring()
            if !hangs {
                bench.settle()
            }
        }
        #expect(bench.engine.leader == nil)
        #expect(bench.engine.eligibility.campaignsLast == hangs)
        bench.settle()
        #expect(!bench.engine.eligibility.campaignsLast)
    }

    @Test(
        "A member does not serve while its leader takes commands from others, but not from it (H1, W9)",
        arguments: ForwardingObstacle.allCases)
    func unlinked(obstacle: ForwardingObstacle) {
        pass(seconds: 2, obstacle: obstacle)
        #expect(standing.serves == ![.undialled, .unheard].contains(obstacle))
        #expect(bench.engine.eligibility.isFit, "it could lead")
        pass(seconds: 1)
        #expect(standing.serves)
    }

    @Test(
        "A member that starts does not serve, even for a moment, before its leader confirms the link (H1, W9)",
        arguments: [ForwardingObstacle.undialled, .unheard])
    func startsUnlinked(obstacle: ForwardingObstacle) {
        for _ in 0..<10 {
            tick(obstacle: obstacle)
            #expect(!standing.serves)
        }
        #expect(bench.driver.status(at: bench.environment.now()).isUnlinked == true)
        tick()
        #expect(standing.serves)
    }

    @Test("A member that has reports but no heartbeat from its leader neither serves nor blames the link (H1, W9)")
    func beforeHeartbeat() {
        tick(hasHeartbeat: false)
        #expect(standing.stores)
        #expect(!standing.serves)
        #expect(bench.driver.status(at: bench.environment.now()).isUnlinked == nil)
        tick()
        #expect(standing.serves)
    }

    @Test("A member keeps serving for as long as its commands wait for the link (H1, W9)")
    func briefObstacle() {
        pass(seconds: 1)
        tick(obstacle: .undialled)
        #expect(standing.serves)
        pass(seconds: 2, obstacle: .undialled)
        #expect(!standing.serves)
    }

    @Test("A report of a later entry counts even if its echo is not newer (H1)", arguments: [1, 2] as [LogIndex])
    func sameEcho(reached: LogIndex) {
        let now = bench.environment.now()
        var proof = ProgressProof()
        proof.addGoal(2, at: now)
        _ = proof.check(reached: reached, within: 1_000, at: now)
        proof.addGoal(3, at: now)
        #expect(proof.pendingGoal == 3)
    }

    @Test("A fault that the member knows of counts before the deadline (H1)")
    func knownFaults() {
        pass(seconds: 1)
        bench.driver.mailbox.post(.input(.machineHalted(RaftStatus.Halt(index: 3, reason: "a test"))))
        bench.settle()
        #expect(standing == Standing(of: 1, stores: true, reaches: [2]))
        bench.driver.mailbox.post(.condition { $0.fitness.isLowOnSpace = true })
        bench.settle()
        #expect(standing == Standing(of: 1, reaches: [2]))
        bench.driver.host.disconnected(2)
        bench.settle()
        #expect(standing == Standing(of: 1))
    }

    /// The whole log is committed, so the proof of commits never expires. Node 3 is silent, so admission does not know
    /// that no quorum has space.
    @Test("A leader claims no writes while its quorum needs a voter with a full disk, despite recent commits (H1)")
    func blockedQuorum() throws {
        let leader = try DriverBench(TestEngine.three)
        leader.lead()
        /// Lets a second pass in which node 2 reports `faults`, and returns the leader's claim.
        func isWritable(whilePeerReports faults: MemberFaults) throws -> Bool {
            let end = leader.environment.now() + 1_000_000_000
            while leader.environment.now() < end {
                leader.ring()
                let engine = leader.engine
                try #require(engine.role == .leader)
                let reply = HeartbeatReply(
                    term: engine.term, attempt: engine.progress[1].attempt, round: engine.reads.round, hasMatch: true,
                    accepted: engine.log.last.index, matched: engine.log.last.index, faults: faults)
                leader.receive(.heartbeatReply(reply))
                leader.settle()
            }
            return leader.driver.health.assessment.isWritable
        }
        #expect(try isWritable(whilePeerReports: []))
        #expect(try !isWritable(whilePeerReports: .fullDisk))
        #expect(leader.driver.health.abilities.commits)
        #expect(try isWritable(whilePeerReports: []))
    }
}
