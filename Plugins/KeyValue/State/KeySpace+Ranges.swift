import RaftCore

extension KeySpace {
    /// Reads a range whose revision is readable. Sees the changes of the running transaction.
    /// - Parameters:
    ///   - bytes: The size at which the items are cut. The first one is returned in any case.
    ///   - work: The work of the request so far. A sort adds the values that it reads again, which no estimate has.
    /// - Returns: The result, and the size of its items.
    func range(_ request: RangeRequest, cutAt bytes: Int, work: inout Int) throws -> (result: RangeResult, size: Int) {
        let revision = request.revision > 0 ? request.revision : .max
        var result = RangeResult(revision: pendingRevision)
        var size = 0
        var skip = request.skip

        func add(_ version: KeyVersion, value known: [UInt8]? = nil) throws -> Bool {
            guard skip <= 0 else {
                skip -= 1
                return true
            }
            let added = request.size(of: version)
            result.more = !result.items.isEmpty && (result.items.count == request.limit || size + added > bytes)
            guard !result.more else { return false }
            size += added
            result.items.append(version.item(value: request.keysOnly ? [] : try known ?? value(of: version)))
            return true
        }

        if request.span.isSingleKey {
            guard let version = find(request.span.key, at: revision) else { return (result, 0) }
            result.count = 1
            if !request.countOnly, request.admits(version) { _ = try add(version) }
            return (result, size)
        }
        try QueryCancellation.check()
        result.count = count(request.span, at: revision)
        guard !request.countOnly else { return (result, 0) }
        if request.sortTarget == .key {
            try scan(request.span, at: revision, isDescending: request.isDescending) {
                try !request.admits($0) || add($0)
            }
        } else {
            // One item after the page shows that there are more.
            let page = min(request.limit > 0 ? request.limit : .max, max(0, bytes) / KeyValueLimits.versionOverhead + 1)
            let needed = min(max(0, skip), result.count) + page + 1
            _ = try sorted(request, at: revision, count: needed, cutAt: bytes, work: &work).allSatisfy {
                try add($0.version, value: $0.value)
            }
        }
        return (result, size)
    }

    /// A version that is being sorted.
    private struct Entry {
        let number: Int64
        let place: Int
        let version: KeyVersion
        /// The value or its first bytes, in a sort by value.
        var prefix: [UInt8] = []

        /// The value, if `prefix` is all of it.
        var value: [UInt8]? { prefix.count == version.header.length ? prefix : nil }
    }

    /// The size of the values that a sort holds. Of further ones it holds the first bytes, and reads again at a tie.
    private static var sortedBytes: Int { 64 << 20 }

    /// Half the number of entries at which a sort by a number first looks for the end of its page.
    private static var firstSort: Int { 64 }

    private func compareValues(_ left: Entry, _ right: Entry, work: inout Int) throws -> Int {
        let common = min(left.prefix.count, right.prefix.count)
        let order = left.prefix[..<common].withUnsafeBytes { bytes in
            right.prefix[..<common].withUnsafeBytes { bytes.compare(to: $0) }
        }
        guard order == 0 else { return order }
        for entry in [left, right] where entry.value == nil {
            work += Self.work(ofReading: entry.version.header.length)
        }
        guard work <= KeyValueLimits.visitedKeysOfQuery else {
            throw KeyValueError(
                .tooManyKeys, "the request sorts too many long values with equal starts; set a lower limit")
        }
        let other = try right.value ?? value(of: right.version)
        return try (left.value ?? value(of: left.version)).withUnsafeBytes { $0.compare(to: other) }
    }

    /// Returns the number of sorted entries up to the first one that does not fit in a page; nil if all fit.
    ///
    /// No later entry can be needed, because further entries can only move the end of the page forward.
    private func countThroughCut(of entries: [Entry], for request: RangeRequest, at bytes: Int) -> Int? {
        var size = 0
        let page = entries.indices.dropFirst(max(0, request.skip))
        for position in page {
            size += request.size(of: entries[position].version)
            if size > bytes, position > page.startIndex { return position + 1 }
        }
        return nil
    }

