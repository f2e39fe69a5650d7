/// The events of some revisions.
public struct EventPage: Sendable {
    /// The events, in their order. There may be none.
    public internal(set) var events: [KeyValueEvent] = []
    /// The revision at which the next page begins. Every event before it is in this page or an earlier one.
    public internal(set) var next: Revision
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
            let (event, wasSearched) = event(of: change, withPrevious: withPrevious)
            if wasSearched { searches += 1 }
            size += event.size
            page.events.append(event)
        }
        return page
    }

    /// Returns the events at these positions of the history, which must not be compacted. Nil if they reach `maxBytes`
    /// before the last one.
    func events(at positions: [Int], withPrevious: Bool, maxBytes: Int) -> [KeyValueEvent]? {
        var events: [KeyValueEvent] = []
        var size = 0
        for position in positions {
            guard size < maxBytes else { return nil }
            let event = event(of: state.keys.history[position], withPrevious: withPrevious).event
            size += event.size
            events.append(event)
        }
        return events
    }

    /// Returns the event of a change, and whether its key has changed again, so that its value had to be searched.
    private func event(of change: History.Change, withPrevious: Bool) -> (event: KeyValueEvent, wasSearched: Bool) {
        let key = [UInt8](change.row.key)
        var event = KeyValueEvent(.delete, KeyValueItem(key: key, modRevision: change.revision))
        let version = change.isDeletion ? nil : state.keys.find(key, at: change.revision)
        if let version { event = KeyValueEvent(.put, version.item()) }
        if withPrevious, change.revision > compactedRevision, !change.replaced.isTombstone {
            event.previous = change.replaced.item()
        }
        return (event, version?.isPresent == false)
    }
}

extension KeyValueMachine {
    /// Returns the next events of `span` from a revision on. They never end within a revision, however large it is.
    /// - Parameter bytes: The size of the items after which no further revision is begun.
    /// - Throws: ``KeyValueError/Code/compacted`` if `start` is below the compacted revision.
    public func events(
        in span: KeySpan, from start: Revision, withPrevious: Bool, cutAt bytes: Int
    ) throws(KeyValueError) -> EventPage {
        var found = [KeyValueEvent]()
        var page = EventPage(next: start)
        repeat {
            page = try events(
                in: span, from: page.next, skipping: page.skipped, withPrevious: withPrevious,
                maxBytes: page.skipped > 0 ? 0 : bytes)
            if found.isEmpty { found = page.events } else { found += page.events }
        } while page.skipped > 0
        return EventPage(events: found, next: page.next)
    }
}
