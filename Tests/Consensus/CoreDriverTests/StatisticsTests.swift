import RaftMembership
import Synchronization
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Tests the metrics of one driver with simulated time, disk and peers.
@Suite("Metrics of a driver")
struct StatisticsTests {
    private func statistics(_ bench: DriverBench) -> RaftMetrics {
        bench.driver.metrics(at: bench.environment.now())
    }

    @Test("Each proposal is counted and measured once, from its append to its commit (W1, W5)")
    func proposals() throws {
        let bench = try DriverBench()
        bench.lead()
        let before = statistics(bench)
        bench.propose(1, 2, 3)
        bench.environment.driver.run()
        #expect(statistics(bench).proposals.accepted == before.proposals.accepted + 3)
        #expect(statistics(bench).proposeToCommit == before.proposeToCommit)
        bench.environment.set(bench.environment.now() + 40_000)
        bench.environment.storage.run()
        bench.environment.driver.run()
        bench.settle()
        let after = statistics(bench)
        #expect(after.proposeToCommit.count == before.proposeToCommit.count + 3)
        #expect(after.proposeToCommit.sum == before.proposeToCommit.sum + 3 * 40_000)
        #expect(after.commitToApply.count == before.commitToApply.count + 3)
        #expect(after.entriesCommitted == before.entriesCommitted + 3)
        #expect(after.entriesApplied == before.entriesApplied + 3)
        #expect(after.entriesApplied == UInt64(after.status.appliedIndex.rawValue))
        #expect(after.batchEntries.count == before.batchEntries.count + 1)
        #expect(after.batchEntries.sum == before.batchEntries.sum + 3)
        let entries = try #require(bench.engine.log.cachedEntries(from: bench.engine.log.last.index + -2, maxCount: 3))
        #expect(after.batchBytes.sum == before.batchBytes.sum + UInt64(entries.byteCount))
        #expect(
            after.storageCommit.count == UInt64(bench.storage.commits.count) - 1, "the first commit created the log")
        #expect(after.status == bench.driver.status(at: bench.environment.now()))
    }

    @Test("A proposal that is not appended counts as rejected, wherever it was refused (W1)")
    func rejected() throws {
        var options = RaftOptions()
        options.maximumUncommittedBytes = 70 + EntryExtensions.timeBytes
        options.inboxCalls = 4
        let bench = try DriverBench(options: options)
        bench.propose(1, mayForward: false)
        bench.settle()
        #expect(statistics(bench).proposals == counts(accepted: 0, rejected: 1))
        bench.lead()
        bench.propose(1, 2, 3)
        bench.settle()
        #expect(statistics(bench).proposals == counts(accepted: 2, rejected: 2))
        #expect(bench.proposals.errors.count == 2)
        #expect(bench.stop())
        #expect(bench.driver.observer.finalMetrics?.proposals == counts(accepted: 2, rejected: 2))
    }

    @Test("A proposal counts as unknown if its disk or state machine fails (W1, W2)", arguments: [true, false])
    func unknown(_ isInline: Bool) throws {
        let failing = try DriverBench(isInline: isInline)
        failing.lead()
        failing.storage.fail(StorageError(.io, "the disk is gone"))
        failing.propose(1, 2)
        failing.settle()
        #expect(statistics(failing).proposals == counts(accepted: 2, unknown: 2))

        let breaking = try DriverBench(isInline: isInline)
        breaking.lead()
        breaking.propose(1, 254, 3)
        breaking.settle()
        #expect(statistics(breaking).proposals == counts(accepted: 3, unknown: 2))

        // A command that the state machine refuses is committed, so its outcome is known.
        let refusing = try DriverBench(isInline: isInline)
        refusing.lead()
        refusing.propose(255)
        refusing.settle()
        #expect(statistics(refusing).proposals == counts(accepted: 1))
    }

    private func counts(
        accepted: UInt64, rejected: UInt64 = 0, unknown: UInt64 = 0
    ) -> RaftMetrics.Proposals {
        RaftMetrics.Proposals(accepted: accepted, rejected: rejected, unknown: unknown)
    }

    @Test("Reads are counted by kind, and failed ones separately (R3)")
    func reads() throws {
        let bench = try DriverBench()
        bench.read(.lease)
        bench.settle()
        bench.lead()
        for kind in [ReadKind.linearizable, .lease, .follower, .stale(atMost: 1), .anyAge] { bench.read(kind) }
        bench.settle()
        let after = statistics(bench)
        #expect(
            after.reads
                == RaftMetrics.Reads(linearizable: 1, lease: 2, follower: 1, bounded: 1, stale: 1, failed: 1))
        #expect(after.readConfirmation.count == 4, "one read failed, and one needs no confirmation")
    }

    @Test("Elections and changes of the leader are counted (§5.2, D§9.6)")
    func elections() throws {
        let bench = try DriverBench(TestEngine.three)
        bench.lead()
        var after = statistics(bench)
        #expect(after.elections.preVotes >= 1 && after.elections.started == 1 && after.elections.won == 1)
        #expect(after.elections.leaderChanges == 1)
        bench.receive(
            .heartbeat(
                Heartbeat(term: bench.engine.term.next, attempt: 1, previous: .zero, leaderCommit: 0, round: 1)),
            from: 3)
        bench.settle()
        after = statistics(bench)
        #expect(after.status.leader?.id == 3 && after.elections.leaderChanges == 2 && after.elections.won == 1)
    }

    @Test("Each answered heartbeat is a round trip of its peer, and removed peers are forgotten")
    func roundTrips() throws {
        let bench = try DriverBench(TestEngine.three)
        bench.lead()
        bench.answerHeartbeat()
        let before = try #require(statistics(bench).roundTrips.first)
        #expect(before.peer == 2 && before.nanoseconds.count == 1)
        // A repeated reply is ignored.
        bench.answerHeartbeat()
        #expect(statistics(bench).roundTrips == [before])
        bench.read()
        bench.environment.driver.run()
        bench.environment.set(bench.environment.now() + 3000)
        bench.answerHeartbeat()
        let after = try #require(statistics(bench).roundTrips.first)
        #expect(after.nanoseconds.count == 2 && after.nanoseconds.sum == before.nanoseconds.sum + 3000)

        var tally = Counters(applied: .zero)
        tally.roundTrip(5, to: 2)
        tally.roundTrip(5, to: 7)
        tally.keepRoundTrips(of: TestEngine.membership([1, 2, 3]))
        #expect(tally.roundTrips.map(\.peer) == [2])
    }

    @Test("Messages that are dropped because of a full inbox are counted (N2)")
    func inbox() throws {
        var options = RaftOptions()
        options.inboxMessages = 2
        let bench = try DriverBench(TestEngine.three, options: options)
        let beat = Message.heartbeat(
            Heartbeat(term: 2, attempt: 1, previous: .zero, leaderCommit: 0, round: 1))
        for _ in 0..<5 { bench.receive(beat) }
        bench.settle()
        #expect(statistics(bench).inboxDropped == 3)
    }

    @Test("Commits of the storage are measured, except failed ones (D1, D2)")
    func storage() throws {
        let storage = CountingStorage()
        let serialQueue = ManualQueue()
        let clock = Mutex<UInt64>(0)
        let writer = StorageWriter(
            storage: storage, serialQueue: serialQueue, options: EngineOptions(),
            clock: {
                clock.withLock { time in
                    time += 1500
                    return Instant(nanoseconds: time)
                }
            }, report: { _ in })
        var hard = HardState(cluster: TestEngine.cluster, member: TestEngine.member(1), term: 1)
        for term in 1...3 as ClosedRange<UInt64> {
            hard.term = Term(term)
            var batches = [StorageBatch(hardState: hard)]
            var ids = [WriteID(rawValue: term)]
            writer.submit(&batches, &ids)
            serialQueue.run()
        }
        #expect(writer.durations.count == 3 && writer.durations.sum == 3 * 1500)
        storage.fail(StorageError(.io, "the disk is gone"))
        var batches = [StorageBatch(hardState: hard)]
        var ids = [WriteID(rawValue: 4)]
        writer.submit(&batches, &ids)
        serialQueue.run()
        #expect(writer.durations.count == 3)
    }

    @Test("Instant commits are not measured, but everything else is")
    func inlineStorage() throws {
        let bench = try DriverBench(commitsInstantly: true)
        bench.ring()
        bench.propose(1, 2)
        bench.settle()
        let after = statistics(bench)
        #expect(after.storageCommit.count == 0 && after.proposeToCommit.count == 2 && after.batchEntries.sum >= 3)
    }

    @Test("The description of a status ends with what is wrong with the node")
    func description() {
        var status = RaftStatus(member: TestEngine.member(1), clusterName: "test", role: .fenced, term: 3)
        let healthy = status.description
        #expect(healthy == "node 1 is fenced in term 3, no leader, commit 0, applied 0, last 0, no members yet")
        status.isDiskFull = true
        status.halt = RaftStatus.Halt(index: 7, reason: "a reason")
        status.failure = "the disk is gone"
        #expect(
            status.description
                == healthy + ", out of space, state machine halted before entry 7, stopped: the disk is gone")
    }

    @Test("The entries of a restored snapshot count neither as committed nor as applied")
    func restored() {
        var tally = Counters(applied: .zero)
        tally.applied(through: 5)
        tally.restores(through: 100)
        tally.applied(through: 100)
        tally.applied(through: 103)
        #expect(tally.applied == 8)
    }

    @Test("A stopped node still returns its metrics")
    func theEnd() throws {
        let bench = try DriverBench()
        bench.lead()
        bench.propose(1)
        bench.settle()
        #expect(bench.stop())
        #expect(bench.driver.observer.finalMetrics?.proposals.accepted == 1)
        #expect(bench.driver.observer.finalMetrics?.status.failure != nil)
    }
}
