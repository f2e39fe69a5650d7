import RaftMembership
import RaftTracing
import Synchronization
import Testing

@testable import CoreTestHelpers
@testable import RaftCore
@testable import RaftMemory

/// Tests the order in which data and mark are written (rule M10).
@Suite("A storage with a mark")
struct MarkedStorageTests {
    static let member = Member(id: 1, incarnation: 10)

    static func hard(_ start: UInt64, _ term: Term, votedFor: NodeID? = nil) -> HardState {
        HardState(
            cluster: TestEngine.cluster, member: member, startCounter: start, term: term,
            votedFor: votedFor.map { Member(id: $0, incarnation: 1) })
    }

    static func entries(_ terms: [Term], from first: LogIndex) -> EntryBatch {
        var builder = EntryBatchBuilder(firstIndex: first)
        for term in terms { builder.append(.command, term: term, payload: []) }
        return builder.finish()
    }

    static func mark(_ image: MarkHistory.Image) throws -> NodeMark? {
        try image.mark.map { try $0.withUnsafeBytes { try NodeMark(decoding: $0) } }
    }

    /// Returns a node at its first start, in term 4, with entries 1@1, 2@4, 3@4 and a current mark.
    private func begun() throws -> (MarkHistory, MarkedStorage) {
        let history = MarkHistory()
        let storage = try history.open()
        _ = try storage.recover()
        try storage.commit([StorageBatch(entries: Self.entries([1, 4, 4], from: 1), hardState: Self.hard(1, 4))])
        return (history, storage)
    }

    @Test("The mark has the start counter, term and vote before the commit returns (M10, V1)")
    func beforeTelling() throws {
        let (history, storage) = try begun()
        #expect(try Self.mark(history.last) == NodeMark(Self.hard(1, 4), last: TestEngine.id(3, 4)))
        for hard in [Self.hard(1, 5), Self.hard(1, 5, votedFor: 2), Self.hard(2, 5, votedFor: 2)] {
            try storage.commit([StorageBatch(hardState: hard)])
            #expect(try Self.mark(history.last) == NodeMark(hard, last: TestEngine.id(3, 4)))
            // The data is written first, then the mark.
            let images = history.images.suffix(2)
            #expect(images.first?.batches == images.last?.batches)
        }
    }

    /// Expects that no data counts as lost after a crash at any step.
    static func checkCrashes(_ history: MarkHistory) throws {
        for (step, image) in history.images.enumerated() {
            let recovered = try MarkHistory.open(history.data(image), mark: image.mark).recover()
            #expect(recovered.amnesia == nil, "a crash after step \(step) counts as lost data")
        }
    }

    @Test("Appending entries does not write the mark, and a refresh brings it up to date (M10)")
    func refresh() throws {
        let (history, storage) = try begun()
        let steps = history.images.count
        try storage.refresh()
        #expect(history.images.count == steps)
        for index in 4...9 {
            try storage.commit([
                StorageBatch(entries: Self.entries([4], from: LogIndex(UInt64(index))), hardState: Self.hard(1, 4))
            ])
        }
        #expect(history.images.count == steps + 6)
        try storage.refresh()
        #expect(history.images.count == steps + 7)
        #expect(try Self.mark(history.last)?.last == TestEngine.id(9, 4))
        try storage.refresh()
        #expect(history.images.count == steps + 7)
    }

    @Test("An ordinary commit does not wait for a refresh of the mark (M10)")
    func besideRefresh() throws {
        let (history, storage) = try begun()
        try storage.commit([StorageBatch(entries: Self.entries([4], from: 4))])
        let before = history.images.count
        // The commit runs on the thread that writes the mark. If it waited for the mark, it would never return.
        history.duringNextMark {
            try storage.commit([StorageBatch(entries: Self.entries([4], from: 5), hardState: Self.hard(1, 4))])
        }
        try storage.refresh()
        let steps = try history.images[before...].map { ($0.batches, try Self.mark($0)?.last) }
        #expect(steps.map(\.0) == [3, 3] && steps.map(\.1) == [TestEngine.id(3, 4), TestEngine.id(4, 4)])
        try storage.refresh()
        #expect(try Self.mark(history.last)?.last == TestEngine.id(5, 4))
        try Self.checkCrashes(history)
    }

