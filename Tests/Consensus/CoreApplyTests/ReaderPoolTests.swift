import Synchronization
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("Readers are woken only when reads need them")
struct ReaderPoolTests {
    private final class Client: Sendable {}

    /// A pool whose threads run when the test says so. A read is slow if it runs other threads before it returns.
    private final class Bench: Sendable {
        let wakeUps = WakeUps()
        /// The jobs of all threads. A watchdog's wait takes no time.
        let threads = ManualQueue()
        let pool: ReaderPool
        private let created = DriverBench.Outcomes<Int>()
        private let events = Mutex<[String]>([])

        init(cores: Int = 2) {
            let threading = ReaderThreading(cores: cores) { $0() }
            pool = ReaderPool(limit: 1000, threading: threading, wakeUps: wakeUps) { [threads, created] in
                created.append(.success(1))
                return threads
            }
        }

        var threadCount: Int { created.values.count }
        var log: [String] { events.withLock { $0 } }
        func record(_ event: String) { events.withLock { $0.append(event) } }

        func addQuickRead() {
            _ = pool.run { [self] in
                record("read")
                wakeUps.afterAnswers { [self] in record("answer") }
            }
        }

        func addSlowRead(for client: Client? = nil, meanwhile: @escaping @Sendable () -> Void = {}) {
            _ = pool.run(for: client.map(ObjectIdentifier.init)) { [self] in
                record("begin")
                threads.run()
                meanwhile()
                record("end")
            }
        }
    }

    @Test("A single read wakes one thread, and is answered at once")
    func single() {
        let bench = Bench()
        bench.addQuickRead()
        bench.threads.run()
        #expect(bench.log == ["read", "answer"] && bench.threadCount == 1)
    }

    @Test("Quick reads share one reader and a watchdog, and are answered in batches")
    func batches() {
        let bench = Bench()
        for _ in 0..<64 { bench.addQuickRead() }
        bench.threads.run()
        let batch = Array(repeating: "read", count: 16) + Array(repeating: "answer", count: 16)
        #expect(bench.log == batch + batch + batch + batch)
        #expect(bench.threadCount == 2)
    }

    @Test("A backlog gets another reader only if a core is free", arguments: [(2, 64, 1), (8, 33, 1), (8, 64, 2)])
    func backlog(cores: Int, reads: Int, readers: Int) {
        let bench = Bench(cores: cores)
        // The first read does not return, so the second one is run by the next thread. Only a watchdog would have
        // delivered the answer before that.
        _ = bench.pool.run {
            bench.wakeUps.hold()
            bench.wakeUps.afterAnswers { bench.record("watchdog") }
            bench.threads.run()
        }
        for _ in 1..<reads { bench.addQuickRead() }
        bench.threads.run()
        #expect(bench.log.first == (readers == 1 ? "watchdog" : "read"))
    }

    @Test("A slow read delays neither the answers before it nor the reads behind it (C13)", arguments: [0, 1])
    func slowRead(readsBehind: Int) {
        let bench = Bench()
        bench.addQuickRead()
        bench.addSlowRead()
        for _ in 0..<readsBehind { bench.addQuickRead() }
        bench.threads.run()
        let behind = readsBehind == 0 ? [] : ["read", "answer"]
        #expect(bench.log == ["read", "begin", "answer"] + behind + ["end"])
    }

    @Test("A read that arrives during a slow one gets a thread (C13)")
    func lateRead() {
        let bench = Bench()
        bench.addSlowRead {
            for _ in 0..<2 {
                bench.addQuickRead()
                bench.threads.run()
            }
        }
        bench.threads.run()
        #expect(bench.log == ["begin", "read", "answer", "read", "answer", "end"])
    }

    @Test("Slow reads get 16 threads, and those of one connection 12 (C13)", arguments: [false, true])
    func slowReads(areOfOneConnection: Bool) {
        let bench = Bench()
        let client = areOfOneConnection ? Client() : nil
        for _ in 0..<20 { bench.addSlowRead(for: client) }
        bench.threads.run()
        #expect(bench.log.firstIndex(of: "end") == (areOfOneConnection ? 12 : 16))
        #expect(bench.log.count == 40)
        withExtendedLifetime(client) {}
    }

    @Test("Reads that wait when the pool stops still get threads of their own")
    func stopping() {
        let bench = Bench()
        for _ in 0..<3 { bench.addSlowRead() }
        bench.pool.stop()
        #expect(!bench.pool.run {})
        bench.threads.run()
        #expect(bench.log == ["begin", "begin", "begin", "end", "end", "end"])
    }
}
