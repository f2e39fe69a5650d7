/// The fields of a value being decoded, by their names.
struct FieldsDecoder {
    private let decoder: BinaryDecoder
    let index: FieldIndex

    init(_ decoder: BinaryDecoder) throws {
        self.decoder = decoder
        let contents = try decoder.context.open(BinaryTag.fields, at: decoder.offset)
        index = try FieldIndex(sorted: contents, of: decoder.context.source)
    }

    var source: BinarySource { decoder.context.source }

    func contains(_ name: String) -> Bool { index.find(name, in: source) != nil }

    func isNil(_ name: String) throws -> Bool { try decoder.context.isNil(at: try offset(of: name)) }

    @inline(__always)
    func decode<Value: Decodable>(_ type: Value.Type, named name: String, at offset: Int) throws -> Value {
        try naming(name) { try decoder.context.decode(type, at: offset, depth: decoder.depth) }
    }

    /// Decodes a field without adding its name to an error.
    func decodeWide<Value: Decodable>(_ type: Value.Type, named name: String) throws -> Value {
        try decoder.context.decode(type, at: try offset(of: name), depth: decoder.depth)
    }

    func decodeIfPresent<Value: Decodable>(_ type: Value.Type, named name: String) throws -> Value? {
        guard let offset = index.find(name, in: source) else { return nil }
        return try naming(name) { try decoder.context.decodeIfNotNil(type, at: offset, depth: decoder.depth) }
    }

    func nestedDecoder(_ name: String) throws -> BinaryDecoder { try decoder.inner(at: try offset(of: name)) }

    /// Returns the offset of the value of the field `name`.
    @inline(__always)
    func offset(of name: String) throws(BinaryCodingError) -> Int {
        guard let offset = index.find(name, in: source) else { throw .missing(name) }
        return offset
    }

    /// Runs `body`, and adds the name of the field to its error.
    @inline(__always)
    private func naming<Value>(_ name: String, _ body: () throws -> Value) throws -> Value {
        do {
            return try body()
        } catch {
            throw (error as? BinaryCodingError)?.inField(name) ?? error
        }
    }
}

/// A keyed container whose type can be cached. Code that names a generic type looks up it and its conformance each
/// time, whereas a requirement gets both from its caller.
protocol KeyedDecoding<Key>: KeyedDecodingContainerProtocol {
    init(fields: FieldsDecoder)
}

extension KeyedDecoding {
    static func open(_ decoder: BinaryDecoder) throws -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(Self(fields: try FieldsDecoder(decoder)))
    }
}

/// The fields of a value being decoded, by their keys.
struct BinaryKeyedDecodingContainer<Key: CodingKey>: KeyedDecoding {
    let fields: FieldsDecoder

    var codingPath: [any CodingKey] { [] }

    var allKeys: [Key] {
        // An enum has one key. Appending to an array of a generic type would look up three more types.
        if fields.index.count == 1, let key = key(at: 0) { return [key] }
        return fields.index.indices.compactMap(key(at:))
    }

    @inline(__always)
    private func key(at position: Int) -> Key? {
        guard let name = try? fields.source.text(in: fields.index[position]) else { return nil }
        return Key(stringValue: name)
    }

    func contains(_ key: Key) -> Bool { fields.contains(key.stringValue) }

    func decodeNil(forKey key: Key) throws -> Bool { try fields.isNil(key.stringValue) }

    // This also implements the requirements for `Int`, `String` and the like. Inlining specialises it for each.
    @inline(__always)
    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        let name = key.stringValue
        return try fields.decode(type, named: name, at: try fields.offset(of: name))
    }

    // Without these two, the standard library's versions would be preferred to the generic one above, and would throw.
    func decode(_ type: Int128.Type, forKey key: Key) throws -> Int128 {
        try fields.decodeWide(type, named: key.stringValue)
    }
    func decode(_ type: UInt128.Type, forKey key: Key) throws -> UInt128 {
        try fields.decodeWide(type, named: key.stringValue)
    }

    func decodeIfPresent<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value? {
        try fields.decodeIfPresent(type, named: key.stringValue)
    }

    func nestedContainer<NestedKey: CodingKey>(
        keyedBy type: NestedKey.Type, forKey key: Key
    ) throws -> KeyedDecodingContainer<NestedKey> {
        try fields.nestedDecoder(key.stringValue).container(keyedBy: type)
    }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
        try fields.nestedDecoder(key.stringValue).unkeyedContainer()
    }

    func superDecoder() throws -> any Decoder { try fields.nestedDecoder("super") }

    func superDecoder(forKey key: Key) throws -> any Decoder { try fields.nestedDecoder(key.stringValue) }
}