    @Test(
        "A commit that truncates the log or contains a vote waits for a refresh of the mark (M10, V1)",
        arguments: [true, false])
    func afterRefresh(isTruncation: Bool) async throws {
        let (history, storage) = try begun()
        try storage.commit([StorageBatch(entries: Self.entries([4], from: 4))])
        let batch =
            isTruncation
            ? StorageBatch(truncateAfter: 1, entries: Self.entries([3], from: 2))
            : StorageBatch(hardState: Self.hard(1, 5, votedFor: 2))
        let worker = ThreadQueue(name: "commits")
        let hasReturned = Atomic(false)
        history.duringNextMark {
            worker.schedule(
                ClosureJob {
                    try? storage.commit([batch])
                    hasReturned.store(true, ordering: .releasing)
                })
            // Enough turns for a commit that does not wait.
            var turns = 0
            while turns < 1_000_000, !hasReturned.load(ordering: .acquiring) { turns += 1 }
            let hasWaited = !hasReturned.load(ordering: .acquiring)
            #expect(hasWaited)
        }
        try storage.refresh()
        await withCheckedContinuation { continuation in worker.schedule(ClosureJob { continuation.resume() }) }
        worker.stop()
        let mark = try Self.mark(history.last)
        #expect(isTruncation ? mark?.last == TestEngine.id(1, 1) : mark?.votedFor?.id == 2)
        try Self.checkCrashes(history)
    }

