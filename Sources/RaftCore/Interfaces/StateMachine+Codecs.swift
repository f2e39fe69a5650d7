public import RaftCoding

// Default codecs: `Codable` types in the binary format of `BinaryCoder`, and types without values.

extension StateMachine where Command: Codable {
    @inlinable
    public static func encodeCommand(_ command: Command, into bytes: inout [UInt8]) throws {
        try BinaryCoder.append(command, to: &bytes)
    }
    @inlinable
    public static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> Command {
        try BinaryCoder.decode(Command.self, from: bytes)
    }
}

extension StateMachine {
    public static func encodeOutput(_ output: Output, into bytes: inout [UInt8]) throws {
        throw CommandRefused("a \(Output.self) has no codec")
    }
    public static func decodeOutput(_ bytes: UnsafeRawBufferPointer) throws -> Output {
        throw CommandRefused("a \(Output.self) has no codec")
    }
}

extension StateMachine where Output: Codable {
    @inlinable
    public static func encodeOutput(_ output: Output, into bytes: inout [UInt8]) throws {
        try BinaryCoder.append(output, to: &bytes)
    }
    @inlinable
    public static func decodeOutput(_ bytes: UnsafeRawBufferPointer) throws -> Output {
        try BinaryCoder.decode(Output.self, from: bytes)
    }
}

extension StateMachine where Output == Void {
    public static func encodeOutput(_ output: Output, into bytes: inout [UInt8]) throws {}
    public static func decodeOutput(_ bytes: UnsafeRawBufferPointer) throws {}
}

extension StateMachine where Query: Codable {
    @inlinable
    public static func encodeQuery(_ query: Query, into bytes: inout [UInt8]) throws {
        try BinaryCoder.append(query, to: &bytes)
    }
    @inlinable
    public static func decodeQuery(_ bytes: UnsafeRawBufferPointer) throws -> Query {
        try BinaryCoder.decode(Query.self, from: bytes)
    }
}

extension StateMachine where Answer: Codable {
    @inlinable
    public static func encodeAnswer(_ answer: Answer, into bytes: inout [UInt8]) throws {
        try BinaryCoder.append(answer, to: &bytes)
    }
    @inlinable
    public static func decodeAnswer(_ bytes: UnsafeRawBufferPointer) throws -> Answer {
        try BinaryCoder.decode(Answer.self, from: bytes)
    }
}

extension StateMachine {
    /// Returns the encoded command.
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
