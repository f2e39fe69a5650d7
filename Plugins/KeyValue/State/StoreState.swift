/// The content of a store: its keys and its leases. It keeps the two in agreement.
///
/// Its functions expect requests that were checked, and leave it to the caller to commit the revision.
struct StoreState: Sendable {
    var keys = KeySpace()
    var leases = LeaseTable()

    /// The size of the keys that a delete copies at a time. A copy of all could take as much memory as the store.
    private static var deletedAtOnce: Int { 256 << 10 }

    /// The size, as ``KeyValueLimits`` counts it.
    var bytes: Int { keys.presentBytes + keys.historyBytes + leases.count * KeyValueLimits.versionOverhead }

    /// Throws if the store is too large to grow.
    func checkQuota(_ limit: Int) throws(KeyValueError) {
        guard KeyValueLimits.isFull(bytes: bytes, historyBytes: keys.historyBytes, limit: limit) else { return }
        throw KeyValueError(
            .storeFull, "the store has \(bytes) bytes, and its limit is \(limit); delete keys or raise the limit")
    }

    /// Throws if the present state does not allow a put.
    func check(_ put: PutRequest, sizeLimit: Int) throws(KeyValueError) {
        try checkQuota(sizeLimit)
        if let id = put.lease, id != 0, leases[id] == nil { throw .leaseNotFound(id) }
        if put.keepsValue || put.keepsLease, keys.find(put.key) == nil {
            throw KeyValueError(.keyNotFound, "the key does not exist, so it has no value or lease to keep")
        }
    }

    mutating func put(_ put: PutRequest) throws -> PutResult {
        let needsValue = put.returnsPrevious || put.keepsValue
        var old: KeyValueItem?
        if needsValue || put.keepsLease, let version = keys.find(put.key) {
            old = version.item(value: needsValue ? try keys.value(of: version) : [])
        }
        let lease = put.keepsLease ? old?.lease : LeaseID(stored: put.lease?.rawValue ?? 0)
        write(put.key, value: put.keepsValue ? old?.value ?? [] : put.value, lease: lease)
        return PutResult(revision: keys.pendingRevision, previous: put.returnsPrevious ? old : nil)
    }

    /// - Parameter budget: The size of the items that may still be returned. If they are larger, nothing is deleted.
    mutating func delete(_ delete: DeleteRequest, budget: inout Int) throws -> DeleteResult {
        var previous: [KeyValueItem] = []
        if delete.returnsPrevious {
            try keys.scan(delete.span) { version in
                budget -= version.size
                guard budget >= 0 else { throw KeyValueError.resultTooLarge }
                previous.append(try keys.item(of: version))
                return true
            }
        }
        var deleted = 0
        var bytes: Int
        repeat {
            var found: [[UInt8]] = []
            bytes = 0
            keys.scan(delete.span) { version in
                found.append([UInt8](version.row.key))
                bytes += version.sizeOfKey
                return bytes < Self.deletedAtOnce
            }
            for key in found { write(key, value: nil, lease: nil) }
            deleted += found.count
        } while bytes >= Self.deletedAtOnce
        return DeleteResult(revision: keys.pendingRevision, deleted: deleted, previous: previous)
    }

    /// Revokes a lease, and deletes its keys in a revision of their own.
    /// - Returns: The number of deleted keys.
    @discardableResult
    mutating func revoke(_ id: LeaseID) -> Int {
        var deleted = 0
        while case let attached = leases.keys(of: id, cutAt: Self.deletedAtOnce), !attached.isEmpty {
            for key in attached { write(key, value: nil, lease: nil) }
            deleted += attached.count
        }
        leases.remove(id)
        keys.commit()
        return deleted
    }

    /// Loads the keys from their segments, and attaches them to their leases.
    mutating func load() throws {
        try keys.load()
        guard leases.count > 0 else { return }
        keys.tree.scan(RowTree.Bounds()) { row in
            if let id = LeaseID(stored: KeyVersion(row).header.lease) {
                leases.move([UInt8](row.key), from: nil, to: id)
            }
            return true
        }
    }

    /// Sets a key, or deletes an existing one if `value` is nil.
    mutating func write(_ key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer?, lease: LeaseID?) {
        let old = keys.write(key, value: value, lease: lease)
        if old != lease { leases.move([UInt8](key), from: old, to: lease) }
    }

    private mutating func write(_ key: [UInt8], value: [UInt8]?, lease: LeaseID?) {
        key.withUnsafeBytes { key in
            guard let value else { return write(key, value: nil, lease: lease) }
            value.withUnsafeBytes { write(key, value: $0, lease: lease) }
        }
    }
}
