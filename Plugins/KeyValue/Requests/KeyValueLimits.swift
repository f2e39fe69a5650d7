/// The limits of a store. The command ``KeyValueCommand/setLimits(_:)`` sets them, so that all nodes agree.
///
/// Sizes are computed from the content: each version of a key counts with its key, its value and
/// ``versionOverhead``. The static properties are the fixed limits of commands, queries and answers.
public struct KeyValueLimits: Hashable, Sendable {
    /// The size of keys, history and leases above which puts and grants are rejected; 0 for no limit. Default: 2 GiB.
    ///
    /// A store that reaches it compacts its history down to a sixteenth of this size, whatever the other limits say.
    /// That much history does not count, so only present keys and leases keep a store full.
    public var sizeBytes: Int
    /// The age, in the log's time, after which history is compacted; zero for no such rule. Default: one hour.
    ///
    /// History is compacted in parts, so it stays up to a sixteenth longer.
    public var historyAge: Duration
    /// The size of replaced and deleted versions above which the oldest are compacted; 0 for no such rule. Default:
    /// 256 MiB.
    public var historyBytes: Int
    /// The size of the longest value, and of the largest request to a gateway: 4 KiB to 10 MiB. Default: 1.5 MiB.
    ///
    /// A node must also accept such a command: see `RaftOptions.maximumCommandBytes`.
    public var requestBytes: Int
    /// The longest list of comparisons or operations in a transaction: 1 to 10,000. Default: 128.
    ///
    /// A nested transaction has what its parent leaves.
    public var operations: Int

    public init(
        sizeBytes: Int = 2 << 30, historyAge: Duration = .seconds(3600), historyBytes: Int = 256 << 20,
        requestBytes: Int = 3 << 19, operations: Int = 128
    ) {
        self.sizeBytes = sizeBytes
        self.historyAge = historyAge
        self.historyBytes = historyBytes
        self.requestBytes = requestBytes
        self.operations = operations
    }

    /// The maximum number of comparisons and operations in a transaction with all its nested ones.
    public var nestedOperations: Int { max(1024, 3 * operations) }
    /// The maximum size of the items that a command or a transaction returns. Above it the request is rejected.
    ///
    /// It also limits the values that the puts of one transaction copy because of ``PutRequest/keepsValue``.
    public var resultBytes: Int { max(3 << 20, 2 * requestBytes) }

    /// The limits with the highest ``requestBytes`` and ``operations``. Larger requests cannot be encoded.
    public static var highest: KeyValueLimits {
        KeyValueLimits(requestBytes: valueBytes, operations: highestOperations)
    }
    /// The highest value of ``operations``. It bounds the time for which one transaction delays all other commands.
    static var highestOperations: Int { 10_000 }
    /// The longest key, in bytes. The shortest is one byte.
    public static var keyBytes: Int { 32 << 10 }
    /// The longest value that any store can hold, in bytes. See ``requestBytes``.
    public static var valueBytes: Int { 10 << 20 }
    /// The bytes that each version of a key and each lease count for, beside key and value.
    public static var versionOverhead: Int { 64 }
    /// The maximum number of transactions around a nested one. It bounds the stack.
    static var depth: Int { 128 }
    /// The maximum number of keys that one command compares, filters, sorts or reads in the past. Every node does that
    /// work. A transaction in a query may visit a hundred times as many.
    ///
    /// A stored value of more than 256 bytes that is compared or sorted counts as 16 more keys, and one for each 256
    /// bytes. For a range in the past, each change of the store since its revision counts as a key. A deleted key
    /// counts four times if a later operation returns items, because the delete may then be rolled back.
    public static var visitedKeys: Int { 100_000 }
    /// The limit like ``visitedKeys`` for a query, which delays no commands.
    static var visitedKeysOfQuery: Int { 100 * visitedKeys }
    /// The maximum number of leases in a renewal or a list.
    public static var batchCount: Int { 10_000 }
    /// The size of the items in one page of a range. A single larger item is still returned.
    public static var pageBytes: Int { 1 << 20 }
    /// The allowed range of a lease's time to live. A shorter one is raised, and a longer one is rejected.
    public static var timeToLive: ClosedRange<Duration> { shortestTimeToLive ... .seconds(9_000_000_000) }
    /// The shortest time to live, so that a lease outlasts an election.
    static var shortestTimeToLive: Duration { .seconds(2) }

    /// Returns the size of the history that a store keeps when it has reached its size limit.
    static func keptHistory(of limit: Int) -> Int { limit / 16 }

    /// Returns whether a store is too large to grow.
    static func isFull(bytes: Int, historyBytes: Int, limit: Int) -> Bool {
        limit > 0 && bytes > limit && bytes - limit > min(historyBytes, keptHistory(of: limit))
    }

    /// Returns the nanoseconds that a lease gets if it asks for `wanted`.
    static func granted(_ wanted: Duration) throws(KeyValueError) -> Int64 {
        guard wanted <= timeToLive.upperBound else {
            throw KeyValueError(.timeToLiveTooLong, "a lease can live at most \(timeToLive.upperBound)")
        }
        return max(wanted, timeToLive.lowerBound).clampedNanoseconds
    }
}

/// The revisions, sizes and limits of a store.
public struct KeyValueStatus: Hashable, Sendable {
    /// The current revision.
    public var revision: Revision
    /// The oldest revision that can be read and watched; 0 if nothing was compacted.
    public var compactedRevision: Revision
    /// The number of keys.
    public var keys: Int
    /// The size of keys, history and leases, as ``KeyValueLimits`` counts it.
    public var bytes: Int
    /// The part of `bytes` that is replaced and deleted versions.
    public var historyBytes: Int
    /// The number of leases.
    public var leases: Int
    public var limits: KeyValueLimits

    /// Whether puts and grants are rejected because of ``KeyValueLimits/sizeBytes``.
    public var isOverLimit: Bool {
        KeyValueLimits.isFull(bytes: bytes, historyBytes: historyBytes, limit: limits.sizeBytes)
    }
}
