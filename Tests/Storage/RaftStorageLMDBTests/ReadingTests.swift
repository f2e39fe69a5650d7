import Glibc
import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform
import RaftTesting
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@testable import RaftStorageLMDB

@Suite("Reading during commits")
struct ReadingTests {
    let place: TemporaryDirectory

    init() throws { place = try TemporaryDirectory() }

    @Test("One commit passes a slow reader, and the next ones do not reuse its pages")
    func slowReader() throws {
        try place.open().close()
        let storage = try LMDBStorage(
            in: DataDirectory(place.data), context: TemporaryDirectory.context, tracer: .silent,
            options: TemporaryDirectory.options())
        defer { storage.close() }
        try storage.commit([StorageBatch(entries: commands(1, 5, size: 3000))])
        let (environment, log) = try storage.usable()
        let table = try #require(log.table)
        let commits = Atomic(0)
        let rewrite: @Sendable () -> Void = {
            for term: Term in [2, 3, 4, 5, 6] {
                let entries = commands(1, 5, term: term, size: 3000)
                try? storage.commit([StorageBatch(truncateAfter: 0, entries: entries)])
                commits.add(1, ordering: .releasing)
            }
        }
        let writer = try environment.read { transaction -> WorkerThread in
            let writer = WorkerThread(running: rewrite)
            while commits.load(ordering: .acquiring) == 0 { sched_yield() }
            // The other commits get as long as commits of another storage take.
            let other = try TemporaryDirectory()
            let clock = try other.open()
            defer { clock.close() }
            for _ in 0..<10 { try clock.commit([StorageBatch(hardState: hardState(1))]) }
            #expect(try transaction.position(of: 3, in: table) == LogID(term: 1, index: 3))
            return writer
        }
        writer.stopAndJoin()
        #expect(try storage.recover().terms.last == LogID(term: 6, index: 5))
    }

    @Test("Readers see only committed entries while commits run and the map grows")
    func concurrent() throws {
        let storage = try place.open(TemporaryDirectory.options { $0.initialMapSize = 1 << 17 })
        try storage.commit([StorageBatch(entries: commands(1, 10, size: 500))])
        let done = Atomic(false)
        let committed = Atomic<UInt64>(10)
        let wrong = Atomic(0)
        let reads = Atomic(0)
        let read: @Sendable () -> Void = {
            while !done.load(ordering: .acquiring) {
                let last = committed.load(ordering: .acquiring)
                guard let entries = try? storage.entries(in: 1..<LogIndex(last + 1), maxBytes: 1 << 16),
                    entries.firstIndex == 1, entries == commands(1, entries.count, size: 500)
                else {
                    wrong.add(1, ordering: .relaxed)
                    return
                }
                reads.add(1, ordering: .relaxed)
            }
        }
        let readers = [WorkerThread(running: read), WorkerThread(running: read)]
        for _ in 0..<60 {
            let next = LogIndex(committed.load(ordering: .relaxed) + 1)
            try storage.commit([StorageBatch(entries: commands(next, 40, size: 500))])
            committed.store(next.rawValue + 39, ordering: .releasing)
        }
        done.store(true, ordering: .releasing)
        for reader in readers { reader.stopAndJoin() }
        #expect(wrong.load(ordering: .relaxed) == 0)
        #expect(reads.load(ordering: .relaxed) > 0)
        #expect(try storage.recover().terms.last.index.rawValue == 10 + 60 * 40)
    }
}
