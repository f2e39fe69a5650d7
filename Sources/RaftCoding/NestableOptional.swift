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
