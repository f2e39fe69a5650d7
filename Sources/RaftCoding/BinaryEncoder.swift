/// The `Encoder` of one value, at a level of an encoding.
struct BinaryEncoder: Encoder {
    let context: BinaryEncodingContext
    let level: Int

    /// Always empty: a path would cost an allocation for each field, and errors are clear without it.
    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        context.open(.fields, at: level)
        return KeyedEncodingContainer(BinaryKeyedEncodingContainer(context: context, level: level))
    }

    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        context.open(.sequence, at: level)
        return BinaryUnkeyedEncodingContainer(context: context, level: level)
    }

    func singleValueContainer() -> any SingleValueEncodingContainer {
        context.open(.single, at: level)
        return BinarySingleValueEncodingContainer(context: context, level: level)
    }
}
