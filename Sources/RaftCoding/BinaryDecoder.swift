/// The `Decoder` of one value, at an offset in the encoded bytes.
struct BinaryDecoder: Decoder {
    let context: BinaryDecodingContext
    let offset: Int
    /// The nesting depth of values inside this one.
    let depth: Int

    /// Always empty: a path would cost an allocation for each field, and errors name the byte.
    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(try BinaryKeyedDecodingContainer(self))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { try BinaryUnkeyedDecodingContainer(self) }

    func singleValueContainer() throws -> any SingleValueDecodingContainer {
        BinarySingleValueDecodingContainer(decoder: self)
    }

    /// Returns the decoder of a value inside this one.
    func inner(at offset: Int) throws -> BinaryDecoder {
        try context.checkDepth(depth)
        return BinaryDecoder(context: context, offset: offset, depth: depth + 1)
    }
}
