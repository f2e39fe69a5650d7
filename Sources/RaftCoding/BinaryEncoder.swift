/// The `Encoder` of one value, at a level of an encoding.
struct BinaryEncoder: Encoder {
    /// The type of the keyed container for each type of key, with its conformance.
    private static let containerTypes = TypeCache()

    let context: BinaryEncodingContext
    let level: Int

    /// Always empty: a path would cost an allocation for each field, and errors are clear without it.
    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        context.open(.fields, at: level)
        let container = Self.containerTypes.value(for: type) { () -> any KeyedEncoding<Key>.Type in
            BinaryKeyedEncodingContainer<Key>.self
        }
        return container.open(self)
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

/// A keyed container whose type can be cached, for the reason that ``KeyedDecoding`` gives.
protocol KeyedEncoding<Key>: KeyedEncodingContainerProtocol {
    init(context: BinaryEncodingContext, level: Int)
}

extension KeyedEncoding {
    static func open(_ encoder: BinaryEncoder) -> KeyedEncodingContainer<Key> {
        KeyedEncodingContainer(Self(context: encoder.context, level: encoder.level))
    }
}

/// The fields of a value that is being encoded.
struct BinaryKeyedEncodingContainer<Key: CodingKey>: KeyedEncoding {
    let context: BinaryEncodingContext
    let level: Int

    var codingPath: [any CodingKey] { [] }

    func encodeNil(forKey key: Key) throws {
        try context.field(key.stringValue, at: level) { context.encodeNil() }
    }

    @inline(__always)
    func encode<Value: Encodable>(_ value: Value, forKey key: Key) throws {
        try context.field(key.stringValue, at: level) { try context.encode(value) }
    }

    // Without these two, the standard library's versions would be preferred to the generic one above, and would throw.
    func encode(_ value: Int128, forKey key: Key) throws {
        try context.field(key.stringValue, at: level) { try context.encode(value) }
    }
    func encode(_ value: UInt128, forKey key: Key) throws {
        try context.field(key.stringValue, at: level) { try context.encode(value) }
    }

    func encodeIfPresent<Value: Encodable>(_ value: Value?, forKey key: Key) throws {
        guard let value else { return }
        try context.field(key.stringValue, at: level) {
            let start = context.bytes.count
            try context.encode(value)
            context.markNested(at: start)
        }
    }

    func nestedContainer<NestedKey: CodingKey>(
        keyedBy keyType: NestedKey.Type, forKey key: Key
    ) -> KeyedEncodingContainer<NestedKey> {
        nestedEncoder(key.stringValue).container(keyedBy: keyType)
    }

    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
        nestedEncoder(key.stringValue).unkeyedContainer()
    }

    func superEncoder() -> any Encoder { nestedEncoder("super") }

    func superEncoder(forKey key: Key) -> any Encoder { nestedEncoder(key.stringValue) }

    private func nestedEncoder(_ name: String) -> BinaryEncoder {
        BinaryEncoder(context: context.deferred(at: level, name: name), level: 0)
    }
}

/// A sequence being encoded.
struct BinaryUnkeyedEncodingContainer: UnkeyedEncodingContainer {
    let context: BinaryEncodingContext
    let level: Int

    var codingPath: [any CodingKey] { [] }
    var count: Int { context.count(at: level) }

    func encodeNil() throws { try context.element(at: level) { context.encodeNil() } }

    @inline(__always)
    func encode<Value: Encodable>(_ value: Value) throws {
        try context.element(at: level) { try context.encode(value) }
    }

    func encode(_ value: Int128) throws { try context.element(at: level) { try context.encode(value) } }
    func encode(_ value: UInt128) throws { try context.element(at: level) { try context.encode(value) } }

    func nestedContainer<NestedKey: CodingKey>(keyedBy keyType: NestedKey.Type) -> KeyedEncodingContainer<NestedKey> {
        nestedEncoder().container(keyedBy: keyType)
    }

    func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer { nestedEncoder().unkeyedContainer() }

    func superEncoder() -> any Encoder { nestedEncoder() }

    private func nestedEncoder() -> BinaryEncoder {
        BinaryEncoder(context: context.deferred(at: level, name: nil), level: 0)
    }
}

/// A value that is encoded as another one.
struct BinarySingleValueEncodingContainer: SingleValueEncodingContainer {
    let context: BinaryEncodingContext
    let level: Int

    var codingPath: [any CodingKey] { [] }

    func encodeNil() throws { try context.element(at: level) { context.encodeNil() } }

    @inline(__always)
    func encode<Value: Encodable>(_ value: Value) throws {
        try context.element(at: level) { try context.encode(value) }
    }

    func encode(_ value: Int128) throws { try context.element(at: level) { try context.encode(value) } }
    func encode(_ value: UInt128) throws { try context.element(at: level) { try context.encode(value) } }
}
