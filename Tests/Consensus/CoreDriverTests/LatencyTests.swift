import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Tests latencies with simulated time.
@Suite("Queue depths and latencies in the metrics")
struct LatencyTests {
    private func instant(_ nanoseconds: UInt64) -> Instant { Instant(nanoseconds: nanoseconds) }

    @Test("Each batch is measured until it is committed, and until it is applied")
    func positions() {
        var tracker = LatencyTracker()
        tracker.appended(through: 3, at: instant(100))
        tracker.appended(through: 5, at: instant(150))
        tracker.committed(through: 4, at: instant(180))
        #expect(
            tracker.values.commit
                == RaftStatus.Latency(
                    count: 1, total: .nanoseconds(80), last: .nanoseconds(80), longest: .nanoseconds(80),
                    recent: .nanoseconds(80)))
        tracker.committed(through: 9, at: instant(200))
        #expect(
            tracker.values.commit
                == RaftStatus.Latency(
                    count: 2, total: .nanoseconds(130), last: .nanoseconds(50), longest: .nanoseconds(80),
                    recent: .nanoseconds(65)))
        #expect(tracker.values.commit.mean == .nanoseconds(65) && tracker.values.apply.mean == nil)
        tracker.applied(through: 9, at: instant(300))
        #expect(tracker.values.apply.count == 2 && tracker.values.apply.total == .nanoseconds(220))
    }

    @Test("The recent time forgets the many fast writes that came before a few slow ones (P10)")
    func recent() {
        var tracker = LatencyTracker()
        for _ in 0..<1000 { tracker.written(since: instant(0), at: instant(1)) }
        for _ in 0..<5 {
            tracker.mark()
            tracker.written(since: instant(0), at: instant(300))
        }
        #expect(tracker.values.write.recent == .nanoseconds(300) && tracker.values.write.count == 1005)
        for _ in 0..<5 { tracker.mark() }
        #expect(tracker.values.write.recent == nil)
    }

    @Test("Abandoned entries and failed reads are not measured (W2)")
    func abandoned() {
        var tracker = LatencyTracker()
        tracker.appended(through: 3, at: instant(100))
        tracker.appended(through: 5, at: instant(100))
        tracker.abandoned()
        tracker.appended(through: 4, at: instant(200))
        tracker.committed(through: 5, at: instant(300))
        #expect(tracker.values.commit.count == 1 && tracker.values.commit.last == .nanoseconds(100))
        tracker.readRequested(1, at: instant(100))
        tracker.readRequested(2, at: instant(110))
        tracker.readRequested(3, at: instant(120))
        tracker.readFailed(2)
        tracker.readConfirmed(3, at: instant(200))
        tracker.readConfirmed(2, at: instant(200))
        tracker.readConfirmed(1, at: instant(200))
        #expect(tracker.values.read.count == 2 && tracker.values.read.total == .nanoseconds(180))
    }

    @Test("The number of measurements under way is limited, and later ones are measured again")
    func bounded() {
        var tracker = LatencyTracker()
        for id in 1...5000 as ClosedRange<UInt64> { tracker.readRequested(id, at: instant(id)) }
        for id in 1...5000 as ClosedRange<UInt64> { tracker.readConfirmed(id, at: instant(10_000)) }
        #expect(tracker.values.read.count == 1024)
        for id in 5001...9000 as ClosedRange<UInt64> {
            tracker.readRequested(id, at: instant(id))
            tracker.readConfirmed(id, at: instant(id + 7))
        }
        #expect(tracker.values.read.count == 5024 && tracker.values.read.last == .nanoseconds(7))
    }

    @Test(
        "The driver measures a write, its commit and its application", arguments: [true, false])
    func driver(_ isInline: Bool) throws {
        let bench = try DriverBench(isInline: isInline)
        bench.lead()
        let before = bench.driver.status(at: bench.environment.now()).latencies
        bench.propose(1)
        bench.environment.driver.run()
        let under = bench.driver.status(at: bench.environment.now())
        #expect(under.queues.writes == 1 && under.pendingProposals == 1 && under.latencies == before)
        bench.environment.set(bench.environment.now() + 40)
        bench.environment.storage.run()
        bench.driver.mailbox.post(.alarm)
        #expect(bench.driver.status(at: bench.environment.now()).queues.inbox == 2)
        bench.environment.driver.run()
        if !isInline { #expect(bench.driver.status(at: bench.environment.now()).queues.machine == 1) }
        bench.environment.set(bench.environment.now() + 60)
        bench.settle()
        let after = bench.driver.status(at: bench.environment.now())
        #expect(after.latencies.write.count == before.write.count + 1 && after.latencies.write.last == .nanoseconds(40))
        #expect(after.latencies.commit.count == before.commit.count + 1)
        #expect(after.latencies.commit.last == .nanoseconds(40))
        #expect(after.latencies.apply.count == before.apply.count + 1)
        #expect(after.latencies.apply.last == .nanoseconds(isInline ? 0 : 60))
        #expect(after.queues == RaftStatus.Queues())
    }

    @Test("A read is measured until it is confirmed, and the round trip of a peer with heartbeats")
    func reads() throws {
        let bench = try DriverBench(TestEngine.three)
        bench.lead()
        // This answers the first round of the term.
        bench.answerHeartbeat()
        bench.read()
        bench.environment.driver.run()
        #expect(bench.driver.status(at: bench.environment.now()).queues.reads == 1)
        bench.environment.set(bench.environment.now() + 500)
        bench.answerHeartbeat()
        let metrics = bench.driver.status(at: bench.environment.now())
        #expect(metrics.queues.reads == 0 && bench.reads.values.count == 1)
        #expect(metrics.latencies.read.count == 1 && metrics.latencies.read.last == .nanoseconds(500))
        #expect(metrics.peers.first { $0.id == 2 }?.roundTrip == .nanoseconds(500))
        #expect(metrics.peers.first { $0.id == 3 }?.roundTrip == nil)
    }
}
