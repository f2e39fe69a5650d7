/// A point in the history of the keys. It is not a log index.
///
/// An empty store has revision 1. A command that changes at least one key raises it by 1, and all its changes have that
/// revision.
public typealias Revision = Int64

/// A key with its value and its place in the history.
public struct KeyValueItem: Hashable, Sendable {
    public var key: [UInt8]
    public var value: [UInt8]
    /// The revision that created the key. After a delete the key begins anew.
    public var createRevision: Revision
    /// The revision of the last put.
    public var modRevision: Revision
    /// The number of puts since the key was created, from 1.
    public var version: Int64
    /// The lease whose expiry or revocation deletes the key.
    public var lease: LeaseID?

    public init(
        key: [UInt8], value: [UInt8] = [], createRevision: Revision = 0, modRevision: Revision = 0, version: Int64 = 0,
        lease: LeaseID? = nil
    ) {
        self.key = key
        self.value = value
        self.createRevision = createRevision
        self.modRevision = modRevision
        self.version = version
        self.lease = lease
    }
}

/// A change of one key.
public struct KeyValueEvent: Hashable, Sendable {
    /// The kind of a change.
    public enum Kind: Hashable, Sendable {
        case put
        case delete
    }

    public var kind: Kind
    /// The item after a put. After a delete it has only `key` and `modRevision`.
    public var item: KeyValueItem
    /// The item before the change, if it was asked for and existed. Always nil at the compacted revision.
    public var previous: KeyValueItem?

    /// The revision of the change.
    public var revision: Revision { item.modRevision }

    /// The size of the items, as ``KeyValueLimits`` counts it.
    var size: Int {
        func size(of item: KeyValueItem) -> Int { KeyValueLimits.versionOverhead + item.key.count + item.value.count }
        return size(of: item) + (previous.map(size) ?? 0)
    }

    public init(_ kind: Kind, _ item: KeyValueItem, previous: KeyValueItem? = nil) {
        self.kind = kind
        self.item = item
        self.previous = previous
    }
}
