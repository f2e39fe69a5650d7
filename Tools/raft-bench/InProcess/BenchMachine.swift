import RaftCore
import RaftMembership

/// A state machine that does almost no work, so that a benchmark measures everything else. It counts the commands.
protocol BenchMachine: StateMachine where Output == UInt64, Reader == Self {
    init()
    var count: UInt64 { get }

    /// Returns the command that a client proposes.
    static func command(of client: Int, size: Int) -> Command
}

/// A state machine with commands as most users write them: a `Codable` enum with a string.
struct CodableMachine: BenchMachine, Codable {
    enum Command: Codable, Sendable {
        case put(key: String, value: Int)
        case delete(key: String)
    }

    private(set) var count: UInt64 = 0

    static func command(of client: Int, size: Int) -> Command { .put(key: "key-\(client)", value: 1000) }

    mutating func apply(_ command: Command, at entry: EntryPosition) -> UInt64 {
        count += 1
        return count
    }
}

/// A state machine with a codec of its own, which adds up the numbers of its commands.
struct CountingMachine: BenchMachine, Codable {
    /// A number that is encoded with `size` bytes.
    struct Command: Sendable {
        var amount: UInt64
        var size: Int
    }

    private(set) var count: UInt64 = 0
    private(set) var total: UInt64 = 0

    static func command(of client: Int, size: Int) -> Command { Command(amount: UInt64(client), size: size) }

    mutating func apply(_ command: Command, at entry: EntryPosition) -> UInt64 {
        total &+= command.amount
        count += 1
        return count
    }

    static func encodeCommand(_ command: Command, into bytes: inout [UInt8]) {
        let start = bytes.count
        bytes.append(contentsOf: repeatElement(0, count: max(command.size, 1)))
        bytes.withUnsafeMutableBytes { buffer in
            withUnsafeBytes(of: command.amount.littleEndian) { amount in
                let target = UnsafeMutableRawBufferPointer(rebasing: buffer[start...])
                target.copyMemory(from: UnsafeRawBufferPointer(rebasing: amount.prefix(target.count)))
            }
        }
    }

    static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> Command {
        guard !bytes.isEmpty else { throw CommandRefused("the command is empty: it needs at least one byte") }
        guard bytes.count < 8 else {
            return Command(amount: UInt64(littleEndian: bytes.loadUnaligned(as: UInt64.self)), size: bytes.count)
        }
        let amount = bytes.reversed().reduce(0) { $0 << 8 | UInt64($1) }
        return Command(amount: amount, size: bytes.count)
    }
}
