/// The events of some whole revisions.
struct EventPage {
    var events: [KeyValueEvent] = []
    /// The revision at which the next page begins. Every event before it is in this page or an earlier one.
    var next: Revision
}

extension KeyValueMachine {
    /// Returns the events of `span` from a revision on. A revision in the future gives an empty page.
    ///
    /// A page never has a part of a revision. It ends after the first revision with which it reaches a bound.
    /// - Parameters:
    ///   - maxBytes: The bound for the size of the items.
    ///   - maxWork: The bound for the number of changes that are visited, those outside of `span` included.
    /// - Throws: ``KeyValueError/Code/compacted`` if `start` is below the compacted revision.
    func events(
        in span: KeySpan, from start: Revision, withPrevious: Bool, maxBytes: Int = KeyValueLimits.pageBytes,
        maxWork: Int = 10_000
    ) throws(KeyValueError) -> EventPage {
        guard start >= compactedRevision else { throw .compacted(start, at: compactedRevision) }
        let history = state.keys.history
        var page = EventPage(next: max(start, revision + 1))
        let first = history.position(of: start)
        var size = 0
        var last: Revision?
        for position in first..<history.end {
            let change = history[position]
            if change.revision != last, last != nil, size >= maxBytes || position - first >= maxWork {
                page.next = change.revision
                break
            }
            last = change.revision
            guard span.contains(change.row.key) else { continue }
            let key = [UInt8](change.row.key)
            var event = KeyValueEvent(.delete, KeyValueItem(key: key, modRevision: change.revision))
            if !change.isDeletion, let version = state.keys.find(key, at: change.revision) {
                event = KeyValueEvent(.put, version.item())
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
