/// A key of a dictionary that is the name of a field.
///
/// Such dictionaries hold most large states. The standard library would give the same bytes and errors, but it casts
/// each key several times, searches for each field, and grows the dictionary step by step.
protocol FieldKey: Hashable {
    init(fieldName: String) throws
    var fieldName: String { get }
}

extension String: FieldKey {
    init(fieldName: String) { self = fieldName }
    var fieldName: String { self }
}

extension Int: FieldKey {
    init(fieldName: String) throws {
        guard let number = Int(fieldName) else {
            let reason = DecodingError.Context(
                codingPath: [fieldName.codingKey], debugDescription: "Expected Int key but found String key instead.")
            throw DecodingError.typeMismatch(Int.self, reason)
        }
        self = number
    }

    var fieldName: String { String(self) }
}

/// A dictionary with a ``FieldKey`` that can be encoded.
protocol FieldsEncodable {
    /// Encodes the entries of `value` as fields.
    /// - Precondition: `value` is of this type.
    static func encodeFields<Whole>(of value: Whole, into context: BinaryEncodingContext, at level: Int) throws
}

extension Dictionary: FieldsEncodable where Key: FieldKey, Value: Encodable {
    static func encodeFields<Whole>(of value: Whole, into context: BinaryEncodingContext, at level: Int) throws {
        for (key, value) in unsafeBitCast(value, to: Self.self) {
            try context.field(key.fieldName, at: level) { try context.encode(value) }
        }
    }
}

/// A dictionary with a ``FieldKey`` that can be decoded.
protocol FieldsDecodable {
    /// Decodes each field as an entry.
    /// - Precondition: `type` is this type.
    static func decodeFields<Whole>(_ fields: FieldsDecoder, as type: Whole.Type) throws -> Whole
}

extension Dictionary: FieldsDecodable where Key: FieldKey, Value: Decodable {
    static func decodeFields<Whole>(_ fields: FieldsDecoder, as type: Whole.Type) throws -> Whole {
        var dictionary = Self(minimumCapacity: fields.index.count)
        for range in fields.index {
            let name = try fields.source.text(in: range)
            let key = try Key(fieldName: name)
            dictionary[key] = try fields.decode(Value.self, named: name, at: range.upperBound)
        }
        return unsafeBitCast(dictionary, to: type)
    }
}
