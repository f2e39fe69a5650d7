public import RaftCore

// Moves the present keys from and to a store of another kind.

extension KeyValueMachine {
    /// Makes a store without history from the leases and items of another store.
    @_documentation(visibility: internal)
    public struct Builder {
        private var machine = KeyValueMachine()

        /// The highest revision that is accepted. It leaves headroom for all later changes and restores.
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
        /// - Parameters:
        ///   - item: The item, whose key must be new.
        ///   - reference: A few bytes to store in place of the value, so that it needs no memory. Give one for all
        ///     items or for none, and use ``KeyValueMachine/snapshot(resolvingValues:)``.
        public mutating func add(_ item: KeyValueItem, reference: [UInt8]? = nil) throws(KeyValueError) {
            guard !item.key.isEmpty else { throw .emptyKey }
            try KeyValueLimits.check(key: item.key.count)
            try KeyValueLimits.check(value: item.value.count)
            if let lease = item.lease, !contains(lease) { throw .leaseNotFound(lease) }
            guard item.version > 0, item.createRevision > 0, item.createRevision <= item.modRevision,
                item.modRevision <= Self.highestRevision
            else { throw KeyValueError(.malformed, "its version or its revisions are impossible") }
            guard !contains(item.key) else { throw KeyValueError(.duplicateKey, "the key repeats") }
            var stored = item
            stored.value = reference ?? item.value
            machine.state.keys.add(importing: stored)
            machine.state.leases.move(item.key, from: nil, to: item.lease)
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
            machine.state.keys.finishImport(at: revision)
            return machine
        }
    }

    /// Returns the snapshot of a store from a ``Builder``, with the real values in place of their references.
    /// - Parameter resolve: Returns the value for a key and its reference, while the snapshot is written.
    @_documentation(visibility: internal)
    public func snapshot(
        resolvingValues resolve: @escaping @Sendable (_ key: [UInt8], _ reference: [UInt8]) throws -> [UInt8]
    ) -> any SnapshotView {
        precondition(state.keys.history.first == state.keys.history.end, "the store has changed since it was built")
        return ResolvingSnapshot(machine: self, resolve: resolve)
    }

    private struct ResolvingSnapshot: SnapshotView {
        let machine: KeyValueMachine
        let resolve: @Sendable ([UInt8], [UInt8]) throws -> [UInt8]

        func write(to sink: SnapshotSink) throws {
            try KeyValueSnapshot(machine: machine).write(to: sink) { visit in
                try machine.state.keys.forEachLiveRow { position, change, reference in
                    let value = try resolve([UInt8](change.row.key), [UInt8](reference))
                    try change.withLength(value.count) { change in
                        try value.withUnsafeBytes { try visit(position, change, $0) }
                    }
                }
            }
        }
    }

    /// Returns all items in the order of their `modRevision`, and then of their keys.
    @_documentation(visibility: internal)
    public func itemsByRevision() -> ItemsByRevision { ItemsByRevision(state.keys) }

    /// The items of a store in the order of their revisions.
    ///
    /// It needs 24 bytes for each key, and reads a value only when asked. Later changes have no effect on it.
    @_documentation(visibility: internal)
    public struct ItemsByRevision: @unchecked Sendable {
        // Sendable, because the views point into `keys`, and a node of a tree is never changed while it is shared.
        private let keys: KeySpace
        private var versions: [(revision: Revision, view: KeyVersion)] = []

        fileprivate init(_ keys: KeySpace) {
            self.keys = keys
            versions.reserveCapacity(keys.tree.count)
            keys.scan(.all) { version in
                versions.append((version.header.modRevision, version))
                return true
            }
            versions.sort { $0.revision < $1.revision }
        }

        /// The number of items.
        public var count: Int { versions.count }

        /// Returns the `modRevision` of the item at an index below ``count``.
        public func modRevision(at index: Int) -> Revision { versions[index].revision }

        /// Returns the item at an index below ``count``.
        /// - Throws: `StorageError` code `corrupt` if its value cannot be read.
        public func item(at index: Int) throws -> KeyValueItem {
            try withExtendedLifetime(keys) { try keys.item(of: versions[index].view) }
        }
    }
}
