/// The bytes of one decoding. No pointer outlives it: a decoder that is kept after the decoding reads nothing.
final class BinaryDecodingContext {
    // These two change only when the decoding is over, so no access overlaps a change.
    @exclusivity(unchecked) private(set) var source: BinarySource
    /// The values that were read; nil unless the decoding is strict.
    @exclusivity(unchecked) private var marks: ReadMarks?
    /// The coding of the state that the bytes belong to; nil for other values.
    private let state: StateCoding?

    /// Creates a context, which the caller must close while `source` is still valid.
    init(source: BinarySource, isStrict: Bool, state: StateCoding?) {
        self.source = source
        self.state = state
        marks = isStrict ? ReadMarks(byteCount: source.buffer.count) : nil
    }

    func close() {
        source = BinarySource(buffer: UnsafeRawBufferPointer(start: nil, count: 0))
        marks.take()?.deallocate()
    }

    /// Decodes the value at `offset`, which is nested inside `depth` others.
    func decode<Value: Decodable>(_ type: Value.Type, at offset: Int, depth: Int) throws -> Value {
        let value = try decodePart(type, at: offset, depth: depth)
        try finish(value, at: offset)
        return value
    }

    /// Decodes the value at `offset`, of which other types may still read the rest.
    func decodePart<Value: Decodable>(_ type: Value.Type, at offset: Int, depth: Int) throws -> Value {
        try state?.recordStep(at: offset)
        return try DirectPath.read(type, from: source, at: offset) {
            try decodeIndirectly(type, at: offset, depth: depth)
        }
    }

    private func decodeIndirectly<Value: Decodable>(_ type: Value.Type, at offset: Int, depth: Int) throws -> Value {
        try checkDepth(depth)
        let tag = try source.byte(at: offset)
        if tag == BinaryTag.bytes, FoundationData.isData(type) {
            return try FoundationData.read(type, from: source, at: offset)
        }
        if tag == BinaryTag.text, FoundationUUID.isUUID(type),
            let memory = try FoundationUUID.read(from: source, at: offset)
        {
            return unsafeBitCast(memory, to: type)
        }
        if tag == BinaryTag.some { return try decodeNestedOptional(type, at: offset, depth: depth) }
        if tag == BinaryTag.fields {
            let traits = TypeTraits.of(type)
            if let evolved = traits.evolved { return try decode(type, evolved: evolved, at: offset, depth: depth) }
            if let dictionary = traits.decodedFromFields {
                let fields = try FieldsDecoder(BinaryDecoder(context: self, offset: offset, depth: depth + 1))
                return try dictionary.decodeFields(fields, as: type)
            }
        }
        if tag == BinaryTag.sequence, state != nil, let dictionary = TypeTraits.of(type).decodedFromEntries {
            let decoder = BinaryDecoder(context: self, offset: offset, depth: depth + 1)
            let container = try BinaryUnkeyedDecodingContainer(decoder)
            // Otherwise the standard library reports the error.
            if let count = container.count, count.isMultiple(of: 2) {
                return try dictionary.decodeEntries(count / 2, from: container, as: type)
            }
        }
        return try initialise(type, at: offset, depth: depth)
    }

    // Rare cases are never inlined, because a function looks up the generic types of all its variables on entry.

    @inline(never)
    private func decodeNestedOptional<Value>(_ type: Value.Type, at offset: Int, depth: Int) throws -> Value {
        guard let optional = type as? any DecodableOptional.Type else {
            throw BinaryCodingError.mismatch(type, tag: BinaryTag.some, at: offset)
        }
        return try optional.decodeContent(as: type, from: self, at: try nestedContent(at: offset), depth: depth + 1)
    }

    @inline(never)
    private func decode<Value: Decodable>(
        _ type: Value.Type, evolved: any EvolvedCodable.Type, at offset: Int, depth: Int
    ) throws -> Value {
        let value = try source.translate(at: offset, to: .properties, evolved.fieldChanges).withUnsafeBytes { bytes in
            let context = Self(source: BinarySource(buffer: bytes), isStrict: marks != nil, state: state)
            defer { context.close() }
            let value = try context.initialise(type, at: 0, depth: depth)
            try context.finish(value, at: 0)
            return value
        }
        marks?.markDecoded(at: offset)
        return value
    }

    @inline(__always)
    private func initialise<Value: Decodable>(_ type: Value.Type, at offset: Int, depth: Int) throws -> Value {
        do {
            return try Value(from: BinaryDecoder(context: self, offset: offset, depth: depth + 1))
        } catch {
            throw explain(error, of: type, at: offset)
        }
    }

    /// Returns `error`, or a better one if it is that of a synthesised enum, which does not name the unknown case.
    @inline(never)
    private func explain(_ error: any Error, of type: Any.Type, at offset: Int) -> any Error {
        guard case DecodingError.typeMismatch(let failed, let reason) = error,
            reason.debugDescription.hasPrefix("Invalid number of keys"), failed == type,
            let fields = try? FieldIndex(source.contents(of: BinaryTag.fields, at: offset), of: source),
            fields.count == 1
        else { return error }
        do {
            return BinaryCodingError.unknownCase(try source.text(in: fields[0]), of: type)
        } catch {
            return error
        }
    }

