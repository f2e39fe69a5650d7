/// The identifier of a lease, which is never 0. It is displayed in hexadecimal, as in etcd.
public struct LeaseID: RawRepresentable, Hashable, Comparable, Sendable, Codable, ExpressibleByIntegerLiteral,
    CustomStringConvertible
{
    public var rawValue: Int64

    public init(rawValue: Int64) { self.rawValue = rawValue }
    public init(integerLiteral value: Int64) { rawValue = value }

    /// Creates the lease of a stored number, in which 0 means no lease.
    init?(stored number: Int64) {
        guard number != 0 else { return nil }
        rawValue = number
    }

    /// Returns a random positive ID for a new lease.
    ///
    /// A holder may outlive its cluster. With such a number it cannot renew or revoke a lease of the next one.
    public static func random() -> LeaseID { LeaseID(rawValue: Int64.random(in: 1...Int64.max)) }

    public var description: String { String(rawValue, radix: 16) }

    public static func < (lhs: LeaseID, rhs: LeaseID) -> Bool { lhs.rawValue < rhs.rawValue }
}

/// A lease, whose keys are deleted at its deadline unless it is renewed. They are deleted in one revision.
public struct KeyValueLease: Hashable, Sendable {
    public var id: LeaseID
    /// The time to live that the grant and each renewal set.
    public var timeToLive: Duration
    /// The expiry time of the lease, in the log's time. Subtract a node's estimate of that time to get the time that is
    /// left.
    public var deadline: Duration
    /// The number of attached keys.
    public var keyCount: Int
    /// The attached keys in order, if they were asked for. They are cut at ``KeyValueLimits/pageBytes``.
    public var keys: [[UInt8]]

    public init(id: LeaseID, timeToLive: Duration, deadline: Duration, keyCount: Int = 0, keys: [[UInt8]] = []) {
        self.id = id
        self.timeToLive = timeToLive
        self.deadline = deadline
        self.keyCount = keyCount
        self.keys = keys
    }
}
