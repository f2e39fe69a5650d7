public import RaftCore

// A watch is a position in the history. Nothing is stored for it here.
extension KeyValueMachine {
    /// The size of the events in one update, unless one revision has more.
    private static var updateBytes: Int { 64 << 10 }
    /// The number of changed keys above which it is cheaper to wake all watches.
    private static var maximumChangedKeys: Int { 10_000 }

    /// Returns the next update of a watch. Any other query is answered now and after each command, unless it is
    /// slow: commands would wait for it.
    /// - Throws: `CommandRefused` with a ``KeyValueError``.
    public func stream(
        _ cursor: KeyValueQuery, after wakeUp: StreamWakeUp
    ) throws -> StreamPart<KeyValueQuery, KeyValueAnswer> {
        guard case .watch(var watch) = cursor else {
            if wakeUp != .idle, isSlow(cursor) {
                throw CommandRefused(
                    KeyValueError(
                        .tooManyKeys, "the query visits too many keys for a stream; read them once, and then watch them"
                    ))
            }
            return StreamPart(wakeUp == .idle ? nil : try answer(cursor), next: cursor)
        }
        let update: WatchUpdate?
        do { update = try advance(&watch, after: wakeUp) } catch { throw CommandRefused(error) }
        let span = watch.span
        let wait: StreamWait = span.isSingleKey ? .key(span.key) : .keys(from: span.key, to: span.end)
        let isBehind = watch.start.map { $0 <= revision } ?? false
        return StreamPart(update.map { .watch($0) }, next: .watch(watch), waitingFor: isBehind ? .nothing : wait)
    }

    /// The present revision.
    public var streamPosition: Int64 { revision }

    /// Returns the keys that have changed after a revision; nil if they are very many, or the history is compacted.
    public func changedKeys(after position: Int64) -> [[UInt8]]? {
        var keys: [[UInt8]] = []
        let isComplete = forEachChangedKey(after: position) { key in
            keys.append([UInt8](key))
            return keys.count <= Self.maximumChangedKeys
        }
        return isComplete ? keys : nil
    }

    /// Moves a watch on, and returns its update if it has one.
    private func advance(_ watch: inout WatchRequest, after wakeUp: StreamWakeUp) throws(KeyValueError) -> WatchUpdate?
    {
        guard watch.isCreated, var start = watch.start else {
            watch.isCreated = true
            watch.start = watch.start ?? revision + 1
            return .created(at: revision)
        }
        // The revisions that did not concern the watch may be compacted by now.
        switch wakeUp {
        case .unknown: break
        case .changed(let position): start = max(start, min(position, revision) + 1)
        case .idle: start = max(start, revision + 1)
        }
        let page = try events(
            in: watch.span, from: start, skipping: watch.skipped, withPrevious: watch.withPrevious,
            maxBytes: Self.updateBytes)
        let endsSplitRevision = watch.skipped > 0 && page.next > start
        watch.start = page.next
        watch.skipped = page.skipped
        let events = watch.omitting.isEmpty ? page.events : page.events.filter { !watch.omitting.contains($0.kind) }
        if !events.isEmpty { return .events(events, through: page.next - 1) }
        let isReported = watch.reportsProgress ? page.next == revision + 1 : endsSplitRevision
        return isReported ? .progress(through: page.next - 1) : nil
    }
}