    @Test("After a failed truncation, closing does not write the old end of the log into the mark (M10, D2)")
    func failedCommit() throws {
        let (history, storage) = try begun()
        // The mark is behind the data, and is updated when the process ends.
        try storage.commit([StorageBatch(entries: Self.entries([4], from: 4), hardState: Self.hard(1, 4))])
        history.failNextSync()
        #expect(throws: StorageError.self) {
            try storage.commit([
                StorageBatch(truncateAfter: 1, entries: Self.entries([5], from: 2), hardState: Self.hard(1, 5))
            ])
        }
        storage.close()
        // The data is on disk although the write reported an error.
        let recovered = try history.open().recover()
        #expect(recovered.terms.last == TestEngine.id(2, 5))
    }

    @Test("The mark is lowered durably before the log is truncated, and matches the data at each step (M10)")
    func lowering() throws {
        let (history, storage) = try begun()
        let before = history.images.count
        try storage.commit([
            StorageBatch(truncateAfter: 1, entries: Self.entries([3], from: 2), hardState: Self.hard(1, 5))
        ])
        let steps = try history.images[before...].map { ($0.batches, try Self.mark($0)?.last) }
        #expect(steps.map(\.0) == [1, 2, 2])
        #expect(steps.map(\.1) == [TestEngine.id(1, 1), TestEngine.id(1, 1), TestEngine.id(2, 3)])
        try Self.checkCrashes(history)
        // Restore the earlier data without the node's knowledge.
        let old = history.images[before - 1]
        let amnesia = try MarkHistory.open(history.data(old), mark: history.last.mark).recover().amnesia
        let mark = try Self.mark(history.last)
        #expect(amnesia?.error.code == .amnesiac && amnesia?.mark == mark)
    }

    @Test("The mark of a former incarnation stays until a configuration has the new one (M10)")
    func laterIncarnation() throws {
        let (history, storage) = try begun()
        let former = try Self.mark(history.last)
        storage.suspend()
        var later = Self.hard(1, 4)
        later.beginNewIncarnation(as: 11)
        for round in 5...7 as ClosedRange<UInt64> {
            later.term = Term(round)
            try storage.commit([
                StorageBatch(truncateAfter: 2, entries: Self.entries([Term(round)], from: 3), hardState: later)
            ])
            try storage.refresh()
            #expect(try Self.mark(history.last) == former)
        }
        // After a restart, the mark still describes the former incarnation until `adopt` is called.
        let again = try history.open()
        #expect(try again.recover().amnesia == nil)
        try again.commit([StorageBatch(hardState: later)])
        #expect(try Self.mark(history.last) == former)
        again.adopt()
        try again.commit([StorageBatch(hardState: later)])
        #expect(try Self.mark(history.last) == NodeMark(later, last: TestEngine.id(3, 7)))
    }

    @Test("A mark without a cluster follows a later incarnation at once (M10, M11)")
    func laterIncarnationOfEmptyNode() throws {
        let history = MarkHistory()
        let storage = try history.open()
        _ = try storage.recover()
        var hard = Self.hard(1, 0)
        hard.cluster = nil
        try storage.commit([StorageBatch(hardState: hard)])
        // As if the node crashed between the writes of its data and of its mark.
        storage.suspend()
        hard.member = Member(id: 1, incarnation: 11)
        try storage.commit([StorageBatch(hardState: hard)])

        let restarted = try history.open()
        _ = try restarted.recover()
        hard.cluster = TestEngine.cluster
        try restarted.commit([StorageBatch(hardState: hard)])
        #expect(try Self.mark(history.last) == NodeMark(hard, last: .zero))
    }

    @Test("A truncation above the marked entry needs no write of the mark before it (M10)")
    func cutAbove() throws {
        let (history, storage) = try begun()
        try storage.commit([StorageBatch(entries: Self.entries([4, 4], from: 4))])
        let before = history.images.count
        try storage.commit([
            StorageBatch(truncateAfter: 4, entries: Self.entries([4], from: 5)),
            StorageBatch(truncateAfter: 3, entries: Self.entries([4], from: 4)),
        ])
        #expect(history.images.count == before + 1)
        try storage.refresh()
        #expect(try Self.mark(history.last)?.last == TestEngine.id(4, 4))
    }

    @Test("If the mark cannot be written, the commit and every later one fail (M10, D2)")
    func failure() throws {
        let (history, storage) = try begun()
        history.failMarks(StorageError(.io, "no disk for the mark"))
        #expect(throws: StorageError.self) {
            try storage.commit([StorageBatch(hardState: Self.hard(1, 5, votedFor: 2))])
        }
        history.failMarks(nil)
        #expect(throws: StorageError.self) {
            try storage.commit([StorageBatch(entries: Self.entries([4], from: 4))])
        }
        // The vote is durable, but no candidate received it.
        _ = try history.open().recover()
    }

    @Test("Without space, the mark may lack the last entries, but no vote (M10, D4)")
    func noSpace() throws {
        let (history, storage) = try begun()
        history.failMarks(StorageError(.full, "no space for the mark"))
        try storage.commit([StorageBatch(entries: Self.entries([4], from: 4))])
        try storage.refresh()
        try storage.commit([StorageBatch(entries: Self.entries([4], from: 5))])
        #expect(throws: StorageError.self) {
            try storage.commit([StorageBatch(hardState: Self.hard(1, 5, votedFor: 2))])
        }
    }

    @Test("Data without a mark, or with a corrupt one, is accepted with a warning and gets a new mark (M10)")
    func withoutMark() throws {
        for bytes in [nil, [1, 2, 3]] as [[UInt8]?] {
            let data = MemoryStorage()
            try data.commit([StorageBatch(hardState: Self.hard(7, 4))])
            let store = MemoryMarkStore()
            store.stored = bytes
            let sink = MemorySink()
            let storage = MarkedStorage(data, mark: store, node: 1, tracer: RaftTracer(sink: sink, level: .info))
            _ = try storage.recover()
            try storage.commit([StorageBatch(hardState: Self.hard(8, 4))])
            #expect(sink.events(of: .markMissing).count == (bytes == nil ? 1 : 2))
            #expect(try store.read() == NodeMark(Self.hard(8, 4), last: .zero))
        }
    }

    @Test("The mark names pulses too, but is synced only for other changes (H5, M10)")
    func pulses() throws {
        final class Store: MarkStore {
            let writes = Mutex<[String]>([])
            let location = ""

            func read() -> NodeMark? { nil }
            func write(_ mark: NodeMark) { writes.withLock { $0.append("\(mark.last.index) synced") } }
            func writeWithoutSync(_ mark: NodeMark) { writes.withLock { $0.append("\(mark.last.index)") } }
        }
        let store = Store()
        let storage = MarkedStorage(MemoryStorage(), mark: store, node: 1)
        _ = try storage.recover()
        var last = LogIndex.zero
        func append(_ kinds: EntryKind..., in term: Term = 4) throws {
            for kind in kinds {
                last = last.next
                var builder = EntryBatchBuilder(firstIndex: last)
                builder.append(kind, term: term, payload: [])
                try storage.commit([StorageBatch(entries: builder.finish(), hardState: Self.hard(1, term))])
            }
            try storage.refresh()
        }
        try append(.command)
        try append(.pulse)
        try append(.command, .pulse)
        try append(.pulse)
        try append(.pulse, in: 5)
        let writes = store.writes.withLock { $0 }
        #expect(writes == ["1 synced", "2", "4 synced", "5", "6 synced"])
    }

    @Test("Closing brings the mark up to date, and later calls do not write it (M10)")
    func closing() throws {
        let (history, storage) = try begun()
        try storage.commit([StorageBatch(entries: Self.entries([4], from: 4))])
        storage.close()
        #expect(try Self.mark(history.last)?.last == TestEngine.id(4, 4))
        let steps = history.images.count
        try storage.refresh()
        #expect(history.images.count == steps)
    }

}
