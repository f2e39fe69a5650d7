import RaftCore
import RaftMembership
import RaftTesting
import TestHelpers
import Testing

/// The guides "Writing a state machine" and "A large or busy state".
@Suite("The article about state machines")
struct StateMachinesArticleTests {
    struct Counter: StateMachine, Codable {
        private(set) var total = 0

        mutating func apply(_ amount: Int, at entry: EntryPosition) throws -> Int {
            let (sum, overflow) = total.addingReportingOverflow(amount)
            guard !overflow else { throw CommandRefused("the total would be too large") }
            total = sum
            return total
        }

        func answer(_ question: String) -> Int { total }
    }

    struct Budget: StateMachine, Codable {
        enum Command: Codable, Sendable {
            case spend(cents: UInt32)
            case setLimit(cents: UInt32)
        }

        private(set) var limit = 1000
        private(set) var spent = 0

        static func traits(of command: Command) -> CommandTraits {
            if case .setLimit = command { CommandTraits(role: .operate) } else { CommandTraits() }
        }

        mutating func apply(_ command: Command, at entry: EntryPosition) throws -> Int {
            switch command {
            case .spend(let cents):
                guard spent + Int(cents) <= limit else { throw CommandRefused("the limit is \(limit) cents") }
                spent += Int(cents)
            case .setLimit(let cents): limit = Int(cents)
            }
            return limit - spent
        }
    }

    struct Stock: StateMachine {
        struct Delivery: Codable, Sendable {
            var item: String
            var amount: Int32
        }

        private(set) var amounts: [String: Int64] = [:]

        mutating func apply(_ delivery: Delivery, at entry: EntryPosition) throws -> Int64 {
            let amount = amounts[delivery.item, default: 0] + Int64(delivery.amount)
            guard amount >= 0 else { throw CommandRefused("there is not enough of \(delivery.item)") }
            amounts[delivery.item] = amount == 0 ? nil : amount
            return amount
        }

        func snapshot() -> (any SnapshotView)? { StockView(amounts: amounts) }

        mutating func restore(from source: SnapshotSource) throws {
            amounts = [:]
            let count: UInt32 = try source.read()
            for _ in 0..<count {
                let length: UInt32 = try source.read()
                guard let item = String(validating: try source.read(Int(length)), as: UTF8.self) else {
                    throw StorageError(.corrupt, "the name of an item is not UTF-8")
                }
                amounts[item] = try source.read(Int64.self)
            }
            guard source.remaining == 0 else { throw StorageError(.corrupt, "the snapshot goes on after its items") }
        }
    }

    /// Writes the number of items, then for each, sorted by name: length of the name, the name, the amount.
    struct StockView: SnapshotView {
        let amounts: [String: Int64]
        var hasReproducibleDigest: Bool { true }

        func write(to sink: SnapshotSink) throws {
            try sink.write(UInt32(amounts.count))
            for (item, amount) in amounts.sorted(by: { $0.key < $1.key }) {
                try sink.write(UInt32(item.utf8.count))
                try sink.write(Array(item.utf8))
                try sink.write(amount)
            }
        }
    }

    @Test("The counter works in a test cluster")
    func firstExample() async throws {
        let counter = TestCluster(Counter())
        let total = try await counter.propose(5)  // 5
        let answer = try await counter.query("total")  // 5
        #expect(total == 5 && answer == 5)
    }

    enum BudgetCodec: StateMachineCodec {
        typealias Command = Budget.Command
        typealias Output = Int
    }

    @Test("The budget and its codec read each other's bytes")
    func codec() throws {
        var command: [UInt8] = []
        var output: [UInt8] = []
        var budget = Budget()
        try BudgetCodec.encodeCommand(.spend(cents: 7), into: &command)
        let left = try budget.apply(command.withUnsafeBytes(Budget.decodeCommand), at: EntryPosition(index: 1))
        try Budget.encodeOutput(left, into: &output)
        #expect(try output.withUnsafeBytes(BudgetCodec.decodeOutput) == 993)
    }

    @Test("A state machine in a daemon decodes its commands, encodes its outputs, and refuses invalid bytes")
    func daemon() throws {
        var counter = Counter()
        let entry = EntryPosition(index: 1)
        for number in [5, -7] {
            var command: [UInt8] = []
            Counter.encodeCommand(number, into: &command)
            #expect(command.count == 8)
            let decoded = try command.withUnsafeBytes { try Counter.decodeCommand($0) }
            let output = try counter.apply(decoded, at: entry)
            #expect(output == counter.total)
        }
        #expect(counter.answer("total") == -2)
        #expect(throws: CommandRefused.self) { try counter.apply(Int.min, at: entry) }
        #expect(counter.total == -2)
        #expect(throws: CommandRefused.self) {
            try [UInt8](repeating: 0, count: 7).withUnsafeBytes { try Counter.decodeCommand($0) }
        }
    }

    @Test("Submitted commands have their outputs in order")
    func submitting() async throws {
        let counter = TestCluster(Counter())
        var totals: [Int] = []
        var pending: [PendingOutput<Int>] = []
        for amount in [5, 7] { pending.append(try await counter.submit(amount)) }
        for output in pending { totals.append(try await output.value) }
        #expect(totals == [5, 12])
    }

    @Test("Its examples pass the conformance suites", .slow)
    func examples() async throws {
        try await StateMachineConformance(
            make: { Counter() }, command: { random in Int.random(in: -9...9, using: &random) }, state: { $0.total }
        ).check().requireConformance()

        try await StateMachineConformance(
            make: { Budget() },
            command: { random in
                let cents = UInt32(random.index(below: 500))
                return random.chance(200) ? .setLimit(cents: 10 * cents) : .spend(cents: cents)
            },
            state: { [$0.limit, $0.spent] }
        ).check().requireConformance()

        try await StateMachineConformance(
            make: { Stock() },
            command: { random in
                Stock.Delivery(item: "item \(random.index(below: 9))", amount: .random(in: -9...9, using: &random))
            },
            state: { $0.amounts }
        ).check().requireConformance()
    }
}

private typealias Counter = StateMachinesArticleTests.Counter

extension Counter {
    // Eight bytes in the log, whatever the number is.
    static func encodeCommand(_ number: Int, into bytes: inout [UInt8]) {
        withUnsafeBytes(of: Int64(number).littleEndian) { bytes.append(contentsOf: $0) }
    }
    static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> Int {
        guard bytes.count == 8 else { throw CommandRefused("a number has 8 bytes") }
        return Int(Int64(littleEndian: bytes.loadUnaligned(as: Int64.self)))
    }
}
