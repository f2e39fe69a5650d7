/// A B+ tree of rows, sorted by their keys. Copies share their nodes, and a change copies only the path to one leaf.
///
/// Each node knows how many keys below it are not tombstones, and the last revision that changed this set. So a count
/// needs no visit of the leaves, and a scan passes over deleted keys, also at a past revision.
///
/// The shape of a tree depends on its past, and differs between nodes of a cluster. No result may depend on it.
struct RowTree: Sendable {
    /// The effect of an edit on the nodes above it.
    struct Effect {
        /// The change of the number of rows that are not tombstones.
        var count = 0
        /// The revision at which the key was created or deleted, or 0.
        var revision: Revision = 0
    }

    /// The keys from `lower` on that are below `upper`. Nil is no bound.
    struct Bounds {
        var lower: UnsafeRawBufferPointer?
        var upper: UnsafeRawBufferPointer?
    }

    /// A tree without rows that costs no allocation.
    static let empty = RowTree()

    private(set) var root = TreeNode()

    /// The number of rows that are not tombstones.
    var count: Int { root.count }

    /// Returns the row of a key. It is valid until the tree changes.
    func find(_ key: UnsafeRawBufferPointer) -> Row? { root.find(key) }

    /// Visits rows in order until `body` returns false. May leave out keys that did not exist at `revision`.
    func scan(_ bounds: Bounds, at revision: Revision = .max, isDescending: Bool = false, _ body: (Row) throws -> Bool)
        rethrows
    {
        _ = try root.scan(bounds, at: revision, isDescending: isDescending, body)
    }

    /// Returns the number of keys at `revision`. Asks `existed` for the rows about which the nodes cannot tell.
    func count(_ bounds: Bounds, at revision: Revision = .max, existed: (Row) -> Bool = { !$0.isTombstone }) -> Int {
        root.count(bounds, at: revision, existed: existed)
    }

    /// Lets `body` insert, replace or remove the row of `key`, at the given index of its leaf.
    mutating func edit(
        _ key: UnsafeRawBufferPointer, _ body: (inout PackedRows, _ index: Int, _ isFound: Bool) -> Effect
    ) {
        if !isKnownUniquelyReferenced(&root) { root = TreeNode(copying: root) }
        _ = root.edit(key, body)
        if root.isOverfull {
            root = TreeNode(above: root, root.split(after: key))
        } else if root.children.count == 1 {
            root = root.children[0]
        }
    }

    /// Sets the payload of a key to some numbers.
    mutating func set(_ key: [UInt8], to numbers: Int64...) {
        key.withUnsafeBytes { key in
            edit(key) { rows, index, isFound in
                let payload = rows.write(at: index, replacing: isFound, key: key, payloadBytes: 8 * numbers.count)
                for (place, number) in numbers.enumerated() { payload.store(number, at: 8 * place) }
                return Effect(count: isFound ? 0 : 1)
            }
        }
    }

    /// Removes a key that `set` has added.
    mutating func remove(_ key: [UInt8]) {
        key.withUnsafeBytes { key in
            edit(key) { rows, index, isFound in
                if isFound { rows.remove(at: index) }
                return Effect(count: isFound ? -1 : 0)
            }
        }
    }
}

extension KeySpan {
    /// Calls `body` with the bounds of the span.
    func withBounds<Result>(_ body: (RowTree.Bounds) throws -> Result) rethrows -> Result {
        try key.withUnsafeBytes { lower in
            guard let end else { return try body(RowTree.Bounds(lower: lower)) }
            return try end.withUnsafeBytes { try body(RowTree.Bounds(lower: lower, upper: $0)) }
        }
    }
}
