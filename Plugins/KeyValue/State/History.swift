/// The changes of keys, in their order. Each change holds the version that it has replaced.
///
/// Changes are added at the end and dropped at the start, so both cost no search, and a snapshot copies whole pages.
/// Each version names the position of the change that made it, which leads to the version before. A second link skips
/// back further. Every eighth change of a key is an anchor, and the others link to the anchor before them. Anchors link
/// as in a Fenwick tree: number *n* to *n* without its lowest set bit. So a key with a million versions is searched in
/// some hundred steps, and only every eighth put reads old changes, which are seldom in the processor's cache.
///
/// The latest dropped changes stay in memory for a while. One batch of commands may make changes and compact them, and
/// their keys then show which watchers have missed nothing. They are no part of the state, and of no snapshot.
struct History: Sendable {
    /// A view of one change, valid as long as its ``Row``. The payload is the revision, the skip link, and the replaced
    /// version.
    struct Change {
        static var headerBytes: Int { 16 }

        let row: Row

        var revision: Revision { row.payload.number(at: 0) }
        /// The position of an earlier change of the key, or 0.
        var skip: Int { Int(truncatingIfNeeded: row.payload.number(at: 8, as: Int64.self)) }
        var isDeletion: Bool { row.flags.contains(.deletion) }
        var replaced: KeyVersion { KeyVersion(row, offset: Self.headerBytes) }
    }

    /// The changes whose positions have one quotient by `pageCount`.
    ///
    /// `@unchecked Sendable`: a page is changed only after `isKnownUniquelyReferenced` has said that it is not shared.
    private final class Page: @unchecked Sendable {
        @exclusivity(unchecked) var rows: PackedRows

        init(capacity: Int) { rows = PackedRows(capacity: capacity) }
        init(copying page: Page) { rows = PackedRows(0..<page.rows.count, of: page.rows, spare: 512) }
    }

    /// The distance of two anchors, in changes of their key.
    static var stride: UInt32 { 8 }
    private static var pageCount: Int { PackedRows.maximumCount }
    private static var groupCount: Int { 128 }
    /// The bounds for dropped changes that are kept: their size, and their distance from the end.
    static var mostKept: (bytes: Int, distance: Int) { (4 << 20, 100_000) }

    /// The full pages, in groups, so that a change after a copy need not copy a list of all pages. Freed ones are
    /// nil.
    private var groups: [[Page?]] = []
    /// The number of the page at `groups[0][0]`.
    private var firstPage: Int
    /// The page that takes the next change.
    private var tail = Page(capacity: 0)
    /// The last page that was freed. It becomes the next tail, because `malloc` is slow for blocks of this size.
    private var spare: Page?
    /// The position of the oldest change. Positions begin at 1.
    private(set) var first: Int
    /// The position of the oldest change that is in memory, although it may be dropped.
    private(set) var firstKept: Int
    /// The size of the pages that have only dropped changes.
    private var keptBytes = 0
    /// The position of the next change.
    private(set) var end: Int

    init(first: Int = 1) {
        self.first = first
        firstKept = first
        end = first
        firstPage = first / Self.pageCount
        let noKey = UnsafeRawBufferPointer(start: nil, count: 0)
        for index in 0..<first % Self.pageCount { tail.rows.write(at: index, key: noKey) }
    }

    // MARK: Reading

    /// The change at a position from `firstKept` to before `end`.
    subscript(position: Int) -> Change {
        let index = position % Self.pageCount
        if position - index == end - end % Self.pageCount { return Change(row: tail.rows[index]) }
        return Change(row: fullPage(of: position).rows[index])
    }

    /// Returns the position of the first change at or after `revision`, or `end`.
    func position(of revision: Revision, notBefore lowest: Int? = nil) -> Int {
        // Most readers are near the end, so the search begins there, with steps that double.
        var low = lowest ?? first
        var high = end
        var step = 1
        while low < high {
            let probe = max(high - step, low + (high - low) / 2)
            if self[probe].revision < revision { low = probe + 1 } else { high = probe }
            step = min(2 * step, end)
        }
        return low
    }

    /// Returns the version that a key had at `revision`, given its present one. It may be a tombstone.
    ///
    /// Links are checked before they are followed, because they may come from a snapshot.
    func version(before present: KeyVersion, at revision: Revision) -> KeyVersion? {
        var version = present
        var bound = end
        while version.header.modRevision > revision {
            guard version.header.position >= first, version.header.position < bound else { return nil }
            bound = version.header.position
            var change = self[bound]
            while change.skip >= first, change.skip < bound, self[change.skip].revision > revision {
                bound = change.skip
                change = self[bound]
            }
            version = change.replaced
        }
        return version
    }

    /// Starts to load the first bytes of `count` changes into the processor's cache.
    func prefetch(from position: Int, count: Int) {
        for position in position..<min(end, position + count) {
            UnsafeRawBufferPointer(start: self[position].row.start, count: 64).prefetch()
        }
    }

