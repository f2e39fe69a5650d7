/// A change that sets the value and the lease of a key, new or not.
public struct PutRequest: Hashable, Sendable {
    public var key: [UInt8]
    public var value: [UInt8]
    /// The lease whose expiry or revocation deletes the key. Nil detaches the key from its lease.
    public var lease: LeaseID?
    /// Whether the result has the item before the put.
    public var returnsPrevious: Bool
    /// Whether the key keeps its value. The key must exist, and `value` must be empty.
    public var keepsValue = false
    /// Whether the key keeps its lease. The key must exist, and `lease` must be nil.
    public var keepsLease = false

    public init(key: [UInt8], value: [UInt8], lease: LeaseID? = nil, returnsPrevious: Bool = false) {
        self.key = key
        self.value = value
        self.lease = lease
        self.returnsPrevious = returnsPrevious
    }
}

/// The result of a ``PutRequest``.
public struct PutResult: Hashable, Sendable {
    /// The revision of the put.
    public var revision: Revision
    /// The item before the put, if it was asked for and existed.
    public var previous: KeyValueItem?

    public init(revision: Revision, previous: KeyValueItem? = nil) {
        self.revision = revision
        self.previous = previous
    }
}

/// A change that removes all keys in a span.
public struct DeleteRequest: Hashable, Sendable {
    public var span: KeySpan
    /// Whether the result has the removed items.
    public var returnsPrevious: Bool

    public init(_ span: KeySpan, returnsPrevious: Bool = false) {
        self.span = span
        self.returnsPrevious = returnsPrevious
    }
}

/// The result of a ``DeleteRequest``.
public struct DeleteResult: Hashable, Sendable {
    /// The revision of the store after the delete.
    public var revision: Revision
    /// The number of removed keys.
    public var deleted: Int
    /// The removed items in the order of their keys, if they were asked for.
    public var previous: [KeyValueItem]

    public init(revision: Revision, deleted: Int, previous: [KeyValueItem] = []) {
        self.revision = revision
        self.deleted = deleted
        self.previous = previous
    }
}
