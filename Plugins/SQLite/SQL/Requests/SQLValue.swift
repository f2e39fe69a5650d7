#if SQLite
/// A parameter of a statement, or a value in a row: one of SQLite's five storage classes.
///
/// In JSON it is `null`, a number or a string. A blob is `{"blob":"00ff"}`, and infinity `{"real":"inf"}`.
public enum SQLValue: Hashable, Sendable {
    case null
    case integer(Int64)
    /// A floating-point number. SQLite stores a NaN as NULL.
    case real(Double)
    /// A text. A statement fails if it would return one that is not valid UTF-8.
    case text(String)
    case blob([UInt8])
}

extension SQLValue: ExpressibleByIntegerLiteral, ExpressibleByFloatLiteral, ExpressibleByStringInterpolation {
    public init(integerLiteral value: Int64) { self = .integer(value) }
    public init(floatLiteral value: Double) { self = .real(value) }
    public init(stringLiteral value: String) { self = .text(value) }
}

extension SQLValue: CustomStringConvertible {
    /// The human-readable value: `NULL`, a number, the text without quotes, or `x'00ff'`.
    public var description: String {
        switch self {
        case .null: "NULL"
        case .integer(let number): "\(number)"
        case .real(let number): "\(number)"
        case .text(let text): text
        case .blob(let bytes): "x'\(Self.hex(bytes))'"
        }
    }

    /// Creates a blob from pairs of hexadecimal digits; nil if `digits` has anything else.
    public init?(hex digits: some StringProtocol) {
        let halves = digits.compactMap { $0.isASCII ? $0.hexDigitValue : nil }
        guard halves.count == digits.count, halves.count.isMultiple(of: 2) else { return nil }
        self = .blob(stride(from: 0, to: halves.count, by: 2).map { UInt8(halves[$0] << 4 | halves[$0 + 1]) })
    }

    private static func hex(_ bytes: [UInt8]) -> String {
        let digits = Array("0123456789abcdef".utf8)
        return String(unsafeUninitializedCapacity: 2 * bytes.count) { text in
            for (position, byte) in bytes.enumerated() {
                text[2 * position] = digits[Int(byte >> 4)]
                text[2 * position + 1] = digits[Int(byte & 15)]
            }
            return 2 * bytes.count
        }
    }
}

extension SQLValue: Codable {
    public init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        if container.decodeNil() {
            self = .null
        } else if let text = try? container.decode(String.self) {
            self = .text(text)
        } else if let number = try? container.decode(Int64.self) {
            self = .integer(number)
        } else if let number = try? container.decode(Double.self) {
            self = .real(number)
        } else if let object = try? container.decode([String: String].self), object.count == 1,
            let value = object["blob"].flatMap({ Self(hex: $0) })
                ?? object["real"].flatMap({ Double($0) }).map(Self.real)
        {
            self = value
        } else {
            throw DecodingError.dataCorruptedError(
                in: container, debugDescription: #"expected null, a number, a string or {"blob":"00ff"}"#)
        }
    }

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        switch self {
        case .null: try container.encodeNil()
        case .integer(let number): try container.encode(number)
        case .real(let number) where number.isFinite: try container.encode(number)
        case .real(let number): try container.encode(["real": "\(number)"])
        case .text(let text): try container.encode(text)
        case .blob(let bytes): try container.encode(["blob": Self.hex(bytes)])
        }
    }
}
#endif
