public import RaftCoding

/// The types of a state machine, their encoding, and its versions. This is all that a client needs.
///
/// Every ``StateMachine`` conforms, and types that are `Codable` need no code. A client that should not link the state
/// machine itself declares only its types:
///
/// ```swift
/// enum CounterCodec: StateMachineCodec {
///     typealias Command = Int
///     typealias Output = Int
/// }
///
/// let total = try await client.machine(CounterCodec.self).propose(1)
/// ```
public protocol StateMachineCodec: Sendable {
    /// The type of a change that clients propose.
    associatedtype Command: Sendable
    /// The type of a command's result, which its proposer receives.
    associatedtype Output: Sendable
    /// The type of a question that clients ask. `Never` for a state machine without queries.
    associatedtype Query: Sendable = Never
    /// The type of the answer to a query.
    associatedtype Answer: Sendable = Never

    // MARK: Versions

    /// The name that distinguishes this state machine from others. Default: the name of its type, without the module.
    ///
    /// A cluster records it when it is formed, and rejects nodes with a different one (rule C10). For that, only its
    /// first 48 bytes count. Backups have it too, and clients can check it. Keep it in all releases, also if you rename
    /// the type.
    static var name: String { get }

    /// The highest version of this state machine that the program supports. Default: 1.
    ///
    /// A new command, a changed effect of an old one, and new stored state each need a new version. The cluster uses it
    /// when all members support it (rule C10): see <doc:/RaftCore/ChangingMachines>.
    static var version: Int { get }

    /// Returns what a node must know about a command before it is in the log. Default: `CommandTraits()`.
    ///
    /// Called once for each command that a node admits, on any thread.
    static func traits(of command: Command) -> CommandTraits

    // MARK: Codecs

    /// Appends the encoded command to `bytes`, in the format for the log. May be called from any thread.
    static func encodeCommand(_ command: Command, into bytes: inout [UInt8]) throws

    /// Decodes a command from `bytes`. The default for a `Codable` command rejects fields that its type does not read.
    /// - Throws: an error if they are not a valid command. The state machine halts before a committed command that it
    ///   cannot decode (rule C7).
    static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> Command

    /// Appends the encoded output to `bytes`, for remote clients and for client sessions, which return it when a
    /// command is retried (D§6.3, rule W4).
    ///
    /// Default for an output that is not `Codable`: throws. The proposer of a retried command then learns only that it
    /// was applied.
    static func encodeOutput(_ output: Output, into bytes: inout [UInt8]) throws

    /// Decodes an output from `bytes`. A daemon also calls it with bytes from clients, so check them like a command.
    /// - Throws: an error if they are not a valid output.
    static func decodeOutput(_ bytes: UnsafeRawBufferPointer) throws -> Output

    /// Appends the encoded query to `bytes`, as a remote client sends it.
    static func encodeQuery(_ query: Query, into bytes: inout [UInt8]) throws

    /// Decodes a query from `bytes`.
    /// - Throws: an error if they are not a valid query. The query is then refused.
    static func decodeQuery(_ bytes: UnsafeRawBufferPointer) throws -> Query

    /// Appends the encoded answer to `bytes`, in the format for remote clients.
    static func encodeAnswer(_ answer: Answer, into bytes: inout [UInt8]) throws

    /// Decodes an answer from `bytes`. A daemon also calls it with bytes from clients, so check them like a command.
    /// - Throws: an error if they are not a valid answer.
    static func decodeAnswer(_ bytes: UnsafeRawBufferPointer) throws -> Answer
}

extension StateMachineCodec {
    public static var name: String { String(describing: Self.self) }
    public static var version: Int { 1 }
    @inlinable
    public static func traits(of command: Command) -> CommandTraits { CommandTraits() }
}

// Default codecs: `Codable` types in the binary format of `BinaryCoder`, and types without values.

extension StateMachineCodec where Command: Codable {
    @inlinable
    public static func encodeCommand(_ command: Command, into bytes: inout [UInt8]) throws {
        try BinaryCoder.append(command, to: &bytes)
    }
    @inlinable
    public static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> Command {
        try BinaryCoder.decode(Command.self, from: bytes, strictly: true)
    }
}

extension StateMachineCodec {
    public static func encodeOutput(_ output: Output, into bytes: inout [UInt8]) throws {
        throw CommandRefused("a \(Output.self) has no codec")
    }
    public static func decodeOutput(_ bytes: UnsafeRawBufferPointer) throws -> Output {
        throw CommandRefused("a \(Output.self) has no codec")
    }
}

extension StateMachineCodec where Output: Codable {
    @inlinable
    public static func encodeOutput(_ output: Output, into bytes: inout [UInt8]) throws {
        try BinaryCoder.append(output, to: &bytes)
    }
    @inlinable
    public static func decodeOutput(_ bytes: UnsafeRawBufferPointer) throws -> Output {
        try BinaryCoder.decode(Output.self, from: bytes)
    }
}

extension StateMachineCodec where Output == Void {
    public static func encodeOutput(_ output: Output, into bytes: inout [UInt8]) throws {}
    public static func decodeOutput(_ bytes: UnsafeRawBufferPointer) throws {}
}

extension StateMachineCodec where Query: Codable {
    @inlinable
    public static func encodeQuery(_ query: Query, into bytes: inout [UInt8]) throws {
        try BinaryCoder.append(query, to: &bytes)
    }
    @inlinable
    public static func decodeQuery(_ bytes: UnsafeRawBufferPointer) throws -> Query {
        try BinaryCoder.decode(Query.self, from: bytes)
    }
}

extension StateMachineCodec where Answer: Codable {
    @inlinable
    public static func encodeAnswer(_ answer: Answer, into bytes: inout [UInt8]) throws {
        try BinaryCoder.append(answer, to: &bytes)
    }
    @inlinable
    public static func decodeAnswer(_ bytes: UnsafeRawBufferPointer) throws -> Answer {
        try BinaryCoder.decode(Answer.self, from: bytes)
    }
}

extension StateMachineCodec {
    /// Returns the encoded command.
    @inlinable
    package static func encoded(_ command: Command) throws -> [UInt8] {
        var bytes: [UInt8] = []
        try encodeCommand(command, into: &bytes)
        return bytes
    }

    /// Returns the encoded output.
    package static func encoded(output: Output) throws -> [UInt8] {
        var bytes: [UInt8] = []
        try encodeOutput(output, into: &bytes)
        return bytes
    }
}
