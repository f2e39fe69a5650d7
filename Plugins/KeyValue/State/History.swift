/// The changes of keys, in their order and without values. Each change holds the version that it has replaced.
///
/// Changes are added at the end and dropped at the start, so both cost no search.
/// Each version names the position of the change that made it, which leads to the version before. A second link skips
/// back further. Every eighth change of a key is an anchor, and the others link to the anchor before them. Anchors link
/// as in a Fenwick tree: number *n* to *n* without its lowest set bit. So a key with a million versions is searched in
/// some hundred steps, and only every eighth put reads old changes, which are seldom in the processor's cache.
///
/// The latest dropped changes stay in memory for a while. One batch of commands may make changes and compact them, and
/// their keys then show which watchers have missed nothing. They are no part of the state, and of no snapshot. A
/// dropped change also stays until a checkpoint has seen it.
struct History: Sendable {
    /// A view of one change, valid as long as its ``Row``. The payload is the revision, the skip link, the new lease,
    /// the new value's length, and the header of the replaced version.
    struct Change {
        static var headerBytes: Int { 28 }
        static var payloadBytes: Int { headerBytes + KeyVersion.Header.bytes }

        let row: Row

        var revision: Revision { row.payload.number(at: 0) }
        /// The position of an earlier change of the key, or 0.
        var skip: Int { Int(truncatingIfNeeded: row.payload.number(at: 8, as: Int64.self)) }
        var lease: Int64 { row.payload.number(at: 16) }
        /// The length of the new value.
        var length: Int { Int(row.payload.number(at: 24, as: UInt32.self)) }
        var isDeletion: Bool { row.flags.contains(.deletion) }
        var replaced: KeyVersion { KeyVersion(row, offset: Self.headerBytes) }

        /// Returns the version that the change has made, given its position.
        @inline(__always)
        func made(at position: Int) -> KeyVersion.Header {
            var header = replaced.header
            header.modRevision = revision
            header.createRevision = isDeletion ? 0 : replaced.isTombstone ? revision : header.createRevision
            header.version = isDeletion ? 0 : header.version &+ 1
            header.lease = lease
            header.length = length
            header.position = position
            header.changes &+= 1
            if header.changes % History.stride == 0 { header.anchor = position }
            return header
        }

        /// Calls `body` with a copy of this change whose new value has another length.
        func withLength(_ length: Int, _ body: (Change) throws -> Void) rethrows {
            let start = UnsafeMutableRawPointer.allocate(byteCount: row.bytes.count, alignment: 8)
            defer { start.deallocate() }
            start.store(row.bytes, at: 0)
            let copy = Row(start: start)
            UnsafeMutableRawPointer(mutating: copy.payload).store(UInt32(length), at: 24)
            try body(Change(row: copy))
        }

        /// Returns the change at the start of `bytes`, or nil if its lengths or flags are not valid.
        static func parse(_ bytes: UnsafeRawBufferPointer) -> Change? {
            guard bytes.count >= Row.headerBytes, let row = bytes.baseAddress.map(Row.init),
                row.payloadBytes == payloadBytes, row.bytes.count <= bytes.count, row.flags.rawValue < 4,
                !row.key.isEmpty, row.key.count <= KeyValueLimits.keyBytes
            else { return nil }
            let change = Change(row: row)
            guard max(change.length, change.replaced.header.length) <= KeyValueLimits.valueBytes,
                !change.isDeletion || change.length == 0 && change.lease == 0
            else { return nil }
            return change
        }
    }

    /// The distance of two anchors, in changes of their key.
    static var stride: UInt32 { 8 }
    private static var pageCount: Int { 64 }
    private static var groupCount: Int { 128 }
    /// The bounds for dropped changes that are kept: their size, and their distance from the end.
    static var retentionLimits: (bytes: Int, distance: Int) { (4 << 20, 100_000) }

    /// The full pages, in groups, so that a change after a copy need not copy a list of all pages. Freed ones are
    /// nil.
    private var groups: [[Page?]] = []
    /// The number of the page at `groups[0][0]`.
    private var firstPage: Int
    /// The page that takes the next change.
    private var tail: Page
    /// The position of the oldest change. Positions begin at 1.
    private(set) var first: Int
    /// The position of the oldest change that is in memory, although it may be dropped.
    private(set) var firstKept: Int
    /// The position from which on the next checkpoint reads the changes.
    private var firstNeeded: Int
    /// The size of the pages that have only dropped changes.
    private var keptBytes = 0
    /// The size of all full pages.
    private var pageBytes = 0
    /// The position of the next change.
    private(set) var end: Int

