import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Tests the event streams of one driver with simulated time, disk and peers.
@Suite("Streams of leadership")
struct WatchingTests {
    private func leadership(_ bench: DriverBench, _ id: UInt64 = 1) -> AsyncStream<RaftLeadership> {
        let (stream, continuation) = AsyncStream.makeStream(
            of: RaftLeadership.self, bufferingPolicy: .bufferingNewest(1))
        bench.driver.mailbox.post(.subscribe(.leadership(continuation), id: id))
        bench.settle()
        return stream
    }

    @Test("A stream of leadership has only changes, and a slow reader gets the newest one")
    func leadershipStates() async throws {
        let bench = try DriverBench()
        let reader = leadership(bench)
        var states = reader.makeAsyncIterator()
        #expect(await states.next() == RaftLeadership(term: 1, leader: nil, role: .follower))
        bench.lead()
        #expect(await states.next() == RaftLeadership(term: 2, leader: LeaderHint(id: 1), role: .leader))
        // Commits are not reported here, so the failure is next.
        bench.propose(1, 2, 3)
        bench.settle()
        bench.storage.fail(StorageError(.io, "the disk is gone"))
        bench.propose(4)
        bench.settle()
        #expect(await states.next()?.role == .fenced)
        #expect(bench.stop())
        #expect(await states.next() == nil)
    }

    @Test("A driver without readers keeps no events")
    func noReaders() throws {
        let bench = try DriverBench()
        #expect(bench.driver.observer.subscribers.isEmpty)
        let streams = (leadership(bench, 1), leadership(bench, 2))
        #expect(!bench.driver.observer.subscribers.isEmpty)
        for id in 1...2 as ClosedRange<UInt64> {
            bench.driver.mailbox.post(.unsubscribe(id: id))
            bench.settle()
            #expect(bench.driver.observer.subscribers.isEmpty == (id == 2))
        }
        withExtendedLifetime(streams) {}
    }

    @Test("A stream that begins after the shutdown ends at once")
    func afterTheEnd() async throws {
        let bench = try DriverBench()
        let (stream, continuation) = AsyncStream.makeStream(of: RaftLeadership.self)
        bench.driver.mailbox.post(.stop {})
        // The driver handles this in the same turn, after the shutdown.
        bench.driver.mailbox.post(.subscribe(.leadership(continuation), id: 1))
        bench.settle()
        var count = 0
        for await _ in stream { count += 1 }
        #expect(count <= 1 && bench.driver.observer.subscribers.isEmpty)
    }
}
