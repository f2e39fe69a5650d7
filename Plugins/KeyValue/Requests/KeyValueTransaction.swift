/// Comparisons, and the operations that run if they all hold or if one does not, as one atomic step.
///
/// All comparisons, also nested ones, see the state before the transaction. The operations run in order, and a range
/// sees earlier changes. All changes have one revision. A branch must not put a key twice, or put a key that it
/// deletes. A transaction that is rejected changes nothing.
public struct KeyValueTransaction: Hashable, Sendable {
    public var comparisons: [KeyValueComparison]
    /// The operations that run if all comparisons hold.
    public var success: [KeyValueOperation]
    /// The operations that run otherwise.
    public var failure: [KeyValueOperation]

    public init(
        if comparisons: [KeyValueComparison] = [], then success: [KeyValueOperation] = [],
        else failure: [KeyValueOperation] = []
    ) {
        self.comparisons = comparisons
        self.success = success
        self.failure = failure
    }

    /// Whether both branches contain only ranges, so that the transaction can be a query.
    public var isReadOnly: Bool { success.allSatisfy(\.isReadOnly) && failure.allSatisfy(\.isReadOnly) }
}

/// A condition of a transaction. It must hold for each key in its span.
///
/// If the span has no key, a comparison of the value is false, and the other targets count as 0.
public struct KeyValueComparison: Hashable, Sendable {
    /// The part of an item that is compared, with the right side of the comparison.
    public enum Target: Hashable, Sendable {
        case version(Int64)
        case createRevision(Revision)
        case modRevision(Revision)
        case value([UInt8])
        case lease(LeaseID?)
    }

    /// The relation of the item's part to the right side.
    public enum Relation: UInt8, Hashable, Sendable, CaseIterable {
        case equal, greater, less, notEqual
    }

    public var span: KeySpan
    public var relation: Relation
    public var target: Target

    /// Creates a comparison, such as `KeyValueComparison(.key(name), .equal, to: .version(0))` for a missing key.
    public init(_ span: KeySpan, _ relation: Relation, to target: Target) {
        self.span = span
        self.relation = relation
        self.target = target
    }
}

/// A step of a transaction.
public enum KeyValueOperation: Hashable, Sendable {
    case range(RangeRequest)
    case put(PutRequest)
    case delete(DeleteRequest)
    case transaction(KeyValueTransaction)

    /// Returns the operation that reads one key.
    public static func get(key: [UInt8]) -> Self { .range(RangeRequest(.key(key))) }

    /// Returns the operation that sets one key.
    public static func put(key: [UInt8], value: [UInt8], lease: LeaseID? = nil) -> Self {
        .put(PutRequest(key: key, value: value, lease: lease))
    }

    /// Returns the operation that removes one key.
    public static func delete(key: [UInt8]) -> Self { .delete(DeleteRequest(.key(key))) }

    var isReadOnly: Bool {
        switch self {
        case .range: true
        case .put, .delete: false
        case .transaction(let inner): inner.isReadOnly
        }
    }
}

/// The result of a ``KeyValueOperation``. Its revision is the old one before the first change of the transaction, and
/// then the new one.
public enum OperationResult: Hashable, Sendable {
    case range(RangeResult)
    case put(PutResult)
    case delete(DeleteResult)
    case transaction(TransactionResult)
}

/// The result of a ``KeyValueTransaction``.
public struct TransactionResult: Hashable, Sendable {
    /// The revision of the store after the transaction.
    public var revision: Revision
    /// Whether all comparisons held.
    public var succeeded: Bool
    /// A result for each operation of the branch that ran.
    public var results: [OperationResult]

    public init(revision: Revision, succeeded: Bool, results: [OperationResult] = []) {
        self.revision = revision
        self.succeeded = succeeded
        self.results = results
    }
}
