#if Etcd
import RaftKeyValue

/// The watchers by their spans. It finds those of a key without visiting the others.
struct SpanIndex {
    /// The watchers of one span.
    final class Group {
        let span: KeySpan
        fileprivate let end: [UInt8]?
        fileprivate(set) var watchers: [Watcher] = []
        /// The events of the span in the page that is being distributed.
        var events: [PBEvent] = []

        fileprivate init(_ span: KeySpan) {
            self.span = span
            end = span.end
        }
    }

    private(set) var groups: [KeySpan: Group] = [:]
    /// The groups with more than one key, by their first key. They form a search tree: the middle one of a range of
    /// positions is the root of that range. Changes only append to it; the next search sorts it and drops the empty
    /// groups, so that opening or closing many watches takes linear time.
    private var ranges: [Group] = []
    /// For each root, the position in its range whose span ends last. Empty after a change.
    private var farthest: [Int] = []
    /// The memory of the empty groups in `ranges`.
    private var emptyBytes = 0

    var isEmpty: Bool { groups.isEmpty }

    mutating func insert(_ watcher: Watcher) {
        let group = groups[watcher.span] ?? Group(watcher.span)
        watcher.position = group.watchers.count
        group.watchers.append(watcher)
        guard group.watchers.count == 1 else { return }
        groups[group.span] = group
        guard !group.span.isSingleKey else { return }
        ranges.append(group)
        farthest = []
    }

    mutating func remove(_ watcher: Watcher) {
        guard let position = watcher.position.take(), let group = groups[watcher.span] else { return }
        let last = group.watchers.removeLast()
        if last !== watcher {
            group.watchers[position] = last
            last.position = position
        }
        guard group.watchers.isEmpty else { return }
        groups[group.span] = nil
        guard !group.span.isSingleKey else { return }
        farthest = []
        emptyBytes += watcher.bytes
        if emptyBytes > 4 << 20 { dropEmptyGroups() }
    }

    private mutating func dropEmptyGroups() {
        ranges.removeAll { $0.watchers.isEmpty }
        emptyBytes = 0
    }

    /// Appends the groups whose spans contain `key`.
    mutating func findGroups(of key: [UInt8], into found: inout [Group]) {
        if let group = groups[.key(key)] { found.append(group) }
        if farthest.isEmpty, !ranges.isEmpty {
            dropEmptyGroups()
            ranges.sort { $0.span.key.lexicographicallyPrecedes($1.span.key) }
            farthest = Array(ranges.indices)
            if !ranges.isEmpty { _ = findFarthest(in: ranges.indices) }
        }
        search(ranges.indices, for: key, into: &found)
    }

    private func search(_ positions: Range<Int>, for key: [UInt8], into found: inout [Group]) {
        guard !positions.isEmpty else { return }
        let root = positions.lowerBound + positions.count / 2
        if let end = ranges[farthest[root]].end, !key.lexicographicallyPrecedes(end) { return }
        search(positions.lowerBound..<root, for: key, into: &found)
        guard !key.lexicographicallyPrecedes(ranges[root].span.key) else { return }
        if ranges[root].span.contains(key) { found.append(ranges[root]) }
        search(root + 1..<positions.upperBound, for: key, into: &found)
    }

    private mutating func findFarthest(in positions: Range<Int>) -> Int {
        let root = positions.lowerBound + positions.count / 2
        for side in [positions.lowerBound..<root, root + 1..<positions.upperBound] where !side.isEmpty {
            let other = findFarthest(in: side)
            guard let end = ranges[farthest[root]].end else { continue }
            if ranges[other].end.map(end.lexicographicallyPrecedes) ?? true { farthest[root] = other }
        }
        return farthest[root]
    }
}
#endif
