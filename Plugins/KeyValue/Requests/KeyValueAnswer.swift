/// The answer to a ``KeyValueQuery``.
///
/// Later releases may add cases, so a `switch` needs a `default`.
#if hasAttribute(nonexhaustive)
@nonexhaustive
#endif
public enum KeyValueAnswer: Hashable, Sendable {
    case range(RangeResult)
    case transaction(TransactionResult)
    /// The lease, or nil if it does not exist.
    case lease(KeyValueLease?, revision: Revision)
    /// The numbers of leases, and whether there are more.
    case leases([LeaseID], more: Bool, revision: Revision)
    case status(KeyValueStatus)
    case watch(WatchUpdate)

    /// The value of the first item of a range. Nil if there is no item, and for other answers.
    public var value: [UInt8]? {
        guard case .range(let result) = self else { return nil }
        return result.items.first?.value
    }
}
