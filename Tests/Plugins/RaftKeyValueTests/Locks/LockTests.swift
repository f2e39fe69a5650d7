import Logging
import RaftCore
import RaftKeyValue
import RaftTesting
import ServiceLifecycle
import Synchronization
import TestHelpers
import Testing

/// A wait that the test ends, and that ignores cancellation.
private struct Gate: Sendable {
    private let stream = AsyncStream<Void>.makeStream()

    func open() { stream.continuation.finish() }
    func wait() async { await Task { for await _ in stream.stream {} }.value }
}

private struct Failure: Error {}

@Suite("Locks, elections and their services", .timeLimit(.minutes(1)))
struct LockTests {
    let cluster = TestCluster(KeyValueMachine())
    var store: KeyValueStore { KeyValueStore(cluster, clock: cluster.clock) }
    let silent = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    private func keysBecome(_ count: Int) async -> Bool { await eventually { cluster.machine.count == count } }

    private func untilCancelled() async throws { try await cluster.clock.sleep(for: .seconds(1_000_000)) }

    /// Lets time pass in the steps in which the only lease is renewed.
    private func passRenewals(_ count: Int) async throws {
        let lease = try #require(try await store.leases().first)
        for _ in 0..<count {
            cluster.advance(by: .milliseconds(2500))
            try #require(try await eventually { try await store.timeLeft(of: lease) == .seconds(10) })
        }
    }

    private func code<Value>(of task: Task<Value, any Error>) async -> KeyValueError.Code? {
        await #expect(throws: KeyValueError.self) { _ = try await task.value }?.code
    }

    // MARK: Locks

    @Test("Tasks that share a lock never lose an update, and their tokens grow")
    func exclusion() async throws {
        let tokens = Notes<Revision>()
        try await withThrowingDiscardingTaskGroup { group in
            for _ in 0..<20 {
                group.addTask {
                    try await store.withLock("job") { lock in
                        let count = try await store.get("count", as: Int.self) ?? 0
                        await Task.yield()
                        try await store.put("count", json: count + 1)
                        tokens.add(lock.token)
                    }
                }
            }
        }
        #expect(try await store.get("count", as: Int.self) == 20)
        #expect(tokens.all == Set(tokens.all).sorted())
        #expect(cluster.machine.count == 1 && cluster.machine.status.leases == 0)
    }

    @Test("Only the present holder of a lock passes its condition")
    func condition() async throws {
        let former = try await store.withLock("job") { $0 }
        try await store.withLock("job") { lock in
            let own = try await store.transaction(if: [lock.isCurrent], then: [.put("count", "1")])
            let late = try await store.transaction(if: [former.isCurrent], then: [.put("count", "2")])
            #expect(own.succeeded && !late.succeeded)
        }
        #expect(try await store.get("count", as: Int.self) == 1)
    }

    @Test("The result or the error of the work comes back, after the release")
    func results() async throws {
        #expect(try await store.withLock("job") { "token \($0.token)" } == "token 2")
        await #expect(throws: Failure.self) { try await store.withLock("job") { _ in throw Failure() } }
        #expect(cluster.machine.count == 0)
    }

