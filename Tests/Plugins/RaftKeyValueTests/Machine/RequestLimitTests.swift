import RaftKeyValue
import RaftTesting
import Testing

@Suite("The limits of requests that a store can change")
struct RequestLimitTests {
    @Test("The highest limits outlast a snapshot, and lower ones keep the data (S1)")
    func highest() throws {
        var store = try DrivenMachine(.highest)
        try store.put(0, size: 10 << 20)
        try store.reload()
        let puts = (0..<10_000).map {
            KeyValueOperation.put(PutRequest(key: DrivenMachine.key($0), value: [], returnsPrevious: true))
        }
        let command = KeyValueCommand.transaction(KeyValueTransaction(then: puts))
        var lowered = store
        let output = try store.apply(command.encoded().withUnsafeBytes { try KeyValueCommand(decoding: $0) })
        #expect(try output.encoded().withUnsafeBytes { try KeyValueOutput(decoding: $0) }.revision == 3)
        #expect(store.machine.count == 10_000)

        try lowered.apply(.setLimits(KeyValueLimits()))
        try lowered.reload()
        #expect(try lowered.machine.items.map(\.value.count) == [10 << 20])
        #expect(lowered.refusal(of: command) == .tooManyOperations)
        #expect(
            lowered.refusal(of: .put(PutRequest(key: [0, 0], value: [], returnsPrevious: true))) == .resultTooLarge)
    }

    @Test(
        "Limits that a store cannot have are refused (N2)",
        arguments: [(4095, 1), (10 << 20 + 1, 1), (4096, 0), (4096, 10_001), (Int.max, Int.max)])
    func impossible(bytes: Int, operations: Int) throws {
        var store = try DrivenMachine()
        #expect(store.refusal(of: .setLimits(KeyValueLimits(requestBytes: bytes, operations: operations))) != nil)
        #expect(store.machine.status.limits == KeyValueLimits())
    }

    @Test("Duplicate keys are found exactly if some choice of branches has them")
    func duplicates() {
        var random = SeededRandom(seed: 1)
        func key() -> [UInt8] { [UInt8(1 + random.index(below: 8))] }
        func list(depth: Int) -> [KeyValueOperation] {
            (0..<random.index(below: 4)).map { _ -> KeyValueOperation in
                switch random.index(below: depth > 0 ? 6 : 3) {
                case 0, 1: .put(PutRequest(key: key(), value: []))
                case 2: .delete(DeleteRequest(KeySpan(key: key(), rangeEnd: [[], [0], key()][random.index(below: 3)])))
                default: .transaction(KeyValueTransaction(then: list(depth: depth - 1), else: list(depth: depth - 1)))
                }
            }
        }
        func runs(of list: [KeyValueOperation]) -> [[KeyValueOperation]] {
            list.reduce([[]]) { starts, operation in
                guard case .transaction(let inner) = operation else { return starts.map { $0 + [operation] } }
                return (runs(of: inner.success) + runs(of: inner.failure)).flatMap { end in starts.map { $0 + end } }
            }
        }
        func hasDuplicate(_ run: [KeyValueOperation]) -> Bool {
            var keys: Set<[UInt8]> = []
            for case .put(let put) in run where !keys.insert(put.key).inserted { return true }
            for case .delete(let delete) in run where keys.contains(where: delete.span.contains) { return true }
            return false
        }
        for _ in 0..<2000 {
            let operations = list(depth: 2)
            let isRefused = (try? KeyValueTransaction(then: operations).validate()) == nil
            #expect(isRefused == runs(of: operations).contains(where: hasDuplicate), "\(operations)")
        }
    }
}
