public import RaftCore

extension KeyValueMachine: StateMachine {
    /// The name that a cluster records: `keyvalue`.
    public static var name: String { "keyvalue" }

    /// Always true, because a command takes only about a microsecond.
    public var isInline: Bool { true }

    /// Returns a `KeyValueSnapshot`, which costs one reference.
    public func snapshot() -> (any SnapshotView)? { KeyValueSnapshot(tree: tree, restoration: restoration) }

    /// Replaces all keys. Frees the old ones first, so that memory is never needed for both. After an error the state
    /// machine is empty.
    /// - Throws: `StorageError` for a body that is not in the format of `KeyValueSnapshot`, or the error that the
    ///   source throws.
    public mutating func restore(from source: SnapshotSource) throws {
        self = KeyValueMachine()
        (tree, restoration) = try KeyValueSnapshot.read(from: source)
    }

    /// - Throws: `KeyValueCodingError` if a key or a value is over the limits.
    public static func encodeCommand(_ command: KeyValueCommand, into bytes: inout [UInt8]) throws {
        bytes.append(whole: try command.encoded())
    }

    /// - Throws: `KeyValueCodingError`, which depends on the bytes alone.
    public static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> KeyValueCommand {
        try KeyValueCommand(decoding: bytes)
    }

    public static func encodeOutput(_ output: KeyValueOutput, into bytes: inout [UInt8]) {
        bytes.append(whole: output.encoded())
    }

    /// - Throws: `KeyValueCodingError` if the bytes are not a valid output.
    public static func decodeOutput(_ bytes: UnsafeRawBufferPointer) throws -> KeyValueOutput {
        try KeyValueOutput(decoding: bytes)
    }

    /// - Throws: `KeyValueCodingError` if a key is over the limits.
    public static func encodeQuery(_ query: KeyValueQuery, into bytes: inout [UInt8]) throws {
        bytes.append(whole: try query.encoded())
    }

    /// - Throws: `KeyValueCodingError` if the bytes are not a valid query.
    public static func decodeQuery(_ bytes: UnsafeRawBufferPointer) throws -> KeyValueQuery {
        try KeyValueQuery(decoding: bytes)
    }

    public static func encodeAnswer(_ answer: KeyValueAnswer, into bytes: inout [UInt8]) {
        bytes.append(whole: answer.encoded())
    }

    /// - Throws: `KeyValueCodingError` if the bytes are not a valid answer.
    public static func decodeAnswer(_ bytes: UnsafeRawBufferPointer) throws -> KeyValueAnswer {
        try KeyValueAnswer(decoding: bytes)
    }
}

extension [UInt8] {
    /// Appends `bytes`. If the buffer is empty, it becomes `bytes` without copying.
    fileprivate mutating func append(whole bytes: [UInt8]) {
        if isEmpty { self = bytes } else { append(contentsOf: bytes) }
    }
}