    /// Marks the value at `offset` as read. A strict decoding throws if `value` lacks some of its data.
    @inline(__always)
    private func finish<Value>(_ value: Value, at offset: Int) throws {
        guard let marks else { return }
        if source.isContainer(at: offset) {
            let unread = try marks.unread(inside: offset, of: source)
            if !unread.isEmpty, let lost = try firstLost(of: unread, in: value) {
                throw BinaryCodingError.unread(lost.path.joined(separator: "."), by: Value.self)
            }
        }
        marks.markDecoded(at: offset)
    }

    /// Returns an unread value that `decoded` does not write again. Constants and derived fields are not lost.
    @inline(never)
    private func firstLost(of unread: [StoredValue], in decoded: some Any) throws -> StoredValue? {
        var bytes: [UInt8] = []
        guard let encodable = decoded as? any Encodable,
            (try? BinaryCoder.append(encodable, to: &bytes, state: state)) != nil
        else { return unread.first }
        if let evolved = type(of: encodable) as? any EvolvedCodable.Type {
            bytes = try bytes.withUnsafeBytes {
                try BinarySource(buffer: $0).translate(at: 0, to: .properties, evolved.fieldChanges)
            }
        }
        return try bytes.withUnsafeBytes { bytes in
            let written = BinarySource(buffer: bytes)
            return try unread.first { value in
                guard let range = try written.range(of: value.path[...], inside: 0) else { return true }
                return !written.slice(range).elementsEqual(source.slice(value.range))
            }
        }
    }

    /// Returns the contents of the container at `offset`.
    @inline(__always)
    func open(_ tag: UInt8, at offset: Int) throws(BinaryCodingError) -> Range<Int> {
        let contents = try source.contents(of: tag, at: offset)
        marks?.markOpened(at: offset)
        return contents
    }

    /// Decodes the value at `offset`, or returns nil if it is nil.
    func decodeIfNotNil<Value: Decodable>(_ type: Value.Type, at offset: Int, depth: Int) throws -> Value? {
        switch try source.byte(at: offset) {
        case BinaryTag.nothing: return nil
        case BinaryTag.some:
            let value = try decode(type, at: try nestedContent(at: offset), depth: depth)
            marks?.markDecoded(at: offset)
            return value
        default: return try decode(type, at: offset, depth: depth)
        }
    }

    /// Marks a value as read, unless it is a container. One that `superDecoder` decodes has no other mark.
    func markIfWhole(at offset: Int) {
        if marks != nil, !source.isContainer(at: offset) { marks?.markDecoded(at: offset) }
    }

    func isNil(at offset: Int) throws -> Bool { try source.byte(at: offset) == BinaryTag.nothing }

    func checkDepth(_ depth: Int) throws(BinaryCodingError) {
        let limit = BinaryCoder.depthLimit(for: state)
        guard depth < limit else { throw .tooDeep(limit: limit) }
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
    /// The type of the keyed container for each type of key, with its conformance.
    private static let containerTypes = TypeCache()

    let context: BinaryDecodingContext
    let offset: Int
    /// The nesting depth of values inside this one.
    let depth: Int

    /// Always empty: a path would cost an allocation for each field, and errors name the byte.
    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        let container = Self.containerTypes.value(for: type) { () -> any KeyedDecoding<Key>.Type in
            BinaryKeyedDecodingContainer<Key>.self
        }
        return try container.open(self)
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

/// A sequence being decoded, front to back.
struct BinaryUnkeyedDecodingContainer: UnkeyedDecodingContainer {
    private let decoder: BinaryDecoder
    private let contents: Range<Int>
    /// The offset of the next value.
    private var offset: Int
    private(set) var currentIndex = 0

    init(_ decoder: BinaryDecoder) throws {
        self.decoder = decoder
        contents = try decoder.context.open(BinaryTag.sequence, at: decoder.offset)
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

    @inline(__always)
    mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value { try decodeNext(type) }
    mutating func decode(_ type: Int128.Type) throws -> Int128 { try decodeNext(type) }
    mutating func decode(_ type: UInt128.Type) throws -> UInt128 { try decodeNext(type) }

    private mutating func decodeNext<Value: Decodable>(_ type: Value.Type) throws -> Value {
        let context = decoder.context
        let depth = decoder.depth
        return try next { offset in try context.decode(type, at: offset, depth: depth) }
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

    @inline(__always)
    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value { try decodeValue(type) }
    func decode(_ type: Int128.Type) throws -> Int128 { try decodeValue(type) }
    func decode(_ type: UInt128.Type) throws -> UInt128 { try decodeValue(type) }

    private func decodeValue<Value: Decodable>(_ type: Value.Type) throws -> Value {
        let value = try decoder.context.decodePart(type, at: decoder.offset, depth: decoder.depth)
        decoder.context.markIfWhole(at: decoder.offset)
        return value
    }
}
