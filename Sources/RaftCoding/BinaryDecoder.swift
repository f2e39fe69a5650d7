/// The bytes of one decoding. No pointer outlives it: a decoder that is kept after the decoding reads nothing.
final class BinaryDecodingContext {
    private(set) var source: BinarySource

    init(source: BinarySource) { self.source = source }

    func invalidate() { source = BinarySource(buffer: UnsafeRawBufferPointer(start: nil, count: 0)) }

    /// Decodes the value at `offset`, which is nested inside `depth` others.
    func decode<Value: Decodable>(_ type: Value.Type, at offset: Int, depth: Int) throws -> Value {
        try DirectPath.read(type, from: source, at: offset) { try decodeIndirectly(type, at: offset, depth: depth) }
    }

    private func decodeIndirectly<Value: Decodable>(_ type: Value.Type, at offset: Int, depth: Int) throws -> Value {
        try checkDepth(depth)
        let tag = try source.byte(at: offset)
        if tag == BinaryTag.bytes, let data = try FoundationData.read(type, from: source, at: offset) { return data }
        if tag == BinaryTag.some {
            guard let optional = type as? any DecodableOptional.Type else {
                throw BinaryCodingError.mismatch(type, tag: BinaryTag.some, at: offset)
            }
            let content = try nestedContent(at: offset)
            return try optional.decodeContent(as: type, from: self, at: content, depth: depth + 1)
        }
        return try Value(from: BinaryDecoder(context: self, offset: offset, depth: depth + 1))
    }

    /// Decodes the value at `offset`, or returns nil if it is nil.
    func decodeIfNotNil<Value: Decodable>(_ type: Value.Type, at offset: Int, depth: Int) throws -> Value? {
        switch try source.byte(at: offset) {
        case BinaryTag.nothing: nil
        case BinaryTag.some: try decode(type, at: try nestedContent(at: offset), depth: depth)
        default: try decode(type, at: offset, depth: depth)
        }
    }

    func isNil(at offset: Int) throws -> Bool { try source.byte(at: offset) == BinaryTag.nothing }

    func checkDepth(_ depth: Int) throws(BinaryCodingError) {
        guard depth < BinaryCoder.depthLimit else { throw .tooDeep }
    }

    private func nestedContent(at offset: Int) throws(BinaryCodingError) -> Int {
        guard try source.byte(at: offset + 1) <= BinaryTag.some else {
            throw .malformed("marks an optional that is not nested", at: offset)
        }
        return offset + 1
    }
}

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

/// The fields of a value being decoded, found by a binary search.
struct BinaryKeyedDecodingContainer<Key: CodingKey>: KeyedDecodingContainerProtocol {
    private let decoder: BinaryDecoder
    private let fields: [BinarySource.Field]

    init(_ decoder: BinaryDecoder) throws {
        self.decoder = decoder
        let source = decoder.context.source
        let contents = try source.contents(of: BinaryTag.fields, at: decoder.offset)
        fields = try source.sortedFields(in: contents)
    }

    var codingPath: [any CodingKey] { [] }

    var allKeys: [Key] {
        let source = decoder.context.source
        return fields.compactMap { field in
            guard let name = try? source.text(in: field.name) else { return nil }
            return Key(stringValue: name)
        }
    }

    func contains(_ key: Key) -> Bool { find(key.stringValue) != nil }

    func decodeNil(forKey key: Key) throws -> Bool { try decoder.context.isNil(at: try offset(of: key.stringValue)) }

    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        try decoder.context.decode(type, at: try offset(of: key.stringValue), depth: decoder.depth)
    }

    // Without these two, the standard library's versions would be preferred to the generic one above, and would throw.
    func decode(_ type: Int128.Type, forKey key: Key) throws -> Int128 {
        try decoder.context.source.integer(type, at: try offset(of: key.stringValue))
    }
    func decode(_ type: UInt128.Type, forKey key: Key) throws -> UInt128 {
        try decoder.context.source.integer(type, at: try offset(of: key.stringValue))
    }

    func decodeIfPresent<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value? {
        guard let offset = find(key.stringValue) else { return nil }
        return try decoder.context.decodeIfNotNil(type, at: offset, depth: decoder.depth)
    }

    func nestedContainer<NestedKey: CodingKey>(
        keyedBy type: NestedKey.Type, forKey key: Key
    ) throws -> KeyedDecodingContainer<NestedKey> {
        try nestedDecoder(key.stringValue).container(keyedBy: type)
    }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
        try nestedDecoder(key.stringValue).unkeyedContainer()
    }

    func superDecoder() throws -> any Decoder { try nestedDecoder("super") }

    func superDecoder(forKey key: Key) throws -> any Decoder { try nestedDecoder(key.stringValue) }

    private func nestedDecoder(_ name: String) throws -> BinaryDecoder { try decoder.inner(at: try offset(of: name)) }

    private func offset(of name: String) throws(BinaryCodingError) -> Int {
        guard let offset = find(name) else { throw .missing(name) }
        return offset
    }

    /// Returns the offset of the value of the field `name`.
    private func find(_ name: String) -> Int? {
        let source = decoder.context.source
        var name = name
        return name.withUTF8 { text in
            let name = UnsafeRawBufferPointer(text)
            var low = 0
            var high = fields.count
            while low < high {
                let middle = (low + high) / 2
                let order = BinarySource.order(source.slice(fields[middle].name), name)
                if order == 0 { return fields[middle].value }
                if order < 0 { low = middle + 1 } else { high = middle }
            }
            return nil
        }
    }
}

