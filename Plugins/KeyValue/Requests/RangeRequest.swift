/// A read of the keys in a span, now or at a past revision.
///
/// The steps are: count, filter, sort, skip, cut. A query returns one page of at most ``KeyValueLimits/pageBytes``;
/// ``next(after:)`` asks for the next one. In a transaction a range is never cut by its size.
public struct RangeRequest: Hashable, Sendable {
    /// The part of an item by which a range is sorted.
    public enum SortTarget: UInt8, Hashable, Sendable, CaseIterable {
        case key, version, createRevision, modRevision, value
    }

    public var span: KeySpan
    /// The revision to read at. 0 or less means the current one.
    public var revision: Revision
    /// The maximum number of items. 0 or less means no limit.
    public var limit: Int
    /// The order of the items. Equal items stay in ascending order of their keys.
    public var sortTarget: SortTarget
    /// Whether the order is reversed.
    public var isDescending: Bool
    /// Whether the values are left empty.
    public var keysOnly: Bool
    /// Whether only ``RangeResult/count`` is wanted.
    public var countOnly: Bool
    /// The lowest `modRevision` of a returned item. All four bounds are inclusive, and 0 means no bound.
    public var minModRevision: Revision = 0
    /// The highest `modRevision` of a returned item; 0 for no limit.
    public var maxModRevision: Revision = 0
    /// The lowest `createRevision` of a returned item; 0 for no limit.
    public var minCreateRevision: Revision = 0
    /// The highest `createRevision` of a returned item; 0 for no limit.
    public var maxCreateRevision: Revision = 0
    /// The number of items to leave out after sorting. Pages use it if they are not sorted by key.
    public var skip = 0

    public init(
        _ span: KeySpan, revision: Revision = 0, limit: Int = 0, sortTarget: SortTarget = .key,
        isDescending: Bool = false, keysOnly: Bool = false, countOnly: Bool = false
    ) {
        self.span = span
        self.revision = revision
        self.limit = limit
        self.sortTarget = sortTarget
        self.isDescending = isDescending
        self.keysOnly = keysOnly
        self.countOnly = countOnly
    }

    /// Returns the request for the page after `page`, at the same revision. Nil if all items, or `limit` items, have
    /// been read. Only the first page has the count of the whole span.
    public func next(after page: RangeResult) -> RangeRequest? {
        guard page.more, let last = page.items.last?.key, limit <= 0 || page.items.count < limit else { return nil }
        var next = self
        if revision <= 0 { next.revision = page.revision }
        if limit > 0 { next.limit -= page.items.count }
        guard sortTarget == .key else {
            next.advance(past: page.items)
            return next
        }
        next.skip = 0
        if isDescending { next.span = .range(from: span.key, to: last) } else { next.span.key = last + [0] }
        return next
    }

    /// Makes a range that is not sorted by key begin after the items of its page.
    ///
    /// A member must sort all items that it skips. So where a filter can leave out the earlier revisions, only the
    /// items with the last one are skipped.
    private mutating func advance(past items: [KeyValueItem]) {
        let revisions = items.map { sortTarget == .modRevision ? $0.modRevision : $0.createRevision }
        // If the page has only one revision, earlier pages may have had it too.
        guard [.modRevision, .createRevision].contains(sortTarget), let last = revisions.last, last != revisions.first
        else {
            skip = max(0, skip) &+ items.count
            return
        }
        skip = revisions.count { $0 == last }
        switch (sortTarget == .modRevision, isDescending) {
        case (true, false): minModRevision = last
        case (true, true): maxModRevision = last
        case (false, false): minCreateRevision = last
        case (false, true): maxCreateRevision = last
        }
    }
}

/// The items that a ``RangeRequest`` has found.
public struct RangeResult: Hashable, Sendable {
    /// The revision of the store that gave the result, also for a read of the past.
    public var revision: Revision
    public var items: [KeyValueItem]
    /// The number of keys in the span, before filters and limit.
    public var count: Int
    /// Whether the limit or the size of a page has cut off an item.
    public var more: Bool

    public init(revision: Revision, items: [KeyValueItem] = [], count: Int = 0, more: Bool = false) {
        self.revision = revision
        self.items = items
        self.count = count
        self.more = more
    }
}
