import RaftCore
import RaftKeyValue
import Testing

/// A key-value state machine that gets its time and its ticks from the test.
struct DrivenMachine {
    var machine: KeyValueMachine
    var now = Duration.zero

    init(_ limits: KeyValueLimits? = nil, segmentBytes: Int = 1 << 20) throws {
        machine = KeyValueMachine(segmentBytes: segmentBytes)
        if let limits { try apply(.setLimits(limits)) }
    }

    /// The position of the next command.
    var entry: EntryPosition { EntryPosition(index: 1, time: now) }

    @discardableResult
    mutating func apply(_ command: KeyValueCommand) throws -> KeyValueOutput {
        try machine.apply(command, at: entry)
    }

    /// Puts the key of a number, with a value of `size` bytes.
    mutating func put(_ number: Int, size: Int = 1, lease: LeaseID? = nil) throws {
        try apply(.put(key: Self.key(number), value: [UInt8](repeating: 7, count: size), lease: lease))
    }

    /// Returns why a command is refused; nil if it is applied.
    mutating func refusal(of command: KeyValueCommand) -> KeyValueError.Code? {
        do { try apply(command) } catch { return Self.code(of: error) }
        return nil
    }

    /// Lets time pass, and applies each timer at its deadline.
    /// - Returns: The number of timers.
    @discardableResult
    mutating func wait(_ time: Duration) throws -> Int {
        let end = now + time
        var ticks = 0
        while let timer = machine.nextTimer, timer.deadline <= end {
            now = max(now, timer.deadline)
            try apply(timer.command)
            ticks += 1
            try #require(ticks < 1000, "the timer does not move on")
        }
        now = end
        return ticks
    }

    func snapshotBytes() throws -> [UInt8] { try #require(machine.snapshot()).body() }

    /// Replaces the state with that of a snapshot, by default its own.
    mutating func reload(from snapshot: [UInt8]? = nil) throws {
        try machine.restore(from: .reading(snapshot ?? snapshotBytes()))
    }

    /// Returns a key of two bytes. Keys sort as their numbers do.
    static func key(_ number: Int) -> [UInt8] { [UInt8(number >> 8), UInt8(number & 255)] }

    static func code(of error: any Error) -> KeyValueError.Code? {
        (error as? KeyValueError ?? RaftError(refusal: error).refusal(as: KeyValueError.self))?.code
    }
}

extension EntryPosition {
    /// The position of all commands of a test in which no time passes. The store ignores the index.
    static var start: EntryPosition { EntryPosition(index: 1) }
}

extension SnapshotView {
    func body() throws -> [UInt8] {
        var bytes: [UInt8] = []
        let sink = SnapshotSink { bytes += $0 }
        try write(to: sink)
        try sink.flush()
        return bytes
    }
}

extension SnapshotSource {
    static func reading(_ body: [UInt8]) -> SnapshotSource {
        var rest = body[...]
        return SnapshotSource(count: UInt64(rest.count)) { count in
            defer { rest = rest.dropFirst(min(count, 1000)) }
            return Array(rest.prefix(min(count, 1000)))
        }
    }
}
