// Types of the standard library whose own `encode(to:)` is not enough: sets, dictionaries and optionals.

/// A collection whose order differs from run to run. Its entries are sorted after encoding, so that the bytes do not
/// differ.
protocol HashOrdered {
    /// The number of values in one entry; nil if the collection encodes itself as fields, which are sorted anyway.
    var valuesPerEntry: Int? { get }

    /// Encodes the entries in any order, in the format that the standard library's `init(from:)` reads.
    func encodeEntries(into context: BinaryEncodingContext) throws
}

extension Set: HashOrdered where Element: Encodable {
    var valuesPerEntry: Int? { 1 }

    func encodeEntries(into context: BinaryEncodingContext) throws {
        for element in self { try context.encode(element) }
    }
}

extension Dictionary: HashOrdered where Key: Encodable, Value: Encodable {
    /// The format that the standard library uses: fields for these kinds of key, else alternating keys and values.
    var valuesPerEntry: Int? {
        Key.self == String.self || Key.self == Int.self || Key.self is any CodingKeyRepresentable.Type ? nil : 2
    }

    func encodeEntries(into context: BinaryEncodingContext) throws {
        for (key, value) in self {
            try context.encode(key)
            try context.encode(value)
        }
    }
}

/// `Optional`, recognised at run time. An optional inside another one needs its own tag (`01`), or `.some(nil)` would
/// be decoded as nil.
protocol NestableOptional {
    /// Returns whether `value` is nil.
    /// - Precondition: `value` is of this type.
    static func isNil<Value>(_ value: Value) -> Bool
}

extension Optional: NestableOptional {
    static func isNil<Value>(_ value: Value) -> Bool {
        guard Value.self == Self.self else { return true }
        // Both names refer to the same type, as compared above.
        return unsafeBitCast(value, to: Self.self) == nil
    }
}

/// An optional that can be decoded after its tag.
protocol DecodableOptional {
    /// Decodes the content at `offset` and wraps it in an optional.
    /// - Precondition: `type` is this type.
    static func decodeContent<Value>(
        as type: Value.Type, from context: BinaryDecodingContext, at offset: Int, depth: Int
    ) throws -> Value
}

extension Optional: DecodableOptional where Wrapped: Decodable {
    static func decodeContent<Value>(
        as type: Value.Type, from context: BinaryDecodingContext, at offset: Int, depth: Int
    ) throws -> Value {
        guard type == Self.self else { throw BinaryCodingError.mismatch(type, tag: BinaryTag.some, at: offset) }
        let content = Self.some(try context.decode(Wrapped.self, at: offset, depth: depth))
        // Both names refer to the same type, as compared above.
        return unsafeBitCast(content, to: type)
    }
}
