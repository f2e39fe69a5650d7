// The only file of the plugin that needs Foundation, and only its small part without ICU.
#if canImport(FoundationEssentials)
public import FoundationEssentials
#else
public import Foundation
#endif

extension KeyValueStore {
    /// Sets the value of a key to the JSON of `value`, so that programs in any language can read it.
    ///
    /// The keys of objects are sorted, so equal values without sets have equal bytes. Dates are written as in RFC 3339,
    /// with milliseconds. For another format, encode the value yourself and put its bytes.
    /// - Returns: The revision of the change.
    @discardableResult
    public func put(_ key: some KeyValueBytes, json value: some Encodable, lease: LeaseID? = nil) async throws
        -> Revision
    {
        try await put(key, JSON.encode(value), lease: lease)
    }

    /// Returns the value of a key, decoded from JSON, or nil if the key does not exist.
    /// - Throws: Also ``KeyValueError/Code/notDecodable``.
    public func get<Value: Decodable>(
        _ key: some KeyValueBytes, as type: Value.Type, at revision: Revision? = nil
    ) async throws -> Value? {
        try await get(key, at: revision)?.decode(type)
    }
}

extension KeyValueItem {
    /// Returns the value, decoded from JSON.
    /// - Throws: ``KeyValueError/Code/notDecodable``.
    public func decode<Value: Decodable>(_ type: Value.Type) throws(KeyValueError) -> Value {
        do { return try JSON.decode(type, from: value) } catch {
            let key = keyText.debugDescription
            throw KeyValueError(.notDecodable, "the value of \(key) is not the JSON of \(type): \(JSON.explain(error))")
        }
    }
}

extension KeyValueOperation {
    /// Returns the operation that sets the value of a key to the JSON of `value`.
    public static func put(_ key: some KeyValueBytes, json value: some Encodable, lease: LeaseID? = nil) throws -> Self
    {
        .put(key, try JSON.encode(value), lease: lease)
    }
}

extension KeyValueError.Code {
    /// A value is not the JSON of the type that was asked for.
    public static var notDecodable: Self { Self(rawValue: "notDecodable") }
}

extension Data: KeyValueBytes {
    public var keyValueBytes: [UInt8] { Array(self) }
}

private enum JSON {
    static func encode(_ value: some Encodable) throws -> Data {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        // The default counts seconds since 2001, which only Swift programs understand.
        encoder.dateEncodingStrategy = .custom { date, encoder in
            try Date.ISO8601FormatStyle(includingFractionalSeconds: true).format(date).encode(to: encoder)
        }
        return try encoder.encode(value)
    }

    static func decode<Value: Decodable>(_ type: Value.Type, from bytes: [UInt8]) throws -> Value {
        let decoder = JSONDecoder()
        decoder.dateDecodingStrategy = .iso8601
        return try decoder.decode(type, from: Data(bytes))
    }

    /// Returns the reason of a decoding error, and its place, as one line.
    static func explain(_ error: any Error) -> String {
        switch error as? DecodingError {
        case .keyNotFound(let key, let context):
            "'\((context.codingPath + [key]).map(\.stringValue).joined(separator: "."))' is missing"
        case .typeMismatch(_, let context), .valueNotFound(_, let context), .dataCorrupted(let context):
            context.codingPath.map { "\($0.stringValue): " }.joined() + context.debugDescription
        default: "\(error)"
        }
    }
}
