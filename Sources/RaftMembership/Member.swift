/// The identifier that an operator assigns to a node. Never 0.
public struct NodeID: RawRepresentable, Hashable, Comparable, Codable, Sendable {
    public var rawValue: UInt64

    @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable public init(_ rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable public static func < (lhs: NodeID, rhs: NodeID) -> Bool { lhs.rawValue < rhs.rawValue }
}

extension NodeID {
    /// The ids that nodes draw for themselves. They are above configured ids, and JSON can represent them.
    private static let automaticIDs: Range<UInt64> = 1 << 32..<1 << 53

    /// Whether this id is in the range from which nodes draw their own.
    package var isAutomatic: Bool { Self.automaticIDs.contains(rawValue) }

    /// Returns the automatic id for a random number.
    package static func automatic(random: UInt64) -> NodeID {
        NodeID(automaticIDs.lowerBound + random % (automaticIDs.upperBound - automaticIDs.lowerBound))
    }
}

extension NodeID: CustomStringConvertible, ExpressibleByIntegerLiteral {
    public var description: String { String(rawValue) }
    @inlinable public init(integerLiteral value: UInt64) { self.init(value) }
}

/// A number that changes when a node loses its disk.
///
/// A node chooses its incarnation when it starts with an empty data directory, and keeps it as long as the data exists.
/// A later incarnation is higher (rules M7, M10). 0 means "not known yet".
///
/// The high 32 bits are a counter for each node id. The low 32 bits are random and distinguish two incarnations that
/// got the same count (rule M11).
public struct Incarnation: RawRepresentable, Hashable, Comparable, Codable, Sendable {
    public var rawValue: UInt64

    @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable public init(_ rawValue: UInt64) { self.rawValue = rawValue }
    /// The value 0: the incarnation is not known yet.
    @inlinable public static var unknown: Incarnation { Incarnation(0) }

    /// Returns the incarnation that follows this one. After ``unknown`` that is the first one.
    ///
    /// - Parameter random: A random number, of which the low 32 bits are used.
    package func next(random: UInt64) -> Incarnation {
        // The limit keeps the value below `maximumWireValue`. In practice it is never reached.
        let count = min((rawValue >> 32) + 1, (maximumWireValue >> 32) - 1)
        return Incarnation(count << 32 | random & 0xFFFF_FFFF)
    }

    /// Returns whether this incarnation is plausible for a node that had the incarnation `earlier`.
    ///
    /// No node loses its disk 65,536 times. A peer that claims this is wrong, and accepting its number could use up the
    /// counter (rule M11).
    package func canFollow(_ earlier: Incarnation) -> Bool { rawValue >> 32 <= (earlier.rawValue >> 32) + 65_536 }

    @inlinable public static func < (lhs: Incarnation, rhs: Incarnation) -> Bool { lhs.rawValue < rhs.rawValue }
}

extension Incarnation: CustomStringConvertible, ExpressibleByIntegerLiteral {
    public var description: String { String(rawValue, radix: 16) }
    @inlinable public init(integerLiteral value: UInt64) { self.init(value) }
}

/// A node with a certain incarnation.
///
/// Votes, the leader and replication progress belong to a member and not to a node id, because a node that lost its
/// disk has also lost its promises and its log. It is another member.
public struct Member: Hashable, Comparable, Codable, Sendable {
    public var id: NodeID
    public var incarnation: Incarnation

    @inlinable public init(id: NodeID, incarnation: Incarnation) {
        self.id = id
        self.incarnation = incarnation
    }

    @inlinable public static func < (lhs: Member, rhs: Member) -> Bool {
        lhs.id != rhs.id ? lhs.id < rhs.id : lhs.incarnation < rhs.incarnation
    }
}

extension Member: CustomStringConvertible {
    /// The text `id/incarnation`.
    public var description: String { "\(id)/\(incarnation)" }
}

/// The identity of a cluster: 128 random bits, chosen when the cluster is formed (rule M9). Never zero.
public struct ClusterID: Hashable, Comparable, Codable, Sendable {
    public var high: UInt64
    public var low: UInt64

    @inlinable public init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    @inlinable public static func < (lhs: ClusterID, rhs: ClusterID) -> Bool {
        lhs.high != rhs.high ? lhs.high < rhs.high : lhs.low < rhs.low
    }
}

extension ClusterID: CustomStringConvertible {
    /// The identity as 32 hexadecimal digits.
    public var description: String {
        func hex(_ value: UInt64) -> String {
            let digits = String(value, radix: 16)
            return String(repeating: "0", count: 16 - digits.count) + digits
        }
        return hex(high) + hex(low)
    }

    /// Creates an identity from 32 hexadecimal digits, as ``description`` writes them. Returns nil for other text.
    public init?(_ text: String) {
        guard text.utf8.count == 32, text.allSatisfy(\.isHexDigit),
            let high = UInt64(text.prefix(16), radix: 16), let low = UInt64(text.suffix(16), radix: 16)
        else { return nil }
        self.init(high: high, low: low)
    }
}
