/// A map from spans to values, which finds the spans that contain a key in logarithmic time.
///
/// It is an AVL tree in the order of the first keys, in which each node knows the highest end below it. Clients choose
/// the spans, so the balance must not depend on chance. The nodes are in an array, and keep their indices.
struct SpanTree<Value: Sendable>: Sendable {
    typealias Index = Int

    private struct Node {
        var start: [UInt8]
        /// The first key after the span; nil for no end.
        var end: [UInt8]?
        var value: Value
        var left: Index?
        var right: Index?
        /// The number of nodes on the longest way down; 0 in a free node.
        var height = 1
        /// The node in this subtree whose span ends last.
        var farthest: Index
        /// Whether a span on the left ends above this one's start. Mostly none does, which saves a search the cache
        /// misses of looking there.
        var overlapsLeft = false
    }

    private var nodes: [Node] = []
    private var free: [Index] = []
    private var root: Index?

    var isEmpty: Bool { root == nil }
    var height: Int { height(of: root) }
    var indices: [Index] { nodes.indices.filter { nodes[$0].height > 0 } }

    subscript(index: Index) -> Value {
        get { nodes[index].value }
        _modify { yield &nodes[index].value }
    }

    /// The smallest span that contains all others; nil if the tree is empty.
    var bounds: KeySpan? {
        guard let root else { return nil }
        var first = root
        while let left = nodes[first].left { first = left }
        return KeySpan(key: nodes[first].start, rangeEnd: nodes[nodes[root].farthest].end ?? [0])
    }

    func bytesOfSpan(at index: Index) -> Int { nodes[index].start.count + (nodes[index].end?.count ?? 0) }

    // MARK: Searching

    func index(of span: KeySpan) -> Index? {
        let end = span.end
        var next = root
        while let node = next {
            let order = order(of: span.key, end, to: node)
            if order == 0 { return node }
            next = order < 0 ? nodes[node].left : nodes[node].right
        }
        return nil
    }

    /// Appends the spans that contain `key` to `found`.
    func find(_ key: UnsafeRawBufferPointer, into found: inout [Index]) {
        var next = root
        while let node = next {
            guard key.compare(to: nodes[node].start) >= 0 else {
                next = nodes[node].left
                continue
            }
            if nodes[node].overlapsLeft { findEnds(above: key, in: nodes[node].left, into: &found) }
            if ends(node, above: key) { found.append(node) }
            next = nodes[node].right
        }
    }

    /// Appends the spans of a subtree that end above `key`.
    private func findEnds(above key: UnsafeRawBufferPointer, in top: Index?, into found: inout [Index]) {
        var next = top
        while let node = next, ends(nodes[node].farthest, above: key) {
            findEnds(above: key, in: nodes[node].left, into: &found)
            if ends(node, above: key) { found.append(node) }
            next = nodes[node].right
        }
    }

    private func ends(_ node: Index, above key: UnsafeRawBufferPointer) -> Bool {
        nodes[node].end.map { key.compare(to: $0) < 0 } ?? true
    }

    /// Returns a negative number, zero or a positive one if a span sorts before, with or after that of `node`.
    private func order(of start: [UInt8], _ end: [UInt8]?, to node: Index) -> Int {
        let order = compare(start, nodes[node].start)
        return order != 0 ? order : compare(end, nodes[node].end)
    }

    // MARK: Changing

    /// Returns the index of a span. If the span is new, it gets `value`.
    mutating func insert(_ span: KeySpan, or value: Value) -> Index {
        if let known = index(of: span) { return known }
        let index = free.popLast() ?? nodes.count
        let node = Node(start: span.key, end: span.end, value: value, farthest: index)
        if index == nodes.count { nodes.append(node) } else { nodes[index] = node }
        root = link(index, into: root)
        return index
    }

    /// Removes a span. Its value stays in memory until its index is used again, or the tree is empty.
    mutating func remove(at index: Index) {
        root = unlink(index, from: root)
        nodes[index].start = []
        nodes[index].end = nil
        nodes[index].height = 0
        free.append(index)
        if root == nil { self = SpanTree() }
    }

    // These functions return the new top of the subtree.

    private mutating func link(_ node: Index, into top: Index?) -> Index {
        guard let top else { return node }
        if order(of: nodes[node].start, nodes[node].end, to: top) < 0 {
            nodes[top].left = link(node, into: nodes[top].left)
        } else {
            nodes[top].right = link(node, into: nodes[top].right)
        }
        return balance(top)
    }

    private mutating func unlink(_ node: Index, from top: Index?) -> Index? {
        guard let top else { return nil }
        if top == node {
            guard var successor = nodes[top].right else { return nodes[top].left }
            while let left = nodes[successor].left { successor = left }
            nodes[successor].right = unlink(successor, from: nodes[top].right)
            nodes[successor].left = nodes[top].left
            return balance(successor)
        }
        if order(of: nodes[node].start, nodes[node].end, to: top) < 0 {
            nodes[top].left = unlink(node, from: nodes[top].left)
        } else {
            nodes[top].right = unlink(node, from: nodes[top].right)
        }
        return balance(top)
    }

    private mutating func balance(_ top: Index) -> Index {
        if balanceFactor(of: top) > 1, let child = nodes[top].left {
            if balanceFactor(of: child) < 0 { nodes[top].left = rotateLeft(child) }
            return rotateRight(top)
        }
        if balanceFactor(of: top) < -1, let child = nodes[top].right {
            if balanceFactor(of: child) > 0 { nodes[top].right = rotateRight(child) }
            return rotateLeft(top)
        }
        return update(top)
    }

    private mutating func rotateRight(_ top: Index) -> Index {
        guard let child = nodes[top].left else { return top }
        nodes[top].left = nodes[child].right
        nodes[child].right = update(top)
        return update(child)
    }

    private mutating func rotateLeft(_ top: Index) -> Index {
        guard let child = nodes[top].right else { return top }
        nodes[top].right = nodes[child].left
        nodes[child].left = update(top)
        return update(child)
    }

    /// Computes the fields of a node that depend on its children.
    private mutating func update(_ top: Index) -> Index {
        let left = nodes[top].left.map { nodes[$0].farthest }
        let right = nodes[top].right.map { nodes[$0].farthest }
        var farthest = top
        if let left, compare(nodes[left].end, nodes[farthest].end) > 0 { farthest = left }
        if let right, compare(nodes[right].end, nodes[farthest].end) > 0 { farthest = right }
        nodes[top].farthest = farthest
        nodes[top].overlapsLeft = left.map { compare(nodes[$0].end, nodes[top].start) > 0 } ?? false
        nodes[top].height = 1 + max(height(of: nodes[top].left), height(of: nodes[top].right))
        return top
    }

    private func height(of node: Index?) -> Int { node.map { nodes[$0].height } ?? 0 }
    private func balanceFactor(of node: Index) -> Int { height(of: nodes[node].left) - height(of: nodes[node].right) }

    /// Compares two keys as unsigned bytes. Nil is above all keys.
    private func compare(_ key: [UInt8]?, _ other: [UInt8]?) -> Int {
        guard let key, let other else { return (key == nil ? 1 : 0) - (other == nil ? 1 : 0) }
        return key.withUnsafeBytes { $0.compare(to: other) }
    }
}
