/// A node of a ``RowTree``: a leaf with rows, or an inner node with a child and its lowest possible key in each row.
///
/// `@unchecked Sendable`: a node is changed only through a tree that holds the only reference to it and to each node
/// above it. `isKnownUniquelyReferenced` verifies this for each node on the way down from the root. A node that two
/// trees share, and thus perhaps two threads, is copied and never changes again.
final class TreeNode: @unchecked Sendable {
    /// The maximum number of rows.
    static var capacity: Int { 32 }
    /// The minimum number of rows, except in the root.
    static var minimum: Int { capacity / 4 }

    /// The size of a node without its rows and children, about.
    static var objectBytes: Int { 64 }

    // Accesses to one node never overlap. So exclusivity needs no check at run time, which would cost much here.

    @exclusivity(unchecked) private(set) var rows: PackedRows
    /// The children of an inner node. Empty in leaves.
    @exclusivity(unchecked) private(set) var children: [TreeNode] = []
    /// The number of rows in the leaves below that are not tombstones.
    @exclusivity(unchecked) private(set) var count = 0
    /// No key below was created or deleted after this revision.
    @exclusivity(unchecked) private(set) var changedAt: Revision = 0

    /// Creates an empty leaf.
    init() { rows = PackedRows() }

    init(copying node: TreeNode) {
        rows = PackedRows(0..<node.rows.count, of: node.rows)
        children = node.children
        count = node.count
        changedAt = node.changedAt
    }

    /// Creates a root with two children.
    init(above lower: TreeNode, _ upper: TreeNode) {
        rows = PackedRows()
        count = lower.count + upper.count
        changedAt = max(lower.changedAt, upper.changedAt)
        insert(lower, at: 0)
        insert(upper, at: 1)
    }

    var isLeaf: Bool { children.isEmpty }
    var isOverfull: Bool { rows.count > Self.capacity }

    // MARK: Reading

    func find(_ key: UnsafeRawBufferPointer) -> Row? {
        guard isLeaf else { return children[child(for: key)].find(key) }
        let (index, isFound) = rows.search(key)
        return isFound ? rows[index] : nil
    }

    /// - Returns: False if `body` has stopped the scan.
    func scan(_ bounds: RowTree.Bounds, at revision: Revision, isDescending: Bool, _ body: (Row) throws -> Bool)
        rethrows -> Bool
    {
        if count == 0, changedAt <= revision { return true }
        let range = indices(in: bounds)
        for step in 0..<range.count {
            let index = isDescending ? range.upperBound - 1 - step : range.lowerBound + step
            let goesOn =
                try isLeaf
                ? body(rows[index])
                : children[index].scan(bounds.of(index, in: range), at: revision, isDescending: isDescending, body)
            guard goesOn else { return false }
        }
        return true
    }

    func count(_ bounds: RowTree.Bounds, at revision: Revision, existed: (Row) -> Bool) -> Int {
        if bounds.lower == nil, bounds.upper == nil, changedAt <= revision { return count }
        let range = indices(in: bounds)
        if isLeaf { return range.count { existed(rows[$0]) } }
        return range.reduce(0) { $0 + children[$1].count(bounds.of($1, in: range), at: revision, existed: existed) }
    }

    /// Returns the index of the child in which `key` belongs. The first child also takes keys below its own.
    private func child(for key: UnsafeRawBufferPointer) -> Int {
        let (index, isFound) = rows.search(key, from: 1)
        return isFound ? index : index - 1
    }

    /// Returns the rows that are within `bounds`, or the children that may have such rows.
    private func indices(in bounds: RowTree.Bounds) -> Range<Int> {
        let lower = bounds.lower.map { isLeaf ? rows.search($0).index : child(for: $0) } ?? 0
        let upper = bounds.upper.map { isLeaf ? rows.search($0).index : child(for: $0) + 1 } ?? rows.count
        return lower..<max(lower, upper)
    }

    // MARK: Writing (only where this node is referenced once)

    func edit(_ key: UnsafeRawBufferPointer, _ body: (inout PackedRows, Int, Bool) -> RowTree.Effect) -> RowTree.Effect
    {
        let effect: RowTree.Effect
        if isLeaf {
            let (index, isFound) = rows.search(key)
            effect = body(&rows, index, isFound)
        } else {
            let index = child(for: key)
            let child = uniqueChild(index)
            effect = child.edit(key, body)
            if child.isOverfull {
                insert(child.split(after: key), at: index + 1)
            } else if child.rows.count < Self.minimum {
                joinChildren(at: max(0, index - 1))
            }
        }
        count += effect.count
        changedAt = max(changedAt, effect.revision)
        return effect
    }

    /// Moves the upper rows to a new node, and returns that.
    /// - Parameter key: The key that was just added. Keys often come in order: if it is at the end, more rows stay.
    func split(after key: UnsafeRawBufferPointer?) -> TreeNode {
        let size = rows.count
        let isAtEnd = key.map { rows[size - 1].key.compare(to: $0) <= 0 } ?? false
        let kept = isAtEnd ? size - Self.minimum : size / 2
        let upper = TreeNode()
        upper.rows = PackedRows(kept..<size, of: rows)
        let lower = PackedRows(0..<kept, of: rows)
        rows = lower
        if isLeaf {
            upper.count = (0..<upper.rows.count).count { !upper.rows[$0].isTombstone }
        } else {
            upper.children = Array(children[kept...])
            children.removeSubrange(kept...)
            upper.count = upper.children.reduce(0) { $0 + $1.count }
        }
        upper.changedAt = changedAt
        count -= upper.count
        return upper
    }

    /// Joins the child at `index` with the next one. Splits them again if they are too large for one node.
    private func joinChildren(at index: Int) {
        let lower = uniqueChild(index)
        let upper = children.remove(at: index + 1)
        rows.remove(at: index + 1)
        lower.rows.append(0..<upper.rows.count, of: upper.rows)
        lower.children += upper.children
        lower.count += upper.count
        lower.changedAt = max(lower.changedAt, upper.changedAt)
        if lower.isOverfull { insert(lower.split(after: nil), at: index + 1) }
    }

    /// Returns the child at `index`. Copies it first if another tree shares it.
    @inline(__always)
    private func uniqueChild(_ index: Int) -> TreeNode {
        if !isKnownUniquelyReferenced(&children[index]) { children[index] = TreeNode(copying: children[index]) }
        return children[index]
    }

    private func insert(_ child: TreeNode, at index: Int) {
        rows.write(at: index, key: child.rows[0].key)
        children.insert(child, at: index)
    }
}

extension RowTree.Bounds {
    /// Returns the bounds that matter for one of the children in `range`: only the outer two can be cut.
    fileprivate func of(_ index: Int, in range: Range<Int>) -> Self {
        Self(lower: index == range.lowerBound ? lower : nil, upper: index == range.upperBound - 1 ? upper : nil)
    }
}