    @Test("A lock that is taken is busy for one who does not wait, and other locks are free")
    func busy() async throws {
        try await store.withLock("job") { _ in
            let attempt = Task { try await store.withLock("job", timeout: .zero) { $0 } }
            #expect(await code(of: attempt) == .lockBusy)
            try await store.withLock("job2", timeout: .zero) { _ in #expect(cluster.machine.count == 2) }
        }
    }

    @Test("A cancelled waiter removes its key")
    func cancelledWaiter() async throws {
        try await store.withLock("job") { _ in
            let waiter = Task { try await store.withLock("job") { _ in Issue.record("the waiter has the lock") } }
            #expect(await keysBecome(2))
            waiter.cancel()
            await #expect(throws: CancellationError.self) { try await waiter.value }
            #expect(cluster.machine.count == 1)
        }
    }

    @Test("A cancelled holder cancels its work, and renews the lock until the work has returned")
    func cancelledHolder() async throws {
        let notes = Notes<String>()
        let gate = Gate()
        let holder = Task {
            try await store.withLock("job") { _ in
                notes.add("started")
                try? await untilCancelled()
                notes.add("cancelled")
                await gate.wait()
            }
        }
        #expect(await notes.become(["started"]))
        holder.cancel()
        #expect(await notes.become(["started", "cancelled"]))
        try await passRenewals(6)
        #expect(cluster.machine.count == 1)
        gate.open()
        try await holder.value
        #expect(cluster.machine.count == 0)
    }

    @Test("Without renewals the work is cancelled while the lease lasts, and its result does not count")
    func lost() async throws {
        let notes = Notes<String>()
        let holder = Task {
            try await store.withLock("job") { _ in
                notes.add("started")
                try? await untilCancelled()
                notes.add("cancelled")
                return 1
            }
        }
        #expect(await notes.become(["started"]))
        cluster.failure = RaftError(.closed, "the client was closed")
        cluster.advance(by: .seconds(8))
        #expect(await code(of: holder) == .lockLost)
        #expect(notes.all == ["started", "cancelled"] && cluster.machine.count == 1)
    }

    @Test("onRenewal gets the deadline before the work starts, and again after each renewal")
    func renewals() async throws {
        let start = ContinuousClock.now
        let deadlines = Notes<ContinuousClock.Instant>()
        try await store.withLock("job", onRenewal: deadlines.add) { _ in
            let first = try #require(deadlines.all.first)
            #expect((start + .seconds(9) ... .now + .seconds(9)).contains(first))
            cluster.advance(by: .seconds(3))
            #expect(await eventually { deadlines.all.count == 2 })
        }
    }

    @Test("The work is cancelled when its key is deleted")
    func deletedKey() async throws {
        let holder = Task {
            try await store.withLock("job") { _ in
                try await store.delete(prefix: "job/")
                try await untilCancelled()
            }
        }
        #expect(await code(of: holder) == .lockLost)
    }

    @Test("A waiter gets the lock of a client of etcd when that one's lease ends")
    func foreignHolder() async throws {
        let lease = try await store.grantLease(timeToLive: .seconds(2))
        let revision = try await store.put("job/\(lease)", "", lease: lease)
        let waiter = Task { try await store.withLock("job") { _ in cluster.logTime() } }
        #expect(await keysBecome(2))
        #expect(try await store.get("job/\(lease)")?.createRevision == revision)
        cluster.advance(by: .seconds(3))
        #expect(try await waiter.value == .seconds(3))
    }

    @Test("withLease keeps keys for as long as the work runs, and reports a revoked lease")
    func withLease() async throws {
        try await store.withLease { lease in
            try await store.put("here", "", lease: lease)
            try await passRenewals(6)
            #expect(cluster.machine.count == 1)
        }
        #expect(cluster.machine.count == 0)
        let revoked = Task {
            try await store.withLease { lease in
                try await store.revoke(lease)
                cluster.advance(by: .seconds(3))
                try await untilCancelled()
            }
        }
        #expect(await code(of: revoked) == .leaseLost)
    }

    // MARK: Elections

    @Test("An observer sees each leader and each value, also if it reads late, and no waiting candidate")
    func election() async throws {
        let election = store.election("chief")
        var leaders = election.observe().makeAsyncIterator()
        #expect(try await leaders.next() == .some(nil))
        let second = try await election.campaign("a") { leadership in
            let second = Task { try await election.campaign("b") { _ in try await election.leader()?.text } }
            #expect(await keysBecome(2))
            try await leadership.proclaim("a2")
            #expect(try await election.leader()?.createRevision == leadership.token)
            return second
        }
        #expect(try await second.value == "b")
        var seen: [String?] = []
        for _ in 0..<4 { seen.append(try await leaders.next()??.text) }
        #expect(seen == ["a", "a2", "b", nil])
    }

    @Test("An observer that falls behind a compaction goes on with the present leader")
    func compactedObserver() async throws {
        let election = store.election("chief")
        var leaders = election.observe().makeAsyncIterator()
        _ = try await leaders.next()
        try await election.campaign("a") { _ in }
        try await store.compact(to: store.put("chief/1", "b"))
        #expect(try await leaders.next()??.text == "b")
        try await store.put("chief/1", "c")
        #expect(try await leaders.next()??.text == "c")
    }

    @Test("A former leader can neither proclaim nor pass its condition")
    func formerLeader() async throws {
        let former = try await store.election("chief").campaign("a") { leadership in
            let result = try await store.transaction(if: [leadership.isCurrent])
            #expect(result.succeeded)
            return leadership
        }
        #expect(await code(of: Task { try await former.proclaim("again") }) == .lockLost)
        #expect(try await !store.transaction(if: [former.isCurrent]).succeeded)
        #expect(cluster.machine.count == 0)
    }

    // MARK: Services

    private struct Worker: Service {
        let name: String
        let notes: Notes<String>
        let cluster: TestCluster<KeyValueMachine>

        func run() async throws {
            notes.add("\(name) starts")
            try await gracefulShutdown()
            notes.add("\(name) ends with \(cluster.machine.count) keys")
        }
    }

    private func start(_ service: any Service) -> @Sendable () async throws -> Void {
        let group = ServiceGroup(services: [service], logger: silent)
        let task = Task { try await group.run() }
        return {
            await group.triggerGracefulShutdown()
            try await task.value
        }
    }

    @Test("One instance runs a service; at a graceful shutdown a waiter leaves, and the holder releases the lock")
    func service() async throws {
        let notes = Notes<String>()
        var shutdowns: [@Sendable () async throws -> Void] = []
        for name in ["a", "b", "c"] {
            let worker = Worker(name: name, notes: notes, cluster: cluster)
            shutdowns.append(start(store.whileLocked("job", logger: silent, run: worker)))
            #expect(await keysBecome(shutdowns.count))
        }
        #expect(await notes.become(["a starts"]))
        try await shutdowns[1]()
        try await shutdowns[0]()
        #expect(await notes.become(["a starts", "a ends with 2 keys", "c starts"]))
        try await shutdowns[2]()
        #expect(cluster.machine.count == 0)
    }

    @Test("A service runs its work again after an error and after a lost lock, and a shutdown cancels it")
    func serviceRetries() async throws {
        let tokens = Notes<Revision>()
        let shutDown = start(
            store.whileLocked("job", retryingAfter: .zero, logger: silent) { lock in
                tokens.add(lock.token)
                if tokens.all.count == 1 { throw Failure() }
                if tokens.all.count == 2 { try await store.delete(prefix: "job/") }
                try await untilCancelled()
            })
        #expect(await tokens.become([2, 4, 6]))
        try await shutDown()
        #expect(cluster.machine.count == 0)
    }
}
