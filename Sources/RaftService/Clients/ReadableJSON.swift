import RaftPlatform

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// A value whose JSON has dates as in RFC 3339 and durations like `4s`, at any depth.
///
/// Foundation writes a duration as the two halves of its attoseconds, and has no strategy to change that. So the
/// coders below stand in front of Foundation's, and wrap each part of the value in this type again. Their generic
/// functions serve all types but integers of 128 bits, for which the protocols have defaults that throw.
struct ReadableJSON<Value> {
    let value: Value

    init(_ value: Value) { self.value = value }

    /// Whether Foundation's coders handle the type themselves.
    private static var isPrimitive: Bool {
        let types: [Any.Type] = [String.self, Bool.self, Double.self, Float.self, Data.self, URL.self, Decimal.self]
        return types.contains { $0 == Value.self } || Value.self is any BinaryInteger.Type
    }
}

// MARK: Decoding

extension ReadableJSON: Decodable where Value: Decodable {
    init(from decoder: any Decoder) throws {
        func parse<Parsed>(_ parser: (String) -> Parsed?, expecting form: String) throws -> Value {
            if let text = try? String(from: decoder), let value = parser(text) as? Value { return value }
            throw DecodingError.dataCorrupted(
                .init(codingPath: decoder.codingPath, debugDescription: "expected \(form)"))
        }
        if Value.self == Date.self {
            value = try parse(
                { DateText($0)?.date }, expecting: #"a date as in RFC 3339, such as "2030-01-31T12:00:00Z""#)
        } else if Value.self == Duration.self {
            value = try parse(parseDuration, expecting: #"a duration with its unit (ms, s, m, h or d), such as "4s""#)
        } else if Self.isPrimitive {
            value = try decoder.singleValueContainer().decode(Value.self)
        } else {
            value = try Value(from: ReadableDecoder(base: decoder))
        }
    }
}

private func parseDuration(_ text: String) -> Duration? {
    guard text.hasPrefix("-") else { return DurationText(text)?.duration }
    return DurationText(String(text.dropFirst())).map { .zero - $0.duration }
}

private struct ReadableDecoder: Decoder, SingleValueDecodingContainer {
    let base: any Decoder

    var codingPath: [any CodingKey] { base.codingPath }
    var userInfo: [CodingUserInfoKey: Any] { base.userInfo }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(Keyed(base: try base.container(keyedBy: type)))
    }
    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { Unkeyed(base: try base.unkeyedContainer()) }
    func singleValueContainer() -> any SingleValueDecodingContainer { self }
    func decodeNil() -> Bool { (try? base.singleValueContainer().decodeNil()) ?? false }
    func decode(_: Int128.Type) throws -> Int128 { try Int128(from: base) }
    func decode(_: UInt128.Type) throws -> UInt128 { try UInt128(from: base) }
    func decode<Value: Decodable>(_: Value.Type) throws -> Value { try ReadableJSON<Value>(from: base).value }

    struct Keyed<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let base: KeyedDecodingContainer<Key>

        var codingPath: [any CodingKey] { base.codingPath }
        var allKeys: [Key] { base.allKeys }

        func contains(_ key: Key) -> Bool { base.contains(key) }
        func decodeNil(forKey key: Key) throws -> Bool { try base.decodeNil(forKey: key) }
        func decode(_ type: Int128.Type, forKey key: Key) throws -> Int128 { try base.decode(type, forKey: key) }
        func decode(_ type: UInt128.Type, forKey key: Key) throws -> UInt128 { try base.decode(type, forKey: key) }
        func decode<Value: Decodable>(_: Value.Type, forKey key: Key) throws -> Value {
            try base.decode(ReadableJSON<Value>.self, forKey: key).value
        }
        func nestedContainer<Inner>(keyedBy type: Inner.Type, forKey key: Key) throws -> KeyedDecodingContainer<Inner> {
            KeyedDecodingContainer(Keyed<Inner>(base: try base.nestedContainer(keyedBy: type, forKey: key)))
        }
        func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
            Unkeyed(base: try base.nestedUnkeyedContainer(forKey: key))
        }
        func superDecoder() throws -> any Decoder { ReadableDecoder(base: try base.superDecoder()) }
        func superDecoder(forKey key: Key) throws -> any Decoder {
            ReadableDecoder(base: try base.superDecoder(forKey: key))
        }
    }

    struct Unkeyed: UnkeyedDecodingContainer {
        var base: any UnkeyedDecodingContainer

        var codingPath: [any CodingKey] { base.codingPath }
        var count: Int? { base.count }
        var isAtEnd: Bool { base.isAtEnd }
        var currentIndex: Int { base.currentIndex }

        mutating func decodeNil() throws -> Bool { try base.decodeNil() }
        mutating func decode(_ type: Int128.Type) throws -> Int128 { try base.decode(type) }
        mutating func decode(_ type: UInt128.Type) throws -> UInt128 { try base.decode(type) }
        mutating func decode<Value: Decodable>(_: Value.Type) throws -> Value {
            try base.decode(ReadableJSON<Value>.self).value
        }
        mutating func nestedContainer<Key>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
            KeyedDecodingContainer(Keyed(base: try base.nestedContainer(keyedBy: type)))
        }
        mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
            Unkeyed(base: try base.nestedUnkeyedContainer())
        }
        mutating func superDecoder() throws -> any Decoder { ReadableDecoder(base: try base.superDecoder()) }
    }
}

