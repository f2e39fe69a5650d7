import RaftCore
import RaftTesting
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

        for (size, code) in [(100, nil), (30_000, KeyValueError.Code.tooManyKeys)] {
            let comparison = KeyValueComparison(.all, .equal, to: .value([UInt8](repeating: 7, count: size)))
            #expect(store.refusal(of: .transaction(KeyValueTransaction(if: [comparison]))) == code)
        }
        for number in 0..<2 { try store.put(number, size: 1_000_000) }
        for (target, code) in [(RangeRequest.SortTarget.version, nil), (.value, KeyValueError.Code.tooManyKeys)] {
            let range = RangeRequest(first(2), sortTarget: target, keysOnly: true)
            #expect(store.refusal(of: reading(range, times: 20)) == code)
        }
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

    @Test("A delete and the end of a lease remove any number of keys in one revision; only a result has a limit")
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
