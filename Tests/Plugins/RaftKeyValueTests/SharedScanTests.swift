import RaftCore
import RaftTesting
import TestHelpers
import Testing

@testable import RaftKeyValue

@Suite("Watchers that are far behind share a scan of the history")
struct SharedScanTests {
    private var store = KeyValueMachine()
    private var watchers = Watchers(pageBytes: 300)
    /// The changes that watchers have visited by themselves.
    private var ownLookups = 0

    private var lookups: Int { ownLookups + watchers.scan.lookups }

    init() {
        watchers.scan.limits = .init(shortLag: 10, longLag: 500, pageWork: 100, share: 16...16)
        _ = watchers.advance(to: store)
    }

    private mutating func put(_ keys: some Sequence<[UInt8]>) throws {
        for key in keys { _ = try store.apply(.put(key: key, value: [1]), at: .start) }
        _ = watchers.advance(to: store)
    }

    private func key(_ id: Watchers.ID) -> [UInt8] { [1, UInt8(id >> 8), UInt8(id & 255)] }

    /// Reads a page for each watcher in round robin, until all wait. Returns the revisions of their events.
    private mutating func drain(_ ids: some Collection<Watchers.ID>) throws -> [Watchers.ID: [Revision]] {
        var revisions: [Watchers.ID: [Revision]] = [:]
        while ids.contains(where: watchers.isBehind) {
            for id in ids where watchers.isBehind(id) {
                let page = try watchers.nextPage(of: id, in: store)
                ownLookups += page.lookups
                revisions[id, default: []] += page.events.map(\.revision)
            }
        }
        return revisions
    }

    @Test("400 watchers that resume look each change up once for each pass", arguments: [false, true])
    mutating func resuming(arriveOneByOne: Bool) throws {
        let ids: Range<Watchers.ID> = 0..<400
        // The lag counts changes, however few revisions have them.
        let busy = KeyValueTransaction(then: (0..<100).map { .put(key: [0, $0], value: []) })
        for _ in 0..<20 { _ = try store.apply(.transaction(busy), at: .start) }
        try put(ids.map(key) + repeatElement([0], count: 2000))
        for id in ids {
            watchers.insert(WatchRequest(.key(key(id)), from: 1), as: id)
            if arriveOneByOne, id < 10 { _ = try watchers.nextPage(of: id, in: store) }
        }
        let revisions = try drain(ids)
        #expect(ids.allSatisfy { revisions[$0] == [22 + Revision($0)] })
        #expect(lookups <= (arriveOneByOne ? 2 : 1) * 4400 + 2 * 400 && watchers.scan.isEmpty)
    }

    @Test("Open watchers share a pass only if they fall very far behind", arguments: [100, 1000])
    mutating func openWatchers(lag: Int) throws {
        for id: Watchers.ID in 0..<10 { watchers.insert(WatchRequest(.key([1]), from: 2), as: id) }
        try put([[1]])
        try put(repeatElement([0], count: lag))
        let revisions = try drain(0..<10)
        #expect(revisions.values.allSatisfy { $0 == [2] } && (watchers.scan.lookups > 0) == (lag == 1000))
        // The first watcher has started a pass before the others join.
        #expect(lookups <= 2 * 1001 + 10)
    }

    @Test("A watcher that does not read delays no other, holds a bounded list, and later misses nothing")
    mutating func slowWatcher() throws {
        try put(repeatElement([0], count: 1000) + [[1]])
        watchers.insert(WatchRequest(.all, from: 1), as: 1)
        watchers.insert(WatchRequest(.key([1]), from: 1), as: 2)
        let quick = try drain([2])
        let list = watchers.scan.candidates(of: 1, from: 1)
        #expect(quick == [2: [1002]] && list?.revisions.count == 16 && watchers.progress(of: 1) == 0)
        let slow = try drain([1])
        #expect(slow == [1: Array(2...1002)])
    }

    @Test("A watcher's wait is bounded by its own lag, however far back the others start", arguments: [false, true])
    mutating func boundedWait(arrivesDuringPass: Bool) throws {
        try put(repeatElement([0], count: 3000) + [[1]])
        watchers.insert(WatchRequest(.key([2]), from: 1), as: 1)
        if arrivesDuringPass { _ = try watchers.nextPage(of: 1, in: store) }
        let before = lookups
        watchers.insert(WatchRequest(.key([1]), from: store.revision - 250), as: 2)
        let revisions = try drain([2])
        #expect(revisions == [2: [3002]] && lookups - before <= 2 * 251 + 100)
    }

    @Test("Many watchers that match one large revision, and do not read, cannot hold up another")
    mutating func blockedWatchers() throws {
        let puts = KeyValueTransaction(then: (0..<100).map { .put(key: [0, $0], value: []) })
        _ = try store.apply(.transaction(puts), at: .start)
        try put([[1]])
        for id: Watchers.ID in 1...30 { watchers.insert(WatchRequest(.range(from: [0], to: [1]), from: 1), as: id) }
        watchers.insert(WatchRequest(.key([1]), from: 1), as: 99)
        let revisions = try drain([99])
        // Each of these lookups has taken a whole page.
        #expect(revisions == [99: [3]] && watchers.scan.lookups < 10)
    }

    @Test("A watcher whose pass is throttled keeps its position, but learns of a compaction at once")
    mutating func throttled() throws {
        try put(repeatElement([0], count: 100))
        watchers.insert(WatchRequest(.all, from: 5), as: 1)
        let page = try watchers.nextPage(of: 1, in: store) { false }
        #expect(page.events.isEmpty && page.next == 5 && watchers.isBehind(1) && lookups == 0)
        _ = try store.apply(.compact(6), at: .start)
        _ = watchers.advance(to: store)
        #expect(throws: KeyValueError.self) { try watchers.nextPage(of: 1, in: store) { false } }
    }

