/// The events of some revisions.
@_documentation(visibility: internal)
public struct EventPage: Sendable {
    /// The events, in their order. There may be none.
    public internal(set) var events: [KeyValueEvent] = []
    /// The revision at which the next page begins. Every event before it is in this page or an earlier one.
    public internal(set) var next: Revision
    /// The number of changes of the revision `next` that this page and earlier ones have visited.
    var skipped = 0
    /// The number of changes that were compared with the span to make this page.
    var lookups = 0
}

/// The time for which one page may still read values from files. Commands or an event loop wait meanwhile.
///
/// A number of reads would be too high for a cold disk, or too low for a watcher to catch up from the page cache.
struct ReadBudget {
    var rest = Duration.milliseconds(10)
    var isExhausted = false

    mutating func spend(since start: ContinuousClock.Instant) {
        rest -= start.duration(to: .now)
        isExhausted = rest <= .zero
    }
}

extension KeyValueMachine {
    /// The size at which a revision is split. Commands wait while a page is made.
    private static var largestRevisionBytes: Int { 4 << 20 }
    /// The number of changes at which a revision is split, even if few of them concern the watch.
    private static var largestRevisionChanges: Int { 50_000 }

    /// Returns the events of `span` from a revision on. A revision in the future gives an empty page.
    ///
    /// A page ends after the first revision with which it reaches a bound, or within a very large revision.
    /// - Parameters:
    ///   - skipped: The number of changes of `start` that earlier pages have visited.
    ///   - omitting: The kinds of events that are left out. Their values are not read.
    ///   - candidates: The only revisions to visit after `start`. The page ends after the last one.
    ///   - maxBytes: The bound for the size of the items.
    ///   - maxWork: The bound for the number of changes that are visited, those outside of `span` included.
    ///   - budget: The bound for reading files.
    /// - Throws: ``KeyValueError/Code/compacted`` if `start` is below the compacted revision.
    func events(
        in span: KeySpan, from start: Revision, skipping skipped: Int = 0, withPrevious: Bool,
        omitting: Set<KeyValueEvent.Kind> = [], candidates: CandidateRevisions? = nil,
        maxBytes: Int = KeyValueLimits.pageBytes, maxWork: Int = 10_000, budget: ReadBudget = ReadBudget()
    ) throws -> EventPage {
        guard start >= compactedRevision else { throw KeyValueError.compacted(start, at: compactedRevision) }
        let history = state.keys.history
        var page = EventPage(next: max(start, revision + 1))
        var begin = (position: history.position(of: start), size: 0)
        let first = min(begin.position + skipped, history.end)
        var size = 0
        var budget = budget
        var last: Revision?
        var candidates = candidates
        var position = first
        while position < history.end {
            let change = history[position]
            if let previous = last, change.revision != previous {
                candidates?.drop(before: change.revision)
                let next = max(change.revision, candidates?.first ?? 0)
                if size >= maxBytes || page.lookups >= maxWork || budget.isExhausted
                    || candidates?.revisions.isEmpty == true
                {
                    page.next = next
                    break
                }
                if next > change.revision {
                    position = history.position(of: next, notBefore: position)
                    continue
                }
                begin = (position, size)
            } else if size - begin.size >= Self.largestRevisionBytes
                || position - max(first, begin.position) >= Self.largestRevisionChanges
            {
                page.next = change.revision
                page.skipped = position - begin.position
                break
            }
            last = change.revision
            page.lookups += 1
            defer { position += 1 }
            guard span.contains(change.row.key) else { continue }
            guard omitting.isEmpty || !omitting.contains(change.isDeletion ? .delete : .put) else { continue }
            let event = try event(at: position, withPrevious: withPrevious, budget: &budget)
            size += event.size
            page.events.append(event)
        }
        return page
    }

    /// Returns the events at these positions of the history, which must not be compacted. Nil if they reach `maxBytes`
    /// or use up `budget` before the last one.
    func events(
        at positions: [Int], withPrevious: Bool, maxBytes: Int, budget: ReadBudget = ReadBudget()
    ) throws -> [KeyValueEvent]? {
        var budget = budget
        var events: [KeyValueEvent] = []
        var size = 0
        for position in positions {
            guard size < maxBytes, !budget.isExhausted else { return nil }
            let event = try event(at: position, withPrevious: withPrevious, budget: &budget)
            size += event.size
            events.append(event)
        }
        return events
    }

    private func event(at position: Int, withPrevious: Bool, budget: inout ReadBudget) throws -> KeyValueEvent {
        let change = state.keys.history[position]
        let hasPrevious = withPrevious && change.revision > compactedRevision && !change.replaced.isTombstone
        let oldest = hasPrevious ? change.replaced.header.position : position
        let start = state.keys.values.isInFile(oldest) ? ContinuousClock.now : nil
        let made = change.made(at: position)
        let item = made.item(key: change.row.key, value: try state.keys.values.value(of: made))
        var event = KeyValueEvent(change.isDeletion ? .delete : .put, item)
        if hasPrevious { event.previous = try state.keys.item(of: change.replaced) }
        if let start { budget.spend(since: start) }
        return event
    }
}

extension KeyValueMachine {
    /// Returns the next events of `span` from a revision on. They never end within a revision, however large it is.
    /// - Parameter bytes: The size of the items after which no further revision is begun. A slow disk ends a page
    ///   earlier.
    /// - Throws: ``KeyValueError/Code/compacted`` if `start` is below the compacted revision; `StorageError` code
    ///   `corrupt`.
    public func events(
        in span: KeySpan, from start: Revision, withPrevious: Bool, cutAt bytes: Int
    ) throws -> EventPage {
        try events(in: span, from: start, withPrevious: withPrevious, cutAt: bytes, omitting: [], atMost: .max)
    }

    /// Returns whole revisions, or throws `compacted` as soon as their events exceed `limit`.
    func events(
        in span: KeySpan, from start: Revision, withPrevious: Bool, cutAt bytes: Int,
        omitting: Set<KeyValueEvent.Kind>, candidates: CandidateRevisions? = nil, atMost limit: Int
    ) throws -> EventPage {
        var size = 0
        var lookups = 0
        var found = [KeyValueEvent]()
        var page = EventPage(next: start)
        repeat {
            page = try events(
                in: span, from: page.next, skipping: page.skipped, withPrevious: withPrevious,
                omitting: omitting, candidates: candidates, maxBytes: page.skipped > 0 ? 0 : bytes)
            lookups += page.lookups
            size = page.events.reduce(size) { $0 + $1.size }
            if size > limit, let last = page.events.last?.revision {
                throw KeyValueError(.compacted, "revision \(last) has too many events", revision: last + 1)
            }
            if found.isEmpty { found = page.events } else { found += page.events }
        } while page.skipped > 0
        return EventPage(events: found, next: page.next, lookups: lookups)
    }
}
