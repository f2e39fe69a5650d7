import RaftCore
import RaftMembership
import RaftTesting
import Testing

@testable import RaftKeyValue

@Suite("Ranges and transactions of the key-value state machine")
struct KeyValueMachineTests {
    private var store: DrivenMachine

    init() throws { store = try DrivenMachine() }

    @Test("A span has the keys that its name says, also at the bytes 00 and FF")
    func spans() {
        let keys: [[UInt8]] = [[0], [1], [1, 0], [1, 255], [1, 255, 255], [2], [255], [255, 255, 0]]
        #expect(keys.filter(KeySpan.prefix([]).contains) == keys)
        #expect(keys.filter(KeySpan.prefix([1, 255]).contains) == [[1, 255], [1, 255, 255]])
        #expect(keys.filter(KeySpan.prefix([255, 255]).contains) == [[255, 255, 0]])
        #expect(keys.filter(KeySpan.key([1]).contains) == [[1]])
        #expect(keys.filter(KeySpan.range(from: [], to: [1, 0]).contains) == [[0], [1]])
        for end: [UInt8] in [[], [0]] { #expect(KeySpan.range(from: [0], to: end).isEmpty) }
    }

    @Test(
        "Pages are limited in bytes, and show one revision in each order", arguments: RangeRequest.SortTarget.allCases)
    mutating func pages(_ target: RangeRequest.SortTarget) throws {
        for number in 0..<7 { try store.put(number, size: KeyValueLimits.pageBytes / 3 + number) }
        for isDescending in [false, true] {
            var store = store
            var next: RangeRequest? = RangeRequest(.all, limit: 5, sortTarget: target, isDescending: isDescending)
            var pages: [[UInt8]] = []
            while let request = next {
                let page = try store.machine.range(request)
                pages.append(page.items.map { $0.key[1] })
                next = request.next(after: page)
                try store.apply(.delete(DeleteRequest(.all)))
            }
            #expect(pages == (isDescending && target != .version ? [[6, 5], [4, 3], [2]] : [[0, 1], [2, 3], [4]]))
        }
    }

    @Test(
        "Pages that are sorted by a number have each item once, and those by a revision skip only its ties",
        arguments: [RangeRequest.SortTarget.modRevision, .createRevision, .version], [false, true])
    mutating func sortedPages(_ target: RangeRequest.SortTarget, isDescending: Bool) throws {
        var random = SeededRandom(seed: 7)
        let largestRevision = 40
        for _ in 0..<60 {
            let numbers = (0..<400).shuffled(using: &random).prefix(.random(in: 1...largestRevision, using: &random))
            let puts = numbers.map { number in
                let value = [UInt8](repeating: 1, count: .random(in: 0...100, using: &random))
                return KeyValueOperation.put(key: [UInt8(number / 256), UInt8(number % 256)], value: value)
            }
            try store.apply(.transaction(KeyValueTransaction(then: puts)))
        }
        func rank(_ item: KeyValueItem) -> Int64 {
            let number =
                target == .version ? item.version : target == .modRevision ? item.modRevision : item.createRevision
            return isDescending ? -number : number
        }
        // The sort is stable, and the items are in the order of their keys.
        let expected = try store.machine.items.filter { $0.modRevision >= 9 }.sorted { rank($0) < rank($1) }
        for (bytes, skip) in [(1000, 0), (4000, 3), (20_000, 150)] {
            var first = RangeRequest(.all, sortTarget: target, isDescending: isDescending)
            first.minModRevision = 9
            first.skip = skip
            var items: [KeyValueItem] = []
            var next = Optional(first)
            while let request = next {
                let page = try store.machine.range(request, cutAt: bytes)
                items += page.items
                next = request.next(after: page)
                if target != .version { #expect(next?.skip ?? 0 <= largestRevision) }
            }
            #expect(items == Array(expected.dropFirst(skip)), "pages of \(bytes) bytes")
        }
    }

    @Test("The addresses of gateways are bounded, survive a snapshot, and do not pass into a new cluster")
    mutating func gateways() throws {
        let gateways = [
            GatewayAddresses(node: 1, addresses: ["a", "b"], name: "one"), GatewayAddresses(node: 2, addresses: ["c"]),
        ]
        for gateway in gateways.reversed() { try store.apply(.publish(gateway)) }
        let many = GatewayAddresses(node: 3, addresses: Array(repeating: "a", count: 17))
        #expect(throws: KeyValueError.self) { try KeyValueCommand.publish(many).encoded() }
        try store.reload()
        var machine = store.machine
        #expect(machine.gateways == gateways && machine.revision == 1)
        machine.beginNewCluster(timeSince1970: .zero)
        #expect(machine.gateways.isEmpty)
    }

    @Test("The longest key and value are stored, and a page can begin after that key")
    mutating func longest() throws {
        let value = [UInt8](repeating: 1, count: KeyValueLimits().requestBytes)
        let keys = [1, 2].map { [UInt8](repeating: $0, count: KeyValueLimits.keyBytes) }
        for key in keys { try store.apply(.put(key: key, value: value)) }
        try store.reload()
        let first = try store.machine.range(RangeRequest(.all))
        let next = try KeyValueQuery.range(try #require(RangeRequest(.all).next(after: first))).encoded()
        #expect(try store.machine.answer(next.withUnsafeBytes { try KeyValueQuery(decoding: $0) }).value == value)
        #expect(try store.machine.items.map(\.key) == keys)
        #expect(store.refusal(of: .put(key: keys[0] + [0], value: [])) == .keyTooLong)
        #expect(store.refusal(of: .put(key: [1], value: value + [0])) == .valueTooLong)
    }

    @Test("A request whose result would be too large is refused, and changes nothing (C7)")
    mutating func largeResult() throws {
        for number in 0..<4 { try store.put(number, size: 1 << 20) }
        let before = try store.snapshotBytes()
        let replacing = (0..<4).map {
            KeyValueOperation.put(PutRequest(key: DrivenMachine.key($0), value: [], returnsPrevious: true))
        }
        let commands: [KeyValueCommand] = [
            .delete(DeleteRequest(.all, returnsPrevious: true)), .transaction(KeyValueTransaction(then: replacing)),
            .transaction(KeyValueTransaction(then: [.put(key: [9], value: []), .range(RangeRequest(.all))])),
        ]
        for command in commands { #expect(store.refusal(of: command) == .resultTooLarge) }
        #expect(try store.snapshotBytes() == before)
        #expect(
            store.refusal(of: .transaction(KeyValueTransaction(then: [.range(RangeRequest(.all, limit: 2))]))) == nil)
    }

    @Test("A nested transaction has the capacity that its parent leaves, and the whole has a limit too")
    mutating func operations() {
        func transaction(_ count: Int, of operation: KeyValueOperation = .get(key: [1])) -> KeyValueTransaction {
            KeyValueTransaction(else: Array(repeating: operation, count: count))
        }
        #expect(store.refusal(of: .transaction(transaction(128))) == nil)
        #expect(store.refusal(of: .transaction(transaction(129))) == .tooManyOperations)
        #expect(store.refusal(of: .transaction(transaction(2, of: .transaction(transaction(126))))) == nil)
        #expect(
            store.refusal(of: .transaction(transaction(2, of: .transaction(transaction(127))))) == .tooManyOperations)
        #expect(
            store.refusal(of: .transaction(transaction(64, of: .transaction(transaction(64))))) == .tooManyOperations)
    }

    @Test("A transaction that would visit too many keys is refused before it does")
    mutating func visits() throws {
        for number in 0..<1200 { try store.put(number) }
        let sorted = KeyValueOperation.range(RangeRequest(.all, limit: 1, sortTarget: .value))
        let inner = KeyValueOperation.transaction(KeyValueTransaction(then: Array(repeating: sorted, count: 110)))
        let outer = KeyValueTransaction(then: Array(repeating: inner, count: 8))
        #expect(store.refusal(of: .transaction(outer)) == .tooManyKeys)
    }

    @Test("A query runs a transaction of ranges, and refuses one that could write")
    mutating func readOnly() throws {
        try store.put(1)
        var transaction = KeyValueTransaction(then: [.range(RangeRequest(.all, countOnly: true))])
        let expected = TransactionResult(
            revision: 2, succeeded: true, results: [.range(RangeResult(revision: 2, count: 1))])
        #expect(try store.machine.answer(.transaction(transaction)) == .transaction(expected))
        transaction.failure = [.delete(key: [1])]
        let error = try #require(throws: CommandRefused.self) { try store.machine.answer(.transaction(transaction)) }
        #expect(DrivenMachine.code(of: error) == .notReadOnly)
    }

    @Test("Counts at past revisions are right in a tree of several levels, also after a snapshot")
    mutating func counts() throws {
        for number in 0..<1500 { try store.put(number * 7 % 1500) }
        let full = store.machine.revision
        try store.apply(.delete(DeleteRequest(.range(from: DrivenMachine.key(100), to: DrivenMachine.key(1400)))))
        for number in 700..<800 { try store.put(number) }
        for _ in 1...2 {
            let span = KeySpan.range(from: DrivenMachine.key(50), to: DrivenMachine.key(1450))
            let counts = try [full, full + 1, full + 31, 0].map {
                try store.machine.range(RangeRequest(span, revision: $0, countOnly: true)).count
            }
            #expect(counts == [1400, 100, 130, 200])
            #expect(try store.machine.range(RangeRequest(.all, revision: 401)).items.count == 400)
            try store.reload()
        }
    }

    @Test("Each version of a key is found among many, across deletes and groups of pages")
    mutating func hotKey() throws {
        let count = 9000
        for number in 2...count {
            try store.apply(number % 5 == 0 ? .delete(key: [1]) : .put(key: [1], value: DrivenMachine.key(number)))
        }
        for compacted in [1, 8500] {
            try store.apply(.compact(Revision(compacted)))
            try store.wait(.seconds(1))
            for number in stride(from: compacted + 1, through: count, by: 97) {
                let answer = try store.machine.answer(.range(RangeRequest(.key([1]), revision: Revision(number))))
                #expect(answer.value == (number % 5 == 0 ? nil : DrivenMachine.key(number)))
            }
        }
    }

    @Test("A page of events ends after a whole revision, also if no event concerns the span")
    mutating func eventPages() throws {
        for number in 0..<10 { try store.put(number) }
        try store.apply(.delete(DeleteRequest(.all)))
        try store.put(0)
        let machine = store.machine
        let idle = try machine.events(in: .key([9]), from: 2, withPrevious: false, maxWork: 3)
        #expect(idle.events.isEmpty && idle.next == 5)
        let deletes = try machine.events(in: .all, from: 12, withPrevious: false, maxBytes: 1)
        #expect(deletes.events.count == 10 && deletes.next == 13)
        #expect(try machine.events(in: .all, from: 99, withPrevious: false).next == 99)

        try store.apply(.compact(12))
        let compacted = store.machine
        let error = #expect(throws: KeyValueError.self) {
            try compacted.events(in: .all, from: 11, withPrevious: false)
        }
        #expect(error?.code == .compacted && error?.revision == 12)
    }
}
