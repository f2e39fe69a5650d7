// Types whose own `encode(to:)` is not enough: sets, dictionaries, optionals, and Foundation's `Data`.

/// The ways in which a type is special. The casts that find them are made once for each type.
struct TypeTraits {
    private static let cache = TypeCache()

    let evolved: (any EvolvedCodable.Type)?
    /// Whether a value may be ``HashOrdered``: a cast also finds a set or a dictionary inside an optional.
    let mayBeHashOrdered: Bool
    /// The number of values in an entry of a ``HashTree``; nil for other types.
    let valuesPerTreeEntry: Int?
    /// The type, if it is a dictionary that is encoded as fields with a ``FieldKey``.
    let encodedAsFields: (any FieldsEncodable.Type)?
    /// The type, if it is a dictionary that is decoded from such fields.
    let decodedFromFields: (any FieldsDecodable.Type)?
    /// The type, if it is a dictionary that is decoded from alternating keys and values.
    let decodedFromEntries: (any EntriesDecodable.Type)?
    let isUUID: Bool

    @inline(__always)
    static func of(_ type: Any.Type) -> TypeTraits { cache.value(for: type) { TypeTraits(type) } }

    @inline(never)
    private init(_ type: Any.Type) {
        evolved = type as? any EvolvedCodable.Type
        mayBeHashOrdered = type is any HashOrdered.Type || type is any NestableOptional.Type
        valuesPerTreeEntry = HashTree.valuesPerEntry(of: type)
        encodedAsFields = type as? any FieldsEncodable.Type
        decodedFromFields = type as? any FieldsDecodable.Type
        decodedFromEntries = (type as? any EntriesDecodable.Type).flatMap { $0.isKeyed ? nil : $0 }
        isUUID = FoundationUUID.isUUID(type)
    }
}

/// Foundation's `Data`, which has the format of `[UInt8]` here. By itself it would encode each byte as an integer.
enum FoundationData {
    /// The type; nil in a program without Foundation. It is found by its mangled name, so that this module need not
    /// link Foundation, and other types pay for one comparison and not for a cast. On macOS it is in another module.
    private static let type = _typeByName("20FoundationEssentials4DataV") ?? _typeByName("10Foundation4DataV")

    @inline(__always)
    static func isData(_ other: Any.Type) -> Bool { other == type }

    /// Returns the bytes of `value`; nil if it is not a `Data`.
    @inline(__always)
    static func bytes<Value>(of value: Value) -> [UInt8]? {
        guard isData(Value.self), let data = value as? any Sequence<UInt8> else { return nil }
        return Array(data)
    }

    /// Returns the value at `offset`.
    /// - Precondition: `Value` is `Data`.
    @inline(never)
    static func read<Value>(_: Value.Type, from source: BinarySource, at offset: Int) throws -> Value {
        func make<Bytes: RangeReplaceableCollection>(_: Bytes.Type, _ bytes: [UInt8]) -> Value? {
            (bytes as? [Bytes.Element]).map { Bytes($0) } as? Value
        }
        guard let collection = type as? any RangeReplaceableCollection.Type,
            let data = make(collection, try source.bytes(at: offset))
        else { throw BinaryCodingError.mismatch(Value.self, tag: BinaryTag.bytes, at: offset) }
        return data
    }
}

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
    var valuesPerEntry: Int? { Self.isKeyed ? nil : 2 }

    func encodeEntries(into context: BinaryEncodingContext) throws {
        for (key, value) in self {
            try context.encode(key)
            try context.encode(value)
        }
    }
}

extension Dictionary {
    /// Whether the standard library codes the entries as fields, and not as alternating keys and values.
    static var isKeyed: Bool {
        Key.self == String.self || Key.self == Int.self || Key.self is any CodingKeyRepresentable.Type
    }
}

/// A dictionary that is decoded with its final capacity. The standard library grows it step by step, which hashes each
/// key twice, and needs half as much memory again.
protocol EntriesDecodable {
    static var isKeyed: Bool { get }

    /// Decodes `count` pairs of a key and a value.
    /// - Precondition: `type` is this type.
    static func decodeEntries<Whole>(
        _ count: Int, from container: BinaryUnkeyedDecodingContainer, as type: Whole.Type
    ) throws -> Whole
}

extension Dictionary: EntriesDecodable where Key: Decodable, Value: Decodable {
    static func decodeEntries<Whole>(
        _ count: Int, from container: BinaryUnkeyedDecodingContainer, as type: Whole.Type
    ) throws -> Whole {
        var container = container
        var dictionary = Self(minimumCapacity: count)
        for _ in 0..<count {
            let key = try container.decode(Key.self)
            dictionary.updateValue(try container.decode(Value.self), forKey: key)
        }
        return unsafeBitCast(dictionary, to: type)
    }
}

/// `TreeSet` and `TreeDictionary` of swift-collections, whose order differs between processes. They are recognised by
/// their names, so that programs need not build their module.
enum HashTree {
    /// Returns the number of values in one entry of a type that was encoded as a sequence; nil if its order counts.
    static func valuesPerEntry(of type: Any.Type) -> Int? {
        let name = _typeName(type, qualified: true).utf8
        guard name.last == UInt8(ascii: ">") else { return nil }
        if name.starts(with: "HashTreeCollections.TreeSet<".utf8) { return 1 }
        return name.starts(with: "HashTreeCollections.TreeDictionary<".utf8) ? 2 : nil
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
