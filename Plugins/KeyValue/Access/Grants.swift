/// The permissions of one role, and the keys that they cover together.
struct Grants: Sendable {
    enum Use { case read, write }

    /// The keys from `start` on that are below `end`. Nil is no end.
    struct Interval {
        let start: [UInt8]
        var end: [UInt8]?
    }

    /// The permissions in the order of their first keys.
    let permissions: [KeyValuePermission]
    /// Intervals in order, which neither overlap nor touch.
    private let readable: [Interval]
    private let writable: [Interval]

    init(_ unsorted: [KeyValuePermission]) {
        // The sort is stable, so all members get the same order.
        permissions = unsorted.sorted { $0.span.key.lexicographicallyPrecedes($1.span.key) }
        readable = Self.union(of: permissions.filter { $0.kind != .write })
        writable = Self.union(of: permissions.filter { $0.kind != .read })
    }

    /// The size, as ``KeyValueAccess/maximumBytes`` counts it.
    var bytes: Int {
        let keys = permissions.reduce(0) { $0 + $1.span.key.count + $1.span.rangeEnd.count }
        return keys + KeyValueAccess.overhead * (1 + permissions.count)
    }

    /// Returns the interval that allows the use of a key, if there is one.
    func interval(to use: Use, _ key: UnsafeRawBufferPointer) -> Interval? {
        let intervals = use == .read ? readable : writable
        var low = 0
        var high = intervals.count
        while low < high {
            let middle = (low + high) / 2
            if key.compare(to: intervals[middle].start) >= 0 { low = middle + 1 } else { high = middle }
        }
        guard low > 0 else { return nil }
        if let end = intervals[low - 1].end, key.compare(to: end) >= 0 { return nil }
        return intervals[low - 1]
    }

    private static func union(of sorted: [KeyValuePermission]) -> [Interval] {
        var intervals: [Interval] = []
        for span in sorted.map(\.span) where !span.isEmpty {
            if let last = intervals.last {
                guard let end = last.end else { break }
                if !end.lexicographicallyPrecedes(span.key) {
                    if span.contains(end) { intervals[intervals.count - 1].end = span.end }
                    continue
                }
            }
            intervals.append(Interval(start: span.key, end: span.end))
        }
        return intervals
    }
}
