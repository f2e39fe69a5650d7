extension KeySpace {
    /// Reads a range whose revision is readable. Sees the changes of the running transaction.
    /// - Parameter bytes: The size at which the items are cut. The first one is returned in any case.
    /// - Returns: The result, and the size of its items.
    func range(_ request: RangeRequest, cutAt bytes: Int) -> (result: RangeResult, size: Int) {
        let revision = request.revision > 0 ? request.revision : .max
        var result = RangeResult(revision: pendingRevision)
        var size = 0
        var skip = request.skip

        func add(_ version: KeyVersion) -> Bool {
            guard skip <= 0 else {
                skip -= 1
                return true
            }
            let added = request.keysOnly ? version.sizeOfKey : version.size
            result.more = !result.items.isEmpty && (result.items.count == request.limit || size + added > bytes)
            guard !result.more else { return false }
            size += added
            result.items.append(version.item(withValue: !request.keysOnly))
            return true
        }

        if request.span.isSingleKey {
            guard let version = find(request.span.key, at: revision) else { return (result, 0) }
            result.count = 1
            if !request.countOnly, request.admits(version) { _ = add(version) }
            return (result, size)
        }
        result.count = count(request.span, at: revision)
        guard !request.countOnly else { return (result, 0) }
        if request.sortTarget == .key {
            scan(request.span, at: revision, isDescending: request.isDescending) { !request.admits($0) || add($0) }
        } else {
            // One item after the page shows that there are more.
            let page = min(request.limit > 0 ? request.limit : .max, max(0, bytes) / KeyValueLimits.versionOverhead + 1)
            let needed = min(max(0, skip), result.count) + page + 1
            _ = sorted(request, at: revision, count: needed).allSatisfy(add)
        }
        return (result, size)
    }

    /// Returns views of the first `count` items in the order of the request, so that only those of one page are copied.
    private func sorted(_ request: RangeRequest, at revision: Revision, count: Int) -> [KeyVersion] {
        typealias Entry = (number: Int64, place: Int, version: KeyVersion)
        let target = request.sortTarget
        let isDescending = request.isDescending
        func precedes(_ left: Entry, _ right: Entry) -> Bool {
            if left.number != right.number { return (left.number < right.number) != isDescending }
            if target == .value {
                let order = left.version.withValue { value in right.version.withValue { value.compare(to: $0) } }
                if order != 0 { return (order < 0) != isDescending }
            }
            return left.place < right.place
        }

        var found: [Entry] = []
        var last: Entry?
        var place = 0
        scan(request.span, at: revision) { version in
            guard request.admits(version) else { return true }
            let number =
                switch target {
                case .version: version.header.version
                case .createRevision: version.header.createRevision
                case .modRevision: version.header.modRevision
                case .key, .value: Int64(0)
                }
            place += 1
            if let last, precedes(last, (number, place, version)) { return true }
            found.append((number, place, version))
            if found.count / 2 >= count {
                found.sort(by: precedes)
                found.removeLast(found.count - count)
                last = found.last
            }
            return true
        }
        found.sort(by: precedes)
        return found.prefix(count).map(\.version)
    }

    /// Returns whether a comparison holds for each present key in its span.
    func holds(_ comparison: KeyValueComparison) -> Bool {
        var holds = true
        var isEmpty = true
        scan(comparison.span) { version in
            isEmpty = false
            holds = comparison.holds(for: version)
            return holds
        }
        return isEmpty ? comparison.holds(for: nil) : holds
    }
}

extension RangeRequest {
    /// Whether the request may visit all keys of its span, whatever its limit is.
    var visitsAllKeys: Bool {
        let isFiltered = minModRevision | maxModRevision | minCreateRevision | maxCreateRevision != 0
        return !countOnly && (isFiltered || sortTarget != .key || skip > 0)
    }

    fileprivate func admits(_ version: KeyVersion) -> Bool {
        let header = version.header
        return header.modRevision >= minModRevision && header.createRevision >= minCreateRevision
            && (maxModRevision == 0 || header.modRevision <= maxModRevision)
            && (maxCreateRevision == 0 || header.createRevision <= maxCreateRevision)
    }
}

extension KeyValueComparison {
    fileprivate func holds(for version: KeyVersion?) -> Bool {
        let header = version?.header ?? KeyVersion.Header()
        switch target {
        case .version(let number): return relation.holds(header.version, number)
        case .createRevision(let number): return relation.holds(header.createRevision, number)
        case .modRevision(let number): return relation.holds(header.modRevision, number)
        case .lease(let id): return relation.holds(header.lease, id?.rawValue ?? 0)
        case .value(let value): return version?.withValue { relation.holds(Int64($0.compare(to: value)), 0) } ?? false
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
