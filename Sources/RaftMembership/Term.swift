/// A term, Raft's logical clock (§5.1). The first term is 1.
public struct Term: RawRepresentable, Hashable, Comparable, Sendable {
    public var rawValue: UInt64

    @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable public init(_ rawValue: UInt64) { self.rawValue = rawValue }

    /// Term 0, which stands for "before the first term".
    @inlinable public static var zero: Term { Term(0) }
    /// The term after this one.
    @inlinable public var next: Term { Term(rawValue + 1) }

    @inlinable public static func < (lhs: Term, rhs: Term) -> Bool { lhs.rawValue < rhs.rawValue }
}

extension Term: CustomStringConvertible, ExpressibleByIntegerLiteral {
    public var description: String { String(rawValue) }
    @inlinable public init(integerLiteral value: UInt64) { self.init(value) }
}

extension Term: Codable {
    /// Decodes a term. Throws if it is 2^62 or more, so that arithmetic with it cannot overflow (rule V15).
    public init(from decoder: any Decoder) throws { self.init(try decoder.decodeBounded()) }
}

/// The bound for terms, indices and lengths that a node receives. Values at or above it are rejected (rule V15), so
/// that the sum of two accepted values cannot overflow.
@inlinable package var maximumWireValue: UInt64 { 1 << 62 }

extension Decoder {
    /// Decodes a number below `maximumWireValue`.
    func decodeBounded() throws -> UInt64 {
        let value = try singleValueContainer().decode(UInt64.self)
        guard value < maximumWireValue else { throw corrupted("\(value) is too large") }
        return value
    }

    /// Returns the error for a value that has the right type, but is not allowed.
    package func corrupted(_ reason: String) -> DecodingError {
        .dataCorrupted(DecodingError.Context(codingPath: codingPath, debugDescription: reason))
    }
}