    /// Returns views of the first `count` items in the order of the request, so that only those of one page are copied.
    /// - Parameter bytes: The size of the page. Items may be missing after the first one that exceeds it.
    private func sorted(_ request: RangeRequest, at revision: Revision, count: Int, cutAt bytes: Int, work: inout Int)
        throws -> [Entry]
    {
        let target = request.sortTarget
        let isDescending = request.isDescending
        var steps = 0
        func precedes(_ left: Entry, _ right: Entry) throws -> Bool {
            steps += 1
            if steps.isMultiple(of: 4096) { try QueryCancellation.check() }
            if left.number != right.number { return (left.number < right.number) != isDescending }
            if target == .value {
                let order = try compareValues(left, right, work: &work)
                if order != 0 { return (order < 0) != isDescending }
            }
            return left.place < right.place
        }

        var found: [Entry] = []
        var last: Entry?
        var place = 0
        var heldBytes = 0
        // `count` assumes the smallest items, so early sorts look for the real end of the page. But the comparisons of
        // values count as work, which decides the outcome of a command, so their number must not change (rule C10).
        var kept = target == .value ? count : min(count, Self.firstSort)
        try scan(request.span, at: revision) { version in
            guard request.admits(version) else { return true }
            let number =
                switch target {
                case .version: version.header.version
                case .createRevision: version.header.createRevision
                case .modRevision: version.header.modRevision
                case .key, .value: Int64(0)
                }
            place += 1
            var entry = Entry(number: number, place: place, version: version)
            if target == .value { entry.prefix = try value(of: version) }
            if let last, try precedes(last, entry) { return true }
            if heldBytes > Self.sortedBytes { entry.prefix = Array(entry.prefix.prefix(64)) }
            heldBytes += entry.prefix.count
            found.append(entry)
            guard found.count / 2 >= kept else { return true }
            try found.sort(by: precedes)
            let cut = target == .value ? nil : countThroughCut(of: found, for: request, at: bytes)
            let needed = min(count, cut ?? count)
            if needed <= found.count {
                found.removeLast(found.count - needed)
                last = found.last
                heldBytes = found.reduce(0) { $0 + $1.prefix.count }
            }
            kept = found.count
            return true
        }
        try found.sort(by: precedes)
        return Array(found.prefix(count))
    }

    /// Returns whether a comparison holds for each present key in its span.
    func holds(_ comparison: KeyValueComparison) throws -> Bool {
        if !comparison.span.isSingleKey { try QueryCancellation.check() }
        var holds = true
        var isEmpty = true
        try scan(comparison.span) { version in
            isEmpty = false
            holds = try comparison.holds(for: version, in: self)
            return holds
        }
        return isEmpty ? try comparison.holds(for: nil, in: self) : holds
    }
}

extension RangeRequest {
    /// Whether the request may visit all keys of its span, whatever its limit is.
    var visitsAllKeys: Bool {
        let isFiltered = minModRevision | maxModRevision | minCreateRevision | maxCreateRevision != 0
        return !countOnly && (isFiltered || sortTarget != .key || skip > 0)
    }

    fileprivate func size(of version: KeyVersion) -> Int { keysOnly ? version.sizeOfKey : version.size }

    fileprivate func admits(_ version: KeyVersion) -> Bool {
        let header = version.header
        return header.modRevision >= minModRevision && header.createRevision >= minCreateRevision
            && (maxModRevision == 0 || header.modRevision <= maxModRevision)
            && (maxCreateRevision == 0 || header.createRevision <= maxCreateRevision)
    }
}

extension KeyValueComparison {
    /// Returns whether the comparison must read a stored value of this length. Equality is decided by lengths first.
    func readsValue(ofLength length: Int) -> Bool {
        guard case .value(let value) = target else { return false }
        return relation == .less || relation == .greater || length == value.count
    }

    fileprivate func holds(for version: KeyVersion?, in keys: KeySpace) throws -> Bool {
        let header = version?.header ?? KeyVersion.Header()
        switch target {
        case .version(let number): return relation.holds(header.version, number)
        case .createRevision(let number): return relation.holds(header.createRevision, number)
        case .modRevision(let number): return relation.holds(header.modRevision, number)
        case .lease(let id): return relation.holds(header.lease, id?.rawValue ?? 0)
        case .value(let value):
            guard let version else { return false }
            guard readsValue(ofLength: header.length) else { return relation == .notEqual }
            let order =
                try version.inlineValue?.compare(to: value)
                ?? keys.value(of: version).withUnsafeBytes { $0.compare(to: value) }
            return relation.holds(Int64(order), 0)
        }
    }
}

extension KeyValueComparison.Relation {
    fileprivate func holds(_ left: Int64, _ right: Int64) -> Bool {
        switch self {
        case .equal: left == right
        case .greater: left > right
        case .less: left < right
        case .notEqual: left != right
        }
    }
}