    /// Visits the rows of all changes, a page at a time.
    func forEachPage(_ body: (borrowing PackedRows, Range<Int>) throws -> Void) rethrows {
        var position = first
        while position < end {
            let index = position % Self.pageCount
            let page = position / Self.pageCount == end / Self.pageCount ? tail : fullPage(of: position)
            try body(page.rows, index..<page.rows.count)
            position += page.rows.count - index
        }
    }

    @inline(__always)
    private func place(of position: Int) -> (group: Int, page: Int) {
        (position / Self.pageCount - firstPage).quotientAndRemainder(dividingBy: Self.groupCount) as (Int, Int)
    }

    @inline(__always)
    private func fullPage(of position: Int) -> Page {
        let (group, page) = place(of: position)
        guard let page = groups[group][page] else { preconditionFailure("position \(position) was dropped") }
        return page
    }

    // MARK: Writing

    /// Adds a change of `key`.
    /// - Parameter replaced: The version before, or nil for a key that the tree does not have.
    mutating func append(key: UnsafeRawBufferPointer, revision: Revision, isDeletion: Bool, replaced: KeyVersion?) {
        let header = replaced?.header ?? KeyVersion.Header()
        var skip = header.anchor
        for _ in 0..<max(0, (header.changes &+ 1).trailingZeroBitCount - Self.stride.trailingZeroBitCount) {
            skip = skip >= first && skip < end ? self[skip].skip : 0
        }
        var flags = isDeletion ? Row.Flags.deletion : Row.Flags(rawValue: 0)
        if replaced?.isTombstone ?? true { flags.formUnion(.tombstone) }
        let size = Change.headerBytes + (replaced?.bytes.count ?? KeyVersion.Header.bytes)
        append(key: key, flags: flags, payloadBytes: size, large: replaced?.row.large) { payload in
            payload.store(revision, at: 0)
            payload.store(Int64(skip), at: 8)
            guard let replaced else { return header.store(at: payload + Change.headerBytes) }
            payload.store(replaced.bytes, at: Change.headerBytes)
        }
    }

    /// Adds a change whose payload `fill` writes.
    @inline(__always)
    mutating func append(
        key: UnsafeRawBufferPointer, flags: Row.Flags, payloadBytes: Int, large: [UInt8]?,
        fill: (UnsafeMutableRawPointer) -> Void
    ) {
        if !isKnownUniquelyReferenced(&tail) { tail = Page(copying: tail) }
        fill(
            tail.rows.write(at: end % Self.pageCount, key: key, flags: flags, payloadBytes: payloadBytes, large: large))
        end += 1
        if end % Self.pageCount == 0 { closeTail() }
    }

    private mutating func closeTail() {
        if groups.last?.count ?? Self.groupCount == Self.groupCount { groups.append([]) }
        let size = tail.rows.byteCount
        // A page keeps its memory for long, so it gives back what it does not need.
        groups[groups.count - 1].append(tail.rows.spareBytes > size / 8 ? Page(copying: tail) : tail)
        if isKnownUniquelyReferenced(&spare), let page = spare {
            page.rows.removeAll()
            if (size...size + size / 8).contains(page.rows.spareBytes) {
                tail = page
                spare = nil
                return
            }
        }
        tail = Page(capacity: size + size / 16)
        spare = nil
    }

    /// Frees the large value that a change has replaced, if there is one.
    mutating func removeLargeValue(at position: Int) {
        guard self[position].row.flags.contains(.large) else { return }
        let index = position % Self.pageCount
        if position / Self.pageCount == end / Self.pageCount {
            if !isKnownUniquelyReferenced(&tail) { tail = Page(copying: tail) }
            return tail.rows.removeLargeValue(at: index)
        }
        let (group, page) = place(of: position)
        if !isKnownUniquelyReferenced(&groups[group][page]) {
            groups[group][page] = Page(copying: fullPage(of: position))
        }
        fullPage(of: position).rows.removeLargeValue(at: index)
    }

    /// Drops the oldest change.
    mutating func removeFirst() {
        first += 1
        guard first % Self.pageCount == 0 else { return }
        keptBytes += fullPage(of: first - 1).rows.byteCount
        while firstKept < first, keptBytes > Self.mostKept.bytes || end - firstKept > Self.mostKept.distance {
            freeFirstPage()
        }
    }

    private mutating func freeFirstPage() {
        let page = place(of: firstKept).page
        keptBytes -= fullPage(of: firstKept).rows.byteCount
        spare = groups[0][page].take()
        firstKept += Self.pageCount - firstKept % Self.pageCount
        guard page == Self.groupCount - 1 else { return }
        groups.removeFirst()
        firstPage += Self.groupCount
    }
}
