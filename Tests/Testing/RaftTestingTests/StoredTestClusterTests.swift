import Glibc
import RaftCore
import RaftMembership
import RaftTesting
import ServiceLifecycle
import Synchronization
import TestHelpers
import Testing

@Suite("A test cluster with a stored state machine")
struct StoredTestClusterTests {
    private let disk = ListDisk()

    @Test("A batch is one commit, and a stream and the outputs show it afterwards (C13)")
    func commits() async throws {
        let cluster = TestCluster(StoredList(disk))
        var outputs = cluster.outputs.makeAsyncIterator()
        var stream = cluster.stream(0, .linearizable).makeAsyncIterator()
        #expect(try await stream.next() == [])
        let results = try await cluster.propose(batch: [3, -1, 4])
        #expect(results.map { try? $0.get() } == [1, nil, 2])
        #expect(disk.numbers == [3, 4])
        #expect(try await stream.next() == [3, 4])
        #expect(await outputs.next()?.number == 1)
        #expect(try await cluster.query(1, .linearizable) == [4])
    }

    @Test(
        "While the disk is full a batch is undone and rejected, and leaves no outputs (C13)",
        arguments: [ListDisk.Call.apply, .commit])
    func fullDisk(call: ListDisk.Call) async throws {
        let cluster = TestCluster(StoredList(disk))
        var outputs = cluster.outputs.makeAsyncIterator()
        let before = cluster.status().appliedIndex
        disk.fail(call, with: StorageError(.full, "no space"))
        for result in try await cluster.propose(batch: [1, 2]) {
            let error = #expect(throws: RaftError.self) { try result.get() }
            #expect(error?.code == .diskFull && error?.outcome == .rejected)
        }
        #expect(cluster.status().appliedIndex == before)
        disk.fail(call, with: nil)
        #expect(try await cluster.propose(3) == 1)
        #expect(disk.numbers == [3])
        cluster.close()
        #expect(await outputs.next()?.number == 1)
        #expect(await outputs.next()?.number == nil)
    }

    @Test("At another error the state machine halts, and keeps the commands before the one that failed (C7)")
    func halt() async throws {
        let cluster = TestCluster(StoredList(disk))
        let results = try await cluster.propose(batch: [1, StoredList.poison, 2])
        #expect(results.map { try? $0.get() } == [1, nil, nil])
        #expect(disk.numbers == [1])
        cluster.failure = nil
        await #expect(throws: RaftError.self) { try await cluster.propose(3) }
        #expect(cluster.failure?.code == .halted)
    }

    @Test("A command that undoes the transaction does not take the rest of its batch with it (C13)")
    func lostTransaction() async throws {
        let directory = try TemporaryDirectory()
        let cluster = TestCluster(FileAccounts(at: directory.path + "/accounts"))
        let results = try await cluster.propose(batch: [
            .add(account: 0, amount: 2), .add(account: 1, amount: -1), .add(account: 0, amount: 3),
        ])
        #expect(results.map { try? $0.get() } == [2, nil, 5])
        #expect(try await cluster.query(3, .linearizable) == 5)
        withExtendedLifetime(directory) {}
    }

    @Test("Sixteen reads can block at once, and commands go on (C13)")
    func blockingReads() async throws {
        let cluster = TestCluster(StoredList(disk))
        let entered = Counter()
        let isReleased = Counter()
        try await withThrowingTaskGroup(of: [Int].self) { group in
            for _ in 0..<16 {
                group.addTask {
                    try await cluster.read(.linearizable) { numbers in
                        entered.value.add(1, ordering: .relaxed)
                        while isReleased.value.load(ordering: .relaxed) == 0 { usleep(200) }
                        return numbers
                    }
                }
            }
            while entered.value.load(ordering: .relaxed) < 16 { await Task.yield() }
            #expect(try await cluster.propose(1) == 1)
            isReleased.value.store(1, ordering: .relaxed)
            for try await numbers in group { #expect(numbers == []) }
        }
    }

    @Test("A reader's failure is a RaftError if the closure of the read cannot throw, and is unchanged otherwise")
    func failingReader() async throws {
        let cluster = TestCluster(StoredList(disk))
        disk.change { $0.isRotten = true }
        do throws(RaftError) {
            _ = try await cluster.read(.stale) { $0.count }
            Issue.record("the read succeeded")
        } catch {
            #expect(error.code == .unconfirmed)
            #expect(error.message.contains("a wrong checksum"))
        }
        await #expect(throws: StorageError.self) { try await cluster.read(.stale) { numbers throws in numbers.count } }
    }

    @Test("Closing closes the state machine, and ends streams and later calls")
    func closing() async throws {
        let cluster = TestCluster(StoredList(disk))
        var stream = cluster.stream(0, .linearizable).makeAsyncIterator()
        _ = try await stream.next()
        cluster.close()
        #expect(!disk.now.isOpen)
        await #expect(throws: RaftError.self) { try await stream.next() }
        await #expect(throws: RaftError.self) { try await cluster.propose(1) }
        await #expect(throws: RaftError.self) { try await cluster.query(0, .linearizable) }
        #expect(disk.numbers == [])
    }

    @Test("A new cluster on the same files continues with the index, the time and the timer (C5, K4)")
    func reopening() async throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/accounts"
        let first = TestCluster(FileAccounts(at: path))
        #expect(try await first.read(.linearizable) { $0.balances() } == [0, 0, 0], "version 2 is in use at once")
        first.advance(by: .seconds(10))
        _ = try await first.propose(.add(account: 2, amount: 5))
        first.close()

        let second = TestCluster(FileAccounts(at: path))
        #expect(second.logTime() == .seconds(10))
        #expect(second.clock.now == first.clock.now)
        #expect(second.status().appliedIndex == first.status().appliedIndex)
        second.advance(by: .milliseconds(999))
        #expect(try await second.query(3, .linearizable) == 5)
        second.advance(by: .milliseconds(1))
        #expect(try await second.read(.linearizable) { $0.balances() } == [1, 0, 5])
        second.close()

        // The list knows only version 1.
        let records = try FileAccounts(at: path).open().map { ($0.key, $0.value) }
        disk.change { $0.committed.records = Dictionary(uniqueKeysWithValues: records) }
        #expect(TestCluster(StoredList(disk)).failure?.message.contains("its state has version 2") == true)
        withExtendedLifetime(directory) {}
    }

    @Test("The suite for gateways opens a stored state machine for each property, and closes it")
    func gateway() async throws {
        let current = Idle()
        var suite = GatewayConformance(
            StoredList(disk), command: { random in random.index(below: 9) },
            gateway: { _, cluster in
                current.cluster.withLock { $0 = cluster }
                return current
            },
            client: { _, number in .done(try await current.cluster.withLock { $0 }?.propose(number)) })
        suite.commands = 3
        try await suite.check(only: ["serves", "replies"]).requireConformance()
        #expect(disk.numbers.count > 3 && !disk.now.isOpen)
    }

    /// A gateway whose client calls the cluster itself.
    private final class Idle: Service {
        let cluster = Mutex<TestCluster<StoredList>?>(nil)
        func run() async throws { try await gracefulShutdown() }
    }

    private final class Counter: Sendable {
        let value = Atomic(0)
    }
}

extension OutputEvent<Int> {
    fileprivate var number: Int? { if case .output(let number, _) = self { number } else { nil } }
}
