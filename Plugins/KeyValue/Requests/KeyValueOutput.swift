/// The output of a ``KeyValueCommand``.
public enum KeyValueOutput: Hashable, Sendable {
    case put(PutResult)
    case delete(DeleteResult)
    case transaction(TransactionResult)
    /// The new lease, with the time to live that it really has.
    case granted(KeyValueLease, revision: Revision)
    /// The time to live of each renewed lease, in the order of the command. Nil for a lease that has ended.
    case renewed([Duration?], revision: Revision)
    /// The command was applied, and has no other result.
    case done(revision: Revision)
    /// The restore is running, and expects the chunk with this number next.
    case restoring(next: UInt32)
    /// The restore has replaced the keys. `before` is the number of keys before it, `after` the number of keys now.
    case restored(before: UInt64, after: UInt64)
    /// No restore with this number is running. Another one may have replaced it. Nothing was changed.
    case noRestoration

    /// The revision of the store after the command. Nil for the outputs of a restore.
    public var revision: Revision? {
        switch self {
        case .put(let result): result.revision
        case .delete(let result): result.revision
        case .transaction(let result): result.revision
        case .granted(_, let revision), .renewed(_, let revision), .done(let revision): revision
        case .restoring, .restored, .noRestoration: nil
        }
    }
}
