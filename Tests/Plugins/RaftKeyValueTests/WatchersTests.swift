import RaftCore
import RaftTesting
import TestHelpers
import Testing

@testable import RaftKeyValue

@Suite("The watchers of a store")
struct WatchersTests {
    private var store = KeyValueMachine()
    private var watchers = Watchers(pageBytes: 300)

    init() { _ = watchers.advance(to: store) }

    private mutating func put(_ key: [UInt8], times: Int = 1) throws {
        for _ in 0..<times { _ = try store.apply(.put(key: key, value: [1]), at: .start) }
    }

    private mutating func watch(_ span: KeySpan, as id: Watchers.ID) {
        watchers.insert(WatchRequest(span, from: store.revision + 1), as: id)
    }

    /// Returns the revisions of the events that a watcher has not had.
    private mutating func drain(_ id: Watchers.ID) throws -> [Revision] {
        var events: [KeyValueEvent] = []
        while watchers.isBehind(id) { events += try watchers.nextPage(of: id, in: store).events }
        return events.map(\.revision)
    }

    private func key(_ random: inout SeededRandom) -> [UInt8] {
        (0...random.index(below: 2)).map { _ in random.pick([1, 127, 128, 255]) }
    }

    @Test(
        "A batch wakes exactly the watchers of its keys, and each gets its events once",
        arguments: 1...3 as ClosedRange<UInt64>)
    mutating func model(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var model: [Watchers.ID: (span: KeySpan, unread: [Revision])] = [:]
        for id in 1...600 as ClosedRange<Watchers.ID> {
            let span = KeySpan(key: key(&random), rangeEnd: random.pick([[], [0], key(&random), key(&random)]))
            watch(span, as: id)
            model[id] = (span, [])
            let removed = id - min(id, random.next() % 40)
            watchers.remove(removed)
            model[removed] = nil
            guard id % 5 == 0 else { continue }

            let waiting = model.filter(\.value.unread.isEmpty).keys
            for _ in 0..<random.index(below: 8) {
                let key = key(&random)
                try put(key)
                for (id, watcher) in model where watcher.span.contains(key) { model[id]?.unread.append(store.revision) }
            }
            let woken = watchers.advance(to: store)
            try #require(woken.sorted() == waiting.filter { model[$0]?.unread != [] }.sorted())
            for id in model.keys.sorted() where random.chance(700) {
                let revisions = try drain(id)
                try #require(revisions == model[id]?.unread && watchers.progress(of: id) == store.revision)
                model[id]?.unread = []
            }
        }
    }

    @Test("A key in very many spans wakes all watchers, which then lose nothing (P6)", .slow, arguments: [100, 20_000])
    mutating func manySpans(count: Int) throws {
        watch(.key([9]), as: 0)
        for number in 1...count {
            watch(.range(from: [7], to: [7, 2, UInt8(number >> 8), UInt8(number & 255)]), as: Watchers.ID(number))
        }
        try put([7, 1])
        let first = watchers.advance(to: store)
        #expect(first.count == (count == 100 ? count : count + 1))
        try put([9])
        try put([7, 1])
        let second = watchers.advance(to: store)
        let revisions = [try drain(0), try drain(1)]
        #expect(second == (count == 100 ? [0] : []) && revisions == [[3], [2, 4]])
    }

    @Test("A watcher ends only if the store has forgotten the keys of its compacted changes", arguments: [64, 256])
    mutating func forgotten(puts: Int) throws {
        watch(.key([9]), as: 1)
        try put([UInt8](repeating: 1, count: History.retentionLimits.bytes / 128), times: puts)
        _ = try store.apply(.compact(store.revision), at: .start)
        try put([9])
        _ = watchers.advance(to: store)
        let revisions = try? drain(1)
        #expect(revisions == (puts == 64 ? [66] : nil))
    }

    @Test("A watcher that starts in the future has no progress, also after an earlier change of its key has woken it")
    mutating func futureStart() throws {
        watchers.insert(WatchRequest(.key([1]), from: 4), as: 1)
        try put([1])
        let woken = watchers.advance(to: store)
        #expect(woken == [1] && watchers.progress(of: 1) == nil)
        try put([1], times: 2)
        _ = watchers.advance(to: store)
        let revisions = try drain(1)
        #expect(revisions == [4] && watchers.progress(of: 1) == 4)
    }

    @Test("A cursor within a revision keeps its place on a member that does not have that revision yet")
    mutating func laggingMember() throws {
        var cursor = WatchRequest(.all, from: 2)
        cursor.skipped = 1
        watchers.insert(cursor, as: 1)
        let early = try watchers.nextPage(of: 1, in: store)
        _ = try store.apply(
            .transaction(.init(then: [.put(key: [1], value: []), .put(key: [2], value: [])])), at: .start)
        _ = watchers.advance(to: store)
        let rest = try watchers.nextPage(of: 1, in: store)
        #expect(early.skipped == 1 && rest.events.map(\.item.key) == [[2]])
    }

    @Test("The tree of spans stays flat when they come and go in order")
    func balance() {
        var tree = SpanTree<Int>()
        let indices = (0..<4096).map { tree.insert(.prefix([UInt8($0 >> 8), UInt8($0 & 255), 1]), or: $0) }
        let full = tree.height
        for index in indices.dropLast(16) { tree.remove(at: index) }
        #expect(full <= 13 && tree.height <= 6)
        var found: [SpanTree<Int>.Index] = []
        for key: [UInt8] in [[15, 255, 1, 5], [0, 0, 1]] { key.withUnsafeBytes { tree.find($0, into: &found) } }
        #expect(found.map { tree[$0] } == [4095])
    }
}
