// Moves the present keys from and to a store of another kind.

extension KeyValueMachine {
    /// Makes a store without history from the leases and items of another store.
    public struct Builder {
        private var machine = KeyValueMachine()

        /// The highest revision that is accepted. It leaves room for all later changes and restores.
        private static var highestRevision: Revision { KeySpace.highestRevision / 2 }

        public init() {}

        /// Returns whether an item with this key was added.
        public func contains(_ key: [UInt8]) -> Bool { machine.state.keys.find(key) != nil }

        /// Returns whether a lease was added.
        public func contains(_ lease: LeaseID) -> Bool { machine.state.leases[lease] != nil }

        /// Adds a lease. Its time begins at the store's first entry.
        public mutating func add(_ lease: LeaseID, timeToLive: Duration) throws(KeyValueError) {
            guard lease != 0, !contains(lease) else { throw KeyValueError(.leaseExists, "its number is 0, or repeats") }
            let time = try KeyValueLimits.granted(timeToLive)
            machine.state.leases.set(LeaseTable.Lease(id: lease, timeToLive: time, deadline: time))
            machine.renewsLeases = true
        }

        /// Adds an item with its version and its revisions. Add its lease first.
        ///
        /// A long value raises ``KeyValueLimits/requestBytes``, so that its owner can still replace it.
        public mutating func add(_ item: KeyValueItem) throws(KeyValueError) {
            guard !item.key.isEmpty else { throw .emptyKey }
            try KeyValueLimits.check(key: item.key.count)
            try KeyValueLimits.check(value: item.value.count)
            if let lease = item.lease, !contains(lease) { throw .leaseNotFound(lease) }
            guard item.version > 0, item.createRevision > 0, item.createRevision <= item.modRevision,
                item.modRevision <= Self.highestRevision
            else { throw KeyValueError(.malformed, "its version or its revisions are impossible") }
            var header = KeyVersion.Header()
            header.modRevision = item.modRevision
            header.createRevision = item.createRevision
            header.version = item.version
            header.lease = item.lease?.rawValue ?? 0
            guard item.key.withUnsafeBytes({ machine.state.load(header, key: $0, value: item.value) }) else {
                throw KeyValueError(.duplicateKey, "the key repeats")
            }
            guard item.value.count > machine.retention.limits.requestBytes else { return }
            let bytes = min((item.value.count >> 20 + 2) << 20, KeyValueLimits.valueBytes)
            machine.retention = Retention(limits: KeyValueLimits(requestBytes: bytes))
        }

        /// Returns the store. It is compacted at `revision`, or at that of the newest item if that is higher.
        public func finish(at revision: Revision) throws(KeyValueError) -> KeyValueMachine {
            guard revision <= Self.highestRevision else {
                throw KeyValueError(.futureRevision, "the revision \(revision) is above \(Self.highestRevision)")
            }
            var machine = machine
            machine.state.keys.jump(to: revision)
            return machine
        }
    }

    /// Returns all items in the order of their `modRevision`, and then of their keys.
    ///
    /// The collection needs 32 bytes for each key, and copies an item only when it is read. Later changes have no
    /// effect on it.
    public func itemsByRevision() -> some RandomAccessCollection<KeyValueItem> & Sendable {
        ItemsByRevision(state.keys.tree)
    }
}

// Sendable, because the views point into `tree`, and a node of a tree is never changed while it is shared.
private struct ItemsByRevision: RandomAccessCollection, @unchecked Sendable {
    private let tree: RowTree
    private let versions: [(revision: Revision, view: KeyVersion)]

    init(_ tree: RowTree) {
        var versions: [(revision: Revision, view: KeyVersion)] = []
        versions.reserveCapacity(tree.count)
        tree.scan(RowTree.Bounds()) { row in
            if !row.isTombstone { versions.append((KeyVersion(row).header.modRevision, KeyVersion(row))) }
            return true
        }
        versions.sort { $0.revision < $1.revision }
        self.tree = tree
        self.versions = versions
    }

    var startIndex: Int { 0 }
    var endIndex: Int { versions.count }

    subscript(index: Int) -> KeyValueItem { withExtendedLifetime(tree) { versions[index].view.item() } }
}
