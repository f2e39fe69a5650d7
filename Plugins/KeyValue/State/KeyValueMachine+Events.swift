/// The events of some revisions.
struct EventPage {
    var events: [KeyValueEvent] = []
    /// The revision at which the next page begins. Every event before it is in this page or an earlier one.
    var next: Revision
    /// The number of changes of the revision `next` that this page and earlier ones have visited.
    var skipped = 0
}

extension KeyValueMachine {
    /// The size and the number of changes at which a revision is split. Commands wait while a page is made.
    private static var largestRevision: (bytes: Int, changes: Int) { (4 << 20, 50_000) }
    /// The work of finding a replaced version, in visited changes. It reads memory that is far apart.
    private static var searchWork: Int { 20 }

    /// Returns the events of `span` from a revision on. A revision in the future gives an empty page.
    ///
    /// A page ends after the first revision with which it reaches a bound, or within a very large revision.
    /// - Parameters:
    ///   - skipped: The number of changes of `start` that earlier pages have visited.
    ///   - maxBytes: The bound for the size of the items.
    ///   - maxWork: The bound for the number of changes that are visited, those outside of `span` included. An event
    ///     whose key has changed again counts for more.
    /// - Throws: ``KeyValueError/Code/compacted`` if `start` is below the compacted revision.
    func events(
        in span: KeySpan, from start: Revision, skipping skipped: Int = 0, withPrevious: Bool,
        maxBytes: Int = KeyValueLimits.pageBytes,
        maxWork: Int = 10_000
    ) throws(KeyValueError) -> EventPage {
        guard start >= compactedRevision else { throw .compacted(start, at: compactedRevision) }
        let history = state.keys.history
        var page = EventPage(next: max(start, revision + 1))
        var begin = (position: history.position(of: start), size: 0)
        let first = min(begin.position + skipped, history.end)
        var size = 0
        var searches = 0
        var last: Revision?
        for position in first..<history.end {
            let change = history[position]
            if let last, change.revision != last {
                begin = (position, size)
                if size >= maxBytes || position - first + Self.searchWork * searches >= maxWork {
                    page.next = change.revision
                    break
                }
            } else if size - begin.size >= Self.largestRevision.bytes
                || position - max(first, begin.position) >= Self.largestRevision.changes
            {
                page.next = change.revision
                page.skipped = position - begin.position
                break
            }
            last = change.revision
            guard span.contains(change.row.key) else { continue }
            let key = [UInt8](change.row.key)
            var event = KeyValueEvent(.delete, KeyValueItem(key: key, modRevision: change.revision))
            if !change.isDeletion, let version = state.keys.find(key, at: change.revision) {
                event = KeyValueEvent(.put, version.item())
                if !version.isPresent { searches += 1 }
            }
            size += KeyValueLimits.versionOverhead + key.count + event.item.value.count
            if withPrevious, change.revision > compactedRevision, !change.replaced.isTombstone {
                event.previous = change.replaced.item()
                size += change.replaced.size
            }
            page.events.append(event)
        }
        return page
    }

    /// Visits the key of each change after a revision, in order, until `body` returns false. Copies nothing.
    /// - Returns: False if `body` has stopped, or if some of the changes are compacted.
    func forEachChangedKey(after revision: Revision, _ body: (UnsafeRawBufferPointer) -> Bool) -> Bool {
        guard revision < self.revision else { return true }
        guard revision + 1 >= compactedRevision else { return false }
        let history = state.keys.history
        return (history.position(of: revision + 1)..<history.end).allSatisfy { body(history[$0].row.key) }
    }
}

extension KeyValueMachine {
    /// Returns the next events of `span` from a revision on. They never end within a revision, however large it is.
    /// - Parameter bytes: The size of the items after which no further revision is begun.
    /// - Returns: The events, which may be none, and the revision with which to go on.
    /// - Throws: ``KeyValueError/Code/compacted`` if `start` is below the compacted revision.
    public func events(
        in span: KeySpan, from start: Revision, withPrevious: Bool, cutAt bytes: Int
    ) throws(KeyValueError) -> (events: [KeyValueEvent], next: Revision) {
        var found = [KeyValueEvent]()
        var page = EventPage(next: start)
        repeat {
            page = try events(
                in: span, from: page.next, skipping: page.skipped, withPrevious: withPrevious,
                maxBytes: page.skipped > 0 ? 0 : bytes)
            if found.isEmpty { found = page.events } else { found += page.events }
        } while page.skipped > 0
        return (found, page.next)
    }
}
