import RaftCore
import RaftCrashRecorder
import RaftMembership
import RaftTesting
import Synchronization
import TestHelpers
import Testing

/// The guide "Writing a state machine".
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

    final class Till: StoredStateMachine {
        private struct Content: Codable {
            var cents = 0
            var records: [Int64: [UInt8]] = [:]
        }

        private struct View: SnapshotView {
            let cents: Int
            func write(to sink: SnapshotSink) throws { try sink.encode(cents) }
        }

        private let file: AtomicFile
        private let isTemporary: Bool
        /// The last commit, which readers see. Nil while the file is not open.
        private let committed = Mutex<Content?>(nil)
        /// The open transaction.
        private let added = Mutex(0)

        init(at path: String, isTemporary: Bool = false) {
            file = AtomicFile(path)
            self.isTemporary = isTemporary
        }

        func open() throws -> [StateRecord] {
            let content = try file.read(Content.self) ?? Content()
            committed.withLock { $0 = content }
            return content.records.map { StateRecord(key: $0.key, value: $0.value) }
        }

        func apply(_ amount: Int32, at entry: EntryPosition) throws -> Int {
            let cents = try lastCommit().cents + added.withLock { $0 } + Int(amount)
            guard cents >= 0 else { throw CommandRefused("the till does not have enough money") }
            added.withLock { $0 += Int(amount) }
            return cents
        }

        func commit(_ changes: [StateRecord]) throws {
            var content = try lastCommit()
            content.cents += added.withLock { $0 }
            try store(content, with: changes)
        }

        func rollback() { added.withLock { $0 = 0 } }
        func sync() throws -> @Sendable () throws -> Void {
            try file.sync()
            return {}
        }

        func withReader<Value>(_ body: (Int) throws -> Value) throws -> Value { try body(lastCommit().cents) }
        func snapshot() throws -> (any SnapshotView)? { View(cents: try lastCommit().cents) }

        func install(_ source: SnapshotSource, records: [StateRecord]) throws {
            try store(Content(cents: source.decode()), with: records)
        }

        func makeTemporary() -> Till {
            let temporary = Till(at: file.path + ".temporary", isTemporary: true)
            temporary.file.remove()  // A process that was killed may have left one.
            return temporary
        }

        func close() {
            committed.withLock { $0 = nil }
            if isTemporary { file.remove() }
        }

        private func lastCommit() throws -> Content {
            guard let content = committed.withLock({ $0 }) else { throw StorageError(.io, "the till is closed") }
            return content
        }

        private func store(_ content: Content, with changes: [StateRecord]) throws {
            var content = content
            for change in changes { content.records[change.key] = change.value.isEmpty ? nil : change.value }
            try file.replace(with: content)
            committed.withLock { $0 = content }
            added.withLock { $0 = 0 }
        }
    }

    @Test("The till passes the conformance suite of stored state machines, with power cuts (C5, C13, C14)")
    func till() async throws {
        var options = StoredStateMachineConformanceOptions()
        options.recorder = .systemCalls
        try await StoredStateMachineConformance(
            options: options, make: { directory in Till(at: directory + "/till") },
            command: { random in Int32.random(in: -9...9, using: &random) }, state: { cents in cents }
        ).check().requireConformance()
    }

    @Test("The counter works in a test cluster")
    func firstExample() async throws {
        let counter = TestCluster(Counter())
        let total = try await counter.propose(5)  // 5
        let answer = try await counter.query("total")  // 5
        #expect(total == 5 && answer == 5)
    }

    enum TillCodec: StateMachineCodec {
        typealias Command = Int32
        typealias Output = Int
    }

    @Test("The till and its codec read each other's bytes")
    func codec() throws {
        var command: [UInt8] = []
        var output: [UInt8] = []
        try TillCodec.encodeCommand(-7, into: &command)
        try Till.encodeOutput(9, into: &output)
        #expect(try command.withUnsafeBytes(Till.decodeCommand) == -7)
        #expect(try output.withUnsafeBytes(TillCodec.decodeOutput) == 9)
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