/// A sequence being decoded, front to back.
struct BinaryUnkeyedDecodingContainer: UnkeyedDecodingContainer {
    private let decoder: BinaryDecoder
    private let contents: Range<Int>
    /// The offset of the next value.
    private var offset: Int
    private(set) var currentIndex = 0

    init(_ decoder: BinaryDecoder) throws {
        self.decoder = decoder
        contents = try decoder.context.source.contents(of: BinaryTag.sequence, at: decoder.offset)
        offset = contents.lowerBound
    }

    var codingPath: [any CodingKey] { [] }
    var isAtEnd: Bool { offset >= contents.upperBound }

    /// The number of values, counted at each call; nil if the bytes are malformed.
    var count: Int? {
        var count = 0
        var offset = contents.lowerBound
        while offset < contents.upperBound {
            guard let end = try? decoder.context.source.end(ofValueAt: offset, limit: contents.upperBound) else {
                return nil
            }
            count += 1
            offset = end
        }
        return count
    }

    mutating func decodeNil() throws -> Bool {
        guard !isAtEnd else { throw BinaryCodingError.ended }
        guard try decoder.context.isNil(at: offset) else { return false }
        return try next { _ in true }
    }

    mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        let context = decoder.context
        let depth = decoder.depth
        return try next { offset in try context.decode(type, at: offset, depth: depth) }
    }

    mutating func decode(_ type: Int128.Type) throws -> Int128 {
        let source = decoder.context.source
        return try next { offset in try source.integer(type, at: offset) }
    }
    mutating func decode(_ type: UInt128.Type) throws -> UInt128 {
        let source = decoder.context.source
        return try next { offset in try source.integer(type, at: offset) }
    }

    mutating func decodeIfPresent<Value: Decodable>(_ type: Value.Type) throws -> Value? {
        guard !isAtEnd else { return nil }
        let context = decoder.context
        let depth = decoder.depth
        return try next { offset in try context.decodeIfNotNil(type, at: offset, depth: depth) }
    }

    mutating func nestedContainer<NestedKey: CodingKey>(
        keyedBy type: NestedKey.Type
    ) throws -> KeyedDecodingContainer<NestedKey> {
        let decoder = decoder
        return try next { offset in try decoder.inner(at: offset).container(keyedBy: type) }
    }

    mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
        let decoder = decoder
        return try next { offset in try decoder.inner(at: offset).unkeyedContainer() }
    }

    mutating func superDecoder() throws -> any Decoder {
        let decoder = decoder
        return try next { offset in try decoder.inner(at: offset) }
    }

    /// Reads the current value and moves to the next one, unless `read` throws.
    @inline(__always)
    private mutating func next<Result>(_ read: (Int) throws -> Result) throws -> Result {
        guard !isAtEnd else { throw BinaryCodingError.ended }
        let end = try decoder.context.source.end(ofValueAt: offset, limit: contents.upperBound)
        let result = try read(offset)
        offset = end
        currentIndex += 1
        return result
    }
}

/// A value that is decoded as another one.
struct BinarySingleValueDecodingContainer: SingleValueDecodingContainer {
    let decoder: BinaryDecoder

    var codingPath: [any CodingKey] { [] }

    func decodeNil() -> Bool { (try? decoder.context.isNil(at: decoder.offset)) ?? false }

    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        try decoder.context.decode(type, at: decoder.offset, depth: decoder.depth)
    }

    func decode(_ type: Int128.Type) throws -> Int128 { try decoder.context.source.integer(type, at: decoder.offset) }
    func decode(_ type: UInt128.Type) throws -> UInt128 { try decoder.context.source.integer(type, at: decoder.offset) }
}