// MARK: Encoding

extension ReadableJSON: Encodable where Value: Encodable {
    func encode(to encoder: any Encoder) throws {
        if Self.isPrimitive {
            var container = encoder.singleValueContainer()
            try container.encode(value)
        } else if let date = value as? Date {
            try Self.text(of: date).encode(to: encoder)
        } else if let duration = value as? Duration {
            try Self.text(of: duration).encode(to: encoder)
        } else {
            try value.encode(to: ReadableEncoder(base: encoder))
        }
    }

    /// Returns the date in UTC, with milliseconds unless they are 0.
    private static func text(of date: Date) -> String {
        let milliseconds = (date.timeIntervalSince1970 * 1000).rounded()
        // The calendar has no text for a date that is infinite or very far away.
        guard abs(milliseconds) < 1e15 else { return "\(date.timeIntervalSince1970) seconds after 1970" }
        let seconds = (milliseconds / 1000).rounded(.down)
        let whole = Date.ISO8601FormatStyle().format(Date(timeIntervalSince1970: seconds))
        let rest = Int(milliseconds - seconds * 1000)
        return rest == 0 ? whole : "\(whole.dropLast()).\(String(1000 + rest).dropFirst())Z"
    }

    /// Returns the duration, rounded to nanoseconds; above 584 years, to seconds.
    private static func text(of duration: Duration) -> String {
        let nanoseconds = (duration.attoseconds.magnitude + 500_000_000) / 1_000_000_000
        let text = UInt64(exactly: nanoseconds).map { "\(DurationText($0))" } ?? "\(nanoseconds / 1_000_000_000)s"
        return duration < .zero ? "-" + text : text
    }
}

private struct ReadableEncoder: Encoder, SingleValueEncodingContainer {
    let base: any Encoder

    var codingPath: [any CodingKey] { base.codingPath }
    var userInfo: [CodingUserInfoKey: Any] { base.userInfo }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        KeyedEncodingContainer(Keyed(base: base.container(keyedBy: type)))
    }
    func unkeyedContainer() -> any UnkeyedEncodingContainer { Unkeyed(base: base.unkeyedContainer()) }
    func singleValueContainer() -> any SingleValueEncodingContainer { self }
    func encodeNil() throws { try Bool?.none.encode(to: base) }
    func encode(_ value: Int128) throws { try value.encode(to: base) }
    func encode(_ value: UInt128) throws { try value.encode(to: base) }
    func encode(_ value: some Encodable) throws { try ReadableJSON(value).encode(to: base) }

    struct Keyed<Key: CodingKey>: KeyedEncodingContainerProtocol {
        var base: KeyedEncodingContainer<Key>

        var codingPath: [any CodingKey] { base.codingPath }

        mutating func encodeNil(forKey key: Key) throws { try base.encodeNil(forKey: key) }
        mutating func encode(_ value: Int128, forKey key: Key) throws { try base.encode(value, forKey: key) }
        mutating func encode(_ value: UInt128, forKey key: Key) throws { try base.encode(value, forKey: key) }
        mutating func encode(_ value: some Encodable, forKey key: Key) throws {
            try base.encode(ReadableJSON(value), forKey: key)
        }
        mutating func nestedContainer<Inner>(keyedBy type: Inner.Type, forKey key: Key) -> KeyedEncodingContainer<Inner>
        {
            KeyedEncodingContainer(Keyed<Inner>(base: base.nestedContainer(keyedBy: type, forKey: key)))
        }
        mutating func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
            Unkeyed(base: base.nestedUnkeyedContainer(forKey: key))
        }
        mutating func superEncoder() -> any Encoder { ReadableEncoder(base: base.superEncoder()) }
        mutating func superEncoder(forKey key: Key) -> any Encoder {
            ReadableEncoder(base: base.superEncoder(forKey: key))
        }
    }

    struct Unkeyed: UnkeyedEncodingContainer {
        var base: any UnkeyedEncodingContainer

        var codingPath: [any CodingKey] { base.codingPath }
        var count: Int { base.count }

        mutating func encodeNil() throws { try base.encodeNil() }
        mutating func encode(_ value: Int128) throws { try base.encode(value) }
        mutating func encode(_ value: UInt128) throws { try base.encode(value) }
        mutating func encode(_ value: some Encodable) throws { try base.encode(ReadableJSON(value)) }
        mutating func nestedContainer<Key>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
            KeyedEncodingContainer(Keyed(base: base.nestedContainer(keyedBy: type)))
        }
        mutating func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer {
            Unkeyed(base: base.nestedUnkeyedContainer())
        }
        mutating func superEncoder() -> any Encoder { ReadableEncoder(base: base.superEncoder()) }
    }
}
