/// A question to the key-value store. Its answer is the ``KeyValueAnswer`` of the same name.
///
/// Later releases may add cases, so a `switch` needs a `default`.
#if hasAttribute(nonexhaustive)
@nonexhaustive
#endif
public enum KeyValueQuery: Hashable, Sendable {
    /// Reads one page of a range.
    case range(RangeRequest)
    /// Runs a transaction that has only ranges.
    case transaction(KeyValueTransaction)
    /// Describes a lease.
    case lease(LeaseID, withKeys: Bool)
    /// Lists one page of the leases, in the order of their numbers. For the next page, pass the last one as `after`.
    case leases(after: LeaseID?)
    /// Returns the numbers that describe the store.
    case status
    /// Follows the changes of keys, in a stream. A single query gets only the first update.
    case watch(WatchRequest)

    /// Returns the query that reads one key. ``KeyValueAnswer/value`` has the value.
    public static func get(key: [UInt8]) -> Self { .range(RangeRequest(.key(key))) }
}
