/// The output of a ``KeyValueCommand``.
///
/// Later releases may add cases, so a `switch` needs a `default`.
#if hasAttribute(nonexhaustive)
@nonexhaustive
#endif
public enum KeyValueOutput: Hashable, Sendable {
    case put(PutResult)
    case delete(DeleteResult)
    case transaction(TransactionResult)
    /// The new lease, with the time to live that it really has.
    case granted(KeyValueLease, revision: Revision)
    /// The time to live of each renewed lease, in the order of the command. Nil for a lease that has expired or was
    /// revoked.
    case renewed([Duration?], revision: Revision)
    /// The command was applied, and has no other result.
    case done(revision: Revision)

    /// The revision of the store after the command.
    public var revision: Revision {
        switch self {
        case .put(let result): result.revision
        case .delete(let result): result.revision
        case .transaction(let result): result.revision
        case .granted(_, let revision), .renewed(_, let revision), .done(let revision): revision
        }
    }
}
