/// The keys from `start` on that are below `end`.
struct KeyInterval: Hashable, Sendable {
    var start: [UInt8]
    /// Nil for no end.
    var end: [UInt8]?
}

/// A set of intervals that finds those with a given key in logarithmic time.
///
/// It is an AVL tree in the order of the starts, in which each node knows the highest end below it. Clients choose the
/// intervals, so the balance must not depend on chance.
struct IntervalTree: ~Copyable {
    private final class Node {
        let interval: KeyInterval
        // Unchecked, because the tree has one owner, and no access to a node overlaps another one.
        @exclusivity(unchecked) var left: Node?
        @exclusivity(unchecked) var right: Node?
        @exclusivity(unchecked) var height = 1
        /// The highest end in this subtree; nil for no end.
        @exclusivity(unchecked) var reach: [UInt8]?
        /// Whether an interval on the left ends above this one's start. Mostly none does, which saves a search the
        /// cache misses of looking there.
        @exclusivity(unchecked) var overlapsLeft = false

        init(_ interval: KeyInterval) {
            self.interval = interval
            reach = interval.end
        }

        var tilt: Int { (left?.height ?? 0) - (right?.height ?? 0) }

        func update() -> Node {
            height = 1 + max(left?.height ?? 0, right?.height ?? 0)
            reach = interval.end
            overlapsLeft = left.map { isBelow(interval.start, $0.reach) } ?? false
            if let left, isBelow(reach, left.reach) { reach = left.reach }
            if let right, isBelow(reach, right.reach) { reach = right.reach }
            return self
        }

        func rotatedRight() -> Node {
            guard let top = left else { return self }
            left = top.right
            top.right = update()
            return top.update()
        }

        func rotatedLeft() -> Node {
            guard let top = right else { return self }
            right = top.left
            top.left = update()
            return top.update()
        }

        func balanced() -> Node {
            if tilt > 1 {
                if let child = left, child.tilt < 0 { left = child.rotatedLeft() }
                return rotatedRight()
            }
            if tilt < -1 {
                if let child = right, child.tilt > 0 { right = child.rotatedRight() }
                return rotatedLeft()
            }
            return update()
        }

        func comesAfter(_ other: KeyInterval) -> Bool {
            other.start == interval.start ? isBelow(other.end, interval.end) : isBelow(other.start, interval.start)
        }
    }

    private var root: Node?

    /// The number of nodes on the longest way from the root.
    var height: Int { root?.height ?? 0 }

    mutating func insert(_ interval: KeyInterval) { root = Self.inserting(interval, into: root) }

    mutating func remove(_ interval: KeyInterval) { root = Self.removing(interval, from: root) }

    /// Appends the intervals that contain `key` to `found`. It may leave some out once `found` has `limit` elements.
    func find(_ key: [UInt8], into found: inout [KeyInterval], limit: Int = .max) {
        var next = root
        while let node = next {
            if isBelow(key, node.interval.start) {
                next = node.left
            } else {
                if node.overlapsLeft { Self.findEnds(above: key, below: node.left, into: &found, limit: limit) }
                if isBelow(key, node.interval.end) { found.append(node.interval) }
                next = node.right
            }
        }
    }

    /// Appends the intervals of a subtree that end above `key`.
    private static func findEnds(above key: [UInt8], below top: Node?, into found: inout [KeyInterval], limit: Int) {
        var next = top
        while let node = next, found.count < limit, isBelow(key, node.reach) {
            findEnds(above: key, below: node.left, into: &found, limit: limit)
            if isBelow(key, node.interval.end) { found.append(node.interval) }
            next = node.right
        }
    }

    private static func inserting(_ interval: KeyInterval, into node: Node?) -> Node {
        guard let node else { return Node(interval) }
        if node.comesAfter(interval) {
            node.left = inserting(interval, into: node.left)
        } else if interval != node.interval {
            node.right = inserting(interval, into: node.right)
        }
        return node.balanced()
    }

    private static func removing(_ interval: KeyInterval, from node: Node?) -> Node? {
        guard let node else { return nil }
        if node.comesAfter(interval) {
            node.left = removing(interval, from: node.left)
        } else if interval != node.interval {
            node.right = removing(interval, from: node.right)
        } else {
            guard var successor = node.right else { return node.left }
            while let left = successor.left { successor = left }
            let top = Node(successor.interval)
            top.left = node.left
            top.right = removing(successor.interval, from: node.right)
            return top.balanced()
        }
        return node.balanced()
    }
}

/// Compares two keys as unsigned bytes. Nil is above all keys.
private func isBelow(_ key: [UInt8]?, _ other: [UInt8]?) -> Bool {
    guard let key else { return false }
    guard let other else { return true }
    let common = min(key.count, other.count)
    // Clients choose the keys, and may give them a long common beginning. It is skipped in words.
    var start = 0
    key.withUnsafeBytes { key in
        other.withUnsafeBytes { other in
            while start + 8 <= common,
                key.loadUnaligned(fromByteOffset: start, as: UInt64.self)
                    == other.loadUnaligned(fromByteOffset: start, as: UInt64.self)
            {
                start += 8
            }
        }
    }
    for position in start..<common where key[position] != other[position] {
        return key[position] < other[position]
    }
    return key.count < other.count
}