    init(first: Int = 1) {
        self.first = first
        firstKept = first
        firstNeeded = first
        end = first
        firstPage = first / Self.pageCount
        tail = Page(first: firstPage * Self.pageCount, slots: Self.pageCount, capacity: 0)
        for position in tail.first..<first { _ = tail.claim(position, bytes: 0) }
    }

    // MARK: Reading

    /// The memory for the changes that are not dropped, apart from the last page.
    var memoryBytes: Int { pageBytes - keptBytes }

    /// The change at a position from `firstKept` to before `end`.
    subscript(position: Int) -> Change {
        precondition(position < end)
        if position >= end - end % Self.pageCount { return Change(row: Row(start: tail.start(of: position))) }
        return Change(row: Row(start: fullPage(of: position).start(of: position)))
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

    /// Adds a change of `key`, and returns the version that it makes.
    /// - Parameters:
    ///   - length: The length of the new value; nil for a delete.
    ///   - replaced: The version before, or an empty header for a key that the tree does not have.
    ///   - existed: Whether the key had a value.
    @inline(__always)
    mutating func append(
        key: UnsafeRawBufferPointer, revision: Revision, length: Int?, lease: LeaseID?, replaced: KeyVersion.Header,
        existed: Bool
    ) -> KeyVersion.Header {
        var skip = replaced.anchor
        for _ in 0..<max(0, (replaced.changes &+ 1).trailingZeroBitCount - Self.stride.trailingZeroBitCount) {
            skip = skip >= first && skip < end ? self[skip].skip : 0
        }
        var flags = length == nil ? Row.Flags.deletion : Row.Flags(rawValue: 0)
        if !existed { flags.formUnion(.tombstone) }
        let start = beginRow(bytes: Row.headerBytes + key.count + Change.payloadBytes)
        let payload = Row.write(at: start, key: key, flags: flags, payloadBytes: Change.payloadBytes)
        payload.store(revision, at: 0)
        payload.store(Int64(skip), at: 8)
        payload.store(lease?.rawValue ?? 0, at: 16)
        payload.store(UInt32(length ?? 0), at: 24)
        replaced.store(at: payload + Change.headerBytes)
        let made = Change(row: Row(start: start)).made(at: end)
        endRow()
        return made
    }

    /// Adds a change from a segment.
    mutating func append(_ change: Change) {
        beginRow(bytes: change.row.bytes.count).store(change.row.bytes, at: 0)
        endRow()
    }

    @inline(__always)
    private mutating func beginRow(bytes: Int) -> UnsafeMutableRawPointer {
        while true {
            if let start = tail.claim(end, bytes: bytes) { return start }
            tail = tail.copy(before: end, capacity: 2 * (tail.bytes(before: end) + bytes))
        }
    }

    @inline(__always)
    private mutating func endRow() {
        end += 1
        if end % Self.pageCount == 0 { closeTail() }
    }

    private mutating func closeTail() {
        if groups.last?.count ?? Self.groupCount == Self.groupCount { groups.append([]) }
        let size = tail.bytes(before: end)
        // A page keeps its memory for long, so it gives back what it does not need.
        groups[groups.count - 1].append(tail.capacity > size + size / 8 ? tail.copy(before: end, capacity: size) : tail)
        pageBytes += fullPage(of: end - 1).capacity
        tail = Page(first: end, slots: Self.pageCount, capacity: size + size / 16)
    }

    /// Drops the oldest change.
    mutating func removeFirst() {
        first += 1
        guard first % Self.pageCount == 0 else { return }
        keptBytes += fullPage(of: first - 1).capacity
        release(before: firstNeeded)
    }

    /// Frees dropped changes before a position, as far as more than ``retentionLimits`` are in memory.
    mutating func release(before position: Int) {
        firstNeeded = position
        while firstKept < position - position % Self.pageCount,
            keptBytes > Self.retentionLimits.bytes || end - firstKept > Self.retentionLimits.distance
        {
            freeFirstPage()
        }
    }

    private mutating func freeFirstPage() {
        let page = place(of: firstKept).page
        let bytes = fullPage(of: firstKept).capacity
        keptBytes -= bytes
        pageBytes -= bytes
        groups[0][page] = nil
        firstKept += Self.pageCount - firstKept % Self.pageCount
        guard page == Self.groupCount - 1 else { return }
        groups.removeFirst()
        firstPage += Self.groupCount
    }
}