    @Test("A cursor within a revision resumes there")
    mutating func withinRevision() throws {
        _ = try store.apply(
            .transaction(.init(then: [.put(key: [1], value: []), .put(key: [2], value: [])])), at: .start)
        try put(repeatElement([0], count: 50) + [[1]])
        var cursor = WatchRequest(.range(from: [1], to: [3]), from: 2)
        cursor.skipped = 1
        watchers.insert(cursor, as: 1)
        let page = try watchers.nextPage(of: 1, in: store)
        #expect(page.events.map(\.item.key) == [[2], [1]] && page.lookups == 2)
    }

    // MARK: The model

    private struct Change: Equatable {
        var revision: Revision
        var key: [UInt8]
        var kind: KeyValueEvent.Kind
    }

    /// The expectation for one watcher: it has had exactly its changes before the revision `next`.
    private struct Reader {
        let request: WatchRequest
        var next: Revision

        func changes(in log: [Change], before end: Revision) -> [Change] {
            log.filter {
                $0.revision >= next && $0.revision < end && request.span.contains($0.key)
                    && !request.omitting.contains($0.kind)
            }
        }
    }

    @Test(
        "Each watcher gets its events once and in order, whatever joins, leaves, stalls or is compacted", .slow,
        arguments: 1...12 as ClosedRange<UInt64>)
    mutating func model(seed: UInt64) throws {
        let replay: Comment = "seed \(seed); replay with: make test TESTS=SharedScanTests/model"
        var random = SeededRandom(seed: seed)
        watchers = Watchers(pageBytes: random.pick([1, 300, 10_000]), wholeRevisionsUpTo: seed % 2 == 0 ? .max : nil)
        watchers.scan.limits = .init(
            shortLag: 2, longLag: 10, pageWork: random.pick([1, 7, 40]), listedRevisions: 40,
            share: 1...8)
        _ = watchers.advance(to: store)
        var log: [Change] = []
        var readers: [Watchers.ID: Reader] = [:]

        for _ in 0..<2500 {
            let id = random.next() % 16
            switch random.index(below: 100) {
            case 0..<8:
                for _ in 0..<random.index(below: 4) { log += try write(&random) }
                _ = watchers.advance(to: store)
            case 8..<14:
                let key = UInt8(1 + random.index(below: 12))
                let span = KeySpan(key: [key], rangeEnd: random.pick([[], [], [0], [key + 3]]))
                let start = max(1, store.revision + 3 - Revision(random.index(below: 80)))
                let request = WatchRequest(span, from: start, omitting: random.pick([[], [], [.put], [.delete]]))
                watchers.insert(request, as: id)
                readers[id] = Reader(request: request, next: start)
            case 14:
                watchers.remove(id)
                readers[id] = nil
            case 15:
                let revision = store.revision - Revision(random.index(below: 70))
                guard revision > max(store.compactedRevision, 0) else { continue }
                _ = try store.apply(.compact(revision), at: .start)
                _ = watchers.advance(to: store)
            default:
                // Some watchers are slow.
                guard id > 3 || random.chance(50) else { continue }
                try read(id, of: &readers, from: log, mayStartPass: random.chance(700), replay)
            }
        }
        // Each watcher catches up without the help of any other.
        for id in readers.keys.sorted() {
            for _ in 0..<10_000 where watchers.isBehind(id) {
                try read(id, of: &readers, from: log, mayStartPass: true, replay)
            }
            try #require(!watchers.isBehind(id), replay)
            #expect(readers[id]?.changes(in: log, before: .max) ?? [] == [], replay)
        }
        #expect(watchers.scan.lookups > 0 && watchers.scan.isEmpty, replay)
    }

    /// Applies a random transaction, and returns its changes.
    private mutating func write(_ random: inout SeededRandom) throws -> [Change] {
        let keys = Set((0...random.index(below: 3)).map { _ in UInt8(1 + random.index(below: 12)) }).sorted()
        var changes: [Change] = []
        for key in keys {
            let deletes = try !store.range(RangeRequest(.key([key]))).items.isEmpty && random.chance(300)
            changes.append(Change(revision: store.revision + 1, key: [key], kind: deletes ? .delete : .put))
        }
        let transaction = KeyValueTransaction(
            then: changes.map { $0.kind == .put ? .put(key: $0.key, value: [1]) : .delete(DeleteRequest(.key($0.key))) }
        )
        _ = try store.apply(.transaction(transaction), at: .start)
        return changes
    }

    /// Reads one page, and compares it and the watcher's progress with the log.
    private mutating func read(
        _ id: Watchers.ID, of readers: inout [Watchers.ID: Reader], from log: [Change], mayStartPass: Bool,
        _ replay: Comment
    ) throws {
        guard let reader = readers[id] else { return }
        let progress = watchers.progress(of: id) ?? 0
        try #require(reader.changes(in: log, before: progress + 1) == [], replay)
        do {
            let page = try watchers.nextPage(of: id, in: store) { mayStartPass }
            let changes = page.events.map { Change(revision: $0.revision, key: $0.item.key, kind: $0.kind) }
            try #require(page.next >= reader.next && changes == reader.changes(in: log, before: page.next), replay)
            try #require(watchers.isBehind(id) == (page.next <= store.revision), replay)
            readers[id]?.next = page.next
        } catch let error as KeyValueError {
            try #require(error.revision == store.compactedRevision && progress + 1 < store.compactedRevision, replay)
            watchers.remove(id)
            readers[id] = nil
        }
    }
}
