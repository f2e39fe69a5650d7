public import RaftCore

extension KeyValueMachine: StreamingStateMachine {
    /// Returns the streams of a node: its watches, and other queries, which are answered now and after each batch.
    ///
    /// A query of many keys is rejected with ``KeyValueError/Code/tooManyKeys``, because commands would wait for it.
    public func makeStreamSet() -> any StreamSet<Self> { KeyValueStreams() }
}

/// The streams of the key-value store on one node. It turns the pages of ``Watchers`` into updates and cursors.
///
/// A set of streams has no clock, so passes over the history are not throttled: one starts when the last is complete.
struct KeyValueStreams: StreamSet {
    private var watchers = Watchers(pageBytes: 64 << 10)

    mutating func advance(to store: KeyValueMachine) -> [StreamID] { watchers.advance(to: store) }

    mutating func close(_ id: StreamID) { watchers.remove(id) }

    mutating func nextPart(
        of id: StreamID, at cursor: KeyValueQuery, in store: KeyValueMachine, isIdle: Bool
    ) throws -> StreamPart<KeyValueQuery, KeyValueAnswer> {
        guard case .watch(var watch) = cursor else {
            guard !isIdle else { return StreamPart(nil, next: cursor) }
            guard !store.visitsManyKeys(cursor) else {
                let reason = "the query visits too many keys for a stream; read them once, and then watch them"
                throw CommandRefused(KeyValueError(.tooManyKeys, reason))
            }
            return StreamPart(try store.answer(cursor), next: cursor)
        }
        let update: WatchUpdate?
        do { update = try nextUpdate(of: &watch, as: id, in: store) } catch { throw error.asRefusal }
        return StreamPart(
            update.map { .watch($0) }, next: .watch(watch), trigger: watchers.isBehind(id) ? .immediate : .wakeUp)
    }

    /// Moves the cursor of a watch on, and returns its update if it has one.
    private mutating func nextUpdate(
        of watch: inout WatchRequest, as id: StreamID, in store: KeyValueMachine
    ) throws -> WatchUpdate? {
        let isNew = !watch.isCreated || watch.start == nil
        let start = watch.start ?? store.revision + 1
        watch.isCreated = true
        watch.start = start
        if !watchers.contains(id) { watchers.insert(watch, as: id) }
        guard !isNew else { return .created(at: store.revision) }

        let page = try watchers.nextPage(of: id, in: store)
        let endsSplitRevision = watch.skipped > 0 && page.next > start
        watch.start = page.next
        watch.skipped = page.skipped
        if !page.events.isEmpty { return .events(page.events, through: page.next - 1) }
        let isReported = watch.reportsProgress ? page.next == store.revision + 1 : endsSplitRevision
        return isReported ? .progress(through: page.next - 1) : nil
    }
}
