import RaftCore
import RaftTesting
import TestHelpers
import Testing

@testable import RaftKeyValue

@Suite("The work of one request to the key-value state machine")
struct WorkTests {
    private var store: DrivenMachine

    init() throws {
        store = try DrivenMachine()
        for number in 0..<1000 { try store.put(number, size: number * 7 % 13) }
    }

    private func first(_ count: Int) -> KeySpan { .range(from: [0], to: DrivenMachine.key(count)) }

    /// Returns a transaction that puts a key and then reads a range several times.
    private func reading(_ range: RangeRequest, times: Int) -> KeyValueCommand {
        let ranges = [KeyValueOperation](repeating: .range(range), count: times)
        return .transaction(KeyValueTransaction(then: [.put(key: [255], value: [])] + ranges))
    }

    @Test("A query is slow if it visits many keys, whatever it returns; a stream refuses it")
    func slow() throws {
        let sorted = RangeRequest(.all, limit: 1, sortTarget: .modRevision)
        let quick = [
            RangeRequest(.key([0, 1]), revision: 5), RangeRequest(.all, limit: 10), RangeRequest(.all, countOnly: true),
            RangeRequest(first(20), sortTarget: .value), RangeRequest(first(20), revision: 990),
        ]
        let slow = [sorted, RangeRequest(.all), RangeRequest(.all, revision: 5, countOnly: true)]
        for range in quick + slow {
            #expect(store.machine.isSlow(.range(range)) == slow.contains(range))
            let nested = KeyValueTransaction(else: [.transaction(KeyValueTransaction(then: [.range(range)]))])
            #expect(store.machine.isSlow(.transaction(nested)) == slow.contains(range))
        }
        let error = try #require(throws: CommandRefused.self) {
            var streams = store.machine.makeStreamSet()
            _ = try streams.nextPart(of: 1, at: .range(sorted), in: store.machine, isIdle: false)
        }
        #expect(DrivenMachine.code(of: error) == .tooManyKeys)
    }

    @Test("A sort with a limit returns the same items as the whole sort", arguments: [false, true])
    func topItems(isDescending: Bool) throws {
        for target in [RangeRequest.SortTarget.value, .modRevision, .version] {
            var request = RangeRequest(.all, sortTarget: target, isDescending: isDescending)
            let all = try store.machine.range(request).items
            for (skip, limit) in [(0, 1), (30, 70), (990, 10), (.max, .max)] {
                request.skip = skip
                request.limit = limit
                let page = try store.machine.range(request)
                #expect(page.items == Array(all.dropFirst(skip).prefix(limit)) && page.more == (skip < 990))
            }
        }
    }

    @Test("A command is charged for the past and for the bytes of values, and changes nothing if it is refused")
    mutating func charges() throws {
        let past = RangeRequest(.all, revision: 2, countOnly: true)
        #expect(store.refusal(of: reading(past, times: 60)) == .tooManyKeys)
        #expect(store.machine.revision == 1001)
        let ranges = [KeyValueOperation](repeating: .range(past), count: 60)
        _ = try store.machine.answer(.transaction(KeyValueTransaction(then: ranges)))
        #expect(store.refusal(of: reading(past, times: 2)) == nil)
        #expect(store.refusal(of: reading(RangeRequest(.all, countOnly: true), times: 120)) == nil)

        for number in 0..<2 { try store.put(number, size: 1_000_000) }
        for (target, code) in [(RangeRequest.SortTarget.version, nil), (.value, KeyValueError.Code.tooManyKeys)] {
            let range = RangeRequest(first(2), sortTarget: target, keysOnly: true)
            #expect(store.refusal(of: reading(range, times: 20)) == code)
        }
    }

    @Test("A comparison is charged for the stored values that it reads, and equality reads none of another length")
    mutating func comparisons() throws {
        for number in 0..<2 { try store.put(number, size: 1_000_000) }
        func comparing(_ span: KeySpan, _ relation: KeyValueComparison.Relation, size: Int) -> KeyValueTransaction {
            let comparison = KeyValueComparison(span, relation, to: .value([UInt8](repeating: 1, count: size)))
            return KeyValueTransaction(if: Array(repeating: comparison, count: 30))
        }
        for span in [first(2), .key(DrivenMachine.key(0))] {
            #expect(store.refusal(of: .transaction(comparing(span, .greater, size: 1))) == .tooManyKeys)
            #expect(store.refusal(of: .transaction(comparing(span, .notEqual, size: 1_000_000))) == .tooManyKeys)
            #expect(store.machine.isSlow(.transaction(comparing(span, .greater, size: 1))))
            #expect(try store.machine.read(comparing(span, .notEqual, size: 1), visitingAtMost: 60).succeeded)
            #expect(try !store.machine.read(comparing(span, .equal, size: 1), visitingAtMost: 60).succeeded)
        }
    }

    @Test("A transaction copies a bounded size of kept values, which its traits announce (D15)")
    mutating func keptValues() throws {
        for number in 0..<4 { try store.put(number, size: 1_000_000) }
        func keeping(_ count: Int) -> KeyValueCommand {
            let puts = (0..<count).map { number in
                var put = PutRequest(key: DrivenMachine.key(number), value: [])
                put.keepsValue = true
                return KeyValueOperation.put(put)
            }
            return .transaction(KeyValueTransaction(then: [.transaction(KeyValueTransaction(then: puts))]))
        }
        #expect(store.refusal(of: keeping(4)) == .tooManyKeys)
        let before = store.machine.state.keys.values.addedBytes
        try store.apply(keeping(3))
        let written = store.machine.state.keys.values.addedBytes - before
        #expect((3_000_000...KeyValueMachine.traits(of: keeping(3)).maximumGrowth).contains(written))
    }

    @Test("A large delete is rejected before it runs if a later operation could roll it back")
    mutating func undoneDeletes() throws {
        for number in 1000..<26_000 { try store.put(number) }
        let delete = KeyValueOperation.delete(DeleteRequest(.all))
        let read = KeyValueOperation.get(key: [1])
        let nested = KeyValueOperation.transaction(KeyValueTransaction(then: [read]))
        for operations in [[delete, read], [delete, nested]] {
            #expect(store.refusal(of: .transaction(KeyValueTransaction(then: operations))) == .tooManyKeys)
        }
        for operations in [[.delete(DeleteRequest(first(100))), read], [read, delete]] {
            #expect(store.refusal(of: .transaction(KeyValueTransaction(then: operations))) == nil)
        }
        #expect(store.machine.count == 0)
    }

    @Test("A compaction through the present revision drops its events, and waiting watchers go on")
    mutating func compactionThrough() throws {
        var watchers = Watchers(pageBytes: 1000)
        _ = watchers.advance(to: store.machine)
        watchers.insert(WatchRequest(.all, from: 1002), as: 1)
        watchers.insert(WatchRequest(.all, from: 1001), as: 2)
        #expect(store.refusal(of: .compactThrough(1002)) == .futureRevision)
        #expect(try store.apply(.compactThrough(1001)) == .done(revision: 1002))
        #expect(store.refusal(of: .compactThrough(1001)) == .compacted)
        #expect(watchers.advance(to: store.machine).isEmpty && watchers.progress(of: 1) == 1002)
        #expect(
            #expect(throws: KeyValueError.self) { try watchers.nextPage(of: 2, in: store.machine) }?.revision == 1002)
        try store.reload()
        #expect(store.machine.count == 1000 && store.machine.status.historyBytes == 0)
    }

    @Test("A cancelled query stops, and a watch reads no values for the events that it omits")
    mutating func cancellation() throws {
        try store.put(1, size: 1000)
        let cancellation = QueryCancellation()
        cancellation.cancel()
        let comparison = KeyValueComparison(.key(DrivenMachine.key(1)), .greater, to: .value([]))
        for query: KeyValueQuery in [
            .range(RangeRequest(.all, countOnly: true)), .transaction(KeyValueTransaction(if: [comparison])),
        ] {
            #expect(throws: CancellationError.self) { try cancellation.run { try store.machine.answer(query) } }
        }
        // Reading a value would throw.
        let page = try cancellation.run {
            try store.machine.events(in: .all, from: 1002, withPrevious: true, cutAt: 1, omitting: [.put], atMost: 1)
        }
        #expect(page.events.isEmpty && page.next == 1003)
    }

    @Test("A command is slow if it may visit many keys or return a value, whatever the store has")
    func slowCommands() throws {
        func isSlow(_ command: KeyValueCommand) throws -> Bool {
            try command.encoded().withUnsafeBytes { try KeyValueMachine._traits(ofEncoded: $0).maximumDuration > .zero }
        }
        let nested = KeyValueTransaction(else: [.transaction(.init(then: [.range(RangeRequest(.all, limit: 1))]))])
        let wide = KeyValueTransaction(then: (0..<100).map { .get(key: [$0]) })
        let slow: [KeyValueCommand] = [
            .transaction(nested), .transaction(wide), .delete(DeleteRequest(.all)), .revoke(1),
            .keepAlive(Array(repeating: 1, count: 100)), .compareAndSet(key: [1], expected: [2], new: [3]),
        ]
        let quick: [KeyValueCommand] = [
            .put(key: [1], value: Array(repeating: 1, count: 100_000)), .delete(key: [1]), .keepAlive([1]),
            .grant(nil, timeToLive: .seconds(5)),
        ]
        #expect(try slow.allSatisfy(isSlow) && !quick.contains(where: isSlow))
    }

    @Test("No output has more items than its command allows for")
    func resultBytes() throws {
        var requests = RandomRequests(random: SeededRandom(seed: 1))
        var store = try DrivenMachine(KeyValueLimits())
        func size(_ items: [KeyValueItem]) -> Int { items.reduce(0) { $0 + 64 + $1.key.count + $1.value.count } }
        func size(_ result: OperationResult) -> Int {
            switch result {
            case .range(let range): size(range.items)
            case .put(let put): size(put.previous.map { [$0] } ?? [])
            case .delete(let delete): size(delete.previous)
            case .transaction(let inner): inner.results.reduce(0) { $0 + size($1) }
            }
        }
        var total = 0
        for _ in 0..<2000 {
            let command = requests.command()
            let bytes =
                switch try? store.apply(command) {
                case .put(let put)?: size(.put(put))
                case .delete(let delete)?: size(.delete(delete))
                case .transaction(let result)?: size(.transaction(result))
                default: 0
                }
            try #require(bytes <= command.maximumResultBytes(within: KeyValueLimits()), "\(command)")
            total += bytes
        }
        #expect(total > 0)
    }

    @Test("The bound of an output covers values from before the size of a request was lowered")
    func loweredLimit() {
        var limits = KeyValueLimits()
        limits.requestBytes = 64 << 10
        let command = KeyValueCommand.delete(DeleteRequest(.key([1]), returnsPrevious: true))
        #expect(command.maximumResultBytes(within: limits) > KeyValueLimits().requestBytes)
    }

    @Test("A delete and the end of a lease remove any number of keys in one revision; only a result has a limit", .slow)
    mutating func largeDeletes() throws {
        try store.apply(.grant(1, timeToLive: .seconds(5)))
        for number in 0..<30_000 { try store.put(number, size: 100, lease: 1) }
        #expect(store.refusal(of: .delete(DeleteRequest(.all, returnsPrevious: true))) == .resultTooLarge)
        for command in [KeyValueCommand.delete(DeleteRequest(.all)), .revoke(1)] {
            var copy = store
            try copy.apply(command)
            #expect(copy.machine.count == 0 && copy.machine.revision == store.machine.revision + 1)
        }
    }
}
