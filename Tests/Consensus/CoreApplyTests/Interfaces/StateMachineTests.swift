import RaftCoding
import RaftCore
import RaftMembership
import TestHelpers
import Testing

@Suite("Default implementations of state machines")
struct StateMachineTests {
    struct Totals: StateMachine, Codable, Equatable {
        var totals: [String: Int] = [:]
        mutating func apply(_ command: String, at entry: EntryPosition) -> Int {
            totals[command, default: 0] += 1
            return totals[command, default: 0]
        }
    }

    struct Plain: StateMachine {
        mutating func apply(_ command: Int, at entry: EntryPosition) -> Int { command }
    }

    /// A state machine whose commands and outputs have the same type.
    struct Echo: StateMachine {
        mutating func apply(_ command: Int, at entry: EntryPosition) -> Int { command }
        static func encodeOutput(_ output: Int, into bytes: inout [UInt8]) {
            bytes.append(UInt8(truncatingIfNeeded: output))
        }
        static func decodeOutput(_ bytes: UnsafeRawBufferPointer) -> Int { bytes.first.map(Int.init) ?? 0 }
    }

    /// A state machine whose outputs cannot be encoded.
    struct Mute: StateMachine {
        struct Opaque: Sendable {}
        private(set) var total = 0
        mutating func apply(_ command: Int, at entry: EntryPosition) -> Opaque {
            total += command
            return Opaque()
        }
        func answer(_ query: String) -> Int { total }
    }

    private static func bytes(_ view: (any SnapshotView)?) throws -> [UInt8] {
        var bytes: [UInt8] = []
        let sink = SnapshotSink { bytes.append(contentsOf: $0) }
        try view?.write(to: sink)
        try sink.flush()
        return bytes
    }

    @Test("A Codable state machine gets snapshots, and is restored from them")
    func codable() throws {
        var machine = Totals()
        for word in ["b", "a", "b", "c", "a", "b"] { _ = machine.apply(word, at: EntryPosition(index: 1)) }
        let view = try machine.snapshot()
        let before = machine
        _ = machine.apply("d", at: EntryPosition(index: 1))
        let bytes = try Self.bytes(view)
        #expect(try bytes == BinaryCoder.encode(before))

        var restored = machine
        try restored.restore(from: SnapshotSourceTests.source(bytes) { min($0, 2) })
        #expect(restored == before)
        for count in bytes.indices {
            #expect(throws: (any Error).self) {
                try restored.restore(from: SnapshotSourceTests.source(Array(bytes[..<count])))
            }
        }
        #expect(throws: (any Error).self) { try restored.restore(from: SnapshotSourceTests.source(bytes + [0])) }
    }

    @Test("Any other state machine has no snapshots unless it implements them, and cannot be restored")
    func plain() throws {
        var machine = Plain()
        #expect(try machine.snapshot() == nil)
        let error = #expect(throws: StorageError.self) { try machine.restore(from: SnapshotSourceTests.source([1])) }
        #expect(error?.code == .misuse)
    }

    @Test("A codec for outputs does not change the codec for commands, even if both have the same type")
    func codecs() throws {
        var bytes: [UInt8] = [9]
        try Echo.encodeCommand(300, into: &bytes)
        #expect(try bytes == [9] + BinaryCoder.encode(300))
        var echo = Echo()
        var outputs: [Int] = []
        let entry = EntryPosition(index: 1)
        try bytes.dropFirst().withUnsafeBytes { try echo._apply(encoded: $0, at: entry) { outputs.append($0) } }
        #expect(outputs == [300])
        Echo.encodeOutput(7, into: &bytes)
        #expect(bytes.last == 7)
    }

    @Test("A command that cannot be decoded is a failure of a daemon's state machine, and a missing codec is not (C7)")
    func inBytes() throws {
        var machine = AnyStateMachine(Mute())
        let undecodable = #expect(throws: (any Error).self) { try machine.apply([0xFF], at: EntryPosition(index: 1)) }
        #expect(undecodable.map { !($0 is CommandRefused) && "\($0)".contains("cannot be decoded") } == true)
        let unencodable = #expect(throws: CommandRefused.self) {
            try machine.apply(BinaryCoder.encode(5), at: EntryPosition(index: 1))
        }
        #expect(unencodable?.description.hasPrefix("the command was applied, but its output cannot") == true)
        #expect(unencodable.map { RaftError(refusal: $0).code } == .outputLost)
        #expect(try machine.answer(BinaryCoder.encode("total")) == BinaryCoder.encode(5))
        #expect(throws: CommandRefused.self) { try machine.answer([0xFF]) }
    }

    @Test("A state machine without queries refuses every query with a reason")
    func noQueries() throws {
        let error = #expect(throws: CommandRefused.self) { try AnyStateMachine(Plain()).answer([1]) }
        #expect(error?.description == "a Plain answers no queries")
    }

    @Test("A type-erased state machine is stored if the state machine in it is (C5)")
    func stored() {
        let list = StoredList()
        #expect(AnyStateMachine(list).stored === list)
        #expect(AnyStateMachine(Plain()).stored == nil)
    }
}
