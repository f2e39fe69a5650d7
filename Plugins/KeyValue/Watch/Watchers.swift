/// The watchers of a store. A node has one such value for its streams, and a gateway may have another.
///
/// A watcher is a position in the history and has no queue of events, however slow it is. It is in one of two states:
///
/// - It *waits* if it has had all events up to the present revision. ``advance(to:)`` looks up each changed key once
///   for all waiting watchers, and reads no value. A waiting watcher moves on with the store, so a compaction does not
///   concern it.
/// - It is *behind* if the history may have events for it. Its owner calls ``nextPage(of:in:mayStartPass:)``
///   whenever its flow-control window is open, until the watcher waits again.
///
/// Watchers that are far behind, such as those that resume after the loss of a member, share their search of the
/// history. One *pass* over it serves all that have arrived before it starts. It advances within the calls for pages,
/// so commands do no work for it, and it waits for no particular watcher.
@_documentation(visibility: internal)
public struct Watchers: Sendable {
    /// The identifier of a watcher, which its owner chooses.
    public typealias ID = UInt64

    private struct Watcher {
        let span: KeySpan
        let withPrevious: Bool
        let omitting: Set<KeyValueEvent.Kind>
        /// The first revision that it has not had completely. It is not moved while the watcher waits.
        var next: Revision
        /// The number of changes of the revision `next` that it has passed.
        var skipped: Int
        /// Its index in ``Group/waiting``; nil while it is behind.
        var slot: Int?
        /// Whether it has joined the shared scan since it last waited. It does so only once, because a watcher with
        /// many events would fill its list in each pass, and might never catch up.
        var hasJoinedScan = false

        /// Ends the wait. Nothing before the revision `first` has concerned the watcher.
        mutating func fallBehind(at first: Revision) {
            slot = nil
            skip(to: first)
        }

        /// Moves it past revisions that do not concern it.
        mutating func skip(to first: Revision) {
            guard first > next else { return }
            next = first
            skipped = 0
        }
    }

    /// The waiting watchers of one span, and the changes of it that the last `advance` has found.
    private struct Group {
        var waiting: [ID] = []
        /// The positions of those changes in the history, and the revision of the first one.
        var changes: [Int] = []
        var firstRevision: Revision = 0
    }

    /// The work after which `advance` stops, and lets all watchers read the history by themselves. That is slower, but
    /// happens in pages, between which commands are applied. A lookup or a match of a short key counts as 1.
    static var maximumWork: Int { 100_000 }

    private let pageBytes: Int
    private let revisionBytes: Int?
    private var watchers: [ID: Watcher] = [:]
    private var groups = SpanTree<Group>()
    /// The groups that have changes.
    private var changedGroups: [SpanTree<Group>.Index] = []
    /// The events that were last read for a group. The next watcher mostly wants the same ones.
    private var lastRead: (changes: [Int], withPrevious: Bool, events: [KeyValueEvent]?)?
    /// The revision of the last `advance`. Before the first one, every watcher is behind.
    private var revision = Revision.max
    /// The search for the watchers that are far behind.
    var scan = SharedScan()

    /// Creates an empty set of watchers.
    /// - Parameters:
    ///   - pageBytes: The size of the events after which a page begins no further revision.
    ///   - revisionBytes: The largest page, if pages must have whole revisions. With nil, a page may end within a
    ///     revision of more than 4 MiB or 50,000 changes.
    public init(pageBytes: Int, wholeRevisionsUpTo revisionBytes: Int? = nil) {
        self.pageBytes = pageBytes
        self.revisionBytes = revisionBytes
    }

    // MARK: Members

    /// Adds a watcher, or replaces the one with this ID.
    /// - Precondition: The request has a start.
    public mutating func insert(_ request: WatchRequest, as id: ID) {
        guard let start = request.start else { preconditionFailure("the request of a watcher needs a start") }
        remove(id)
        var watcher = Watcher(
            span: request.span, withPrevious: request.withPrevious, omitting: request.omitting,
            next: start, skipped: request.skipped)
        if watcher.next > revision {
            watcher.slot = addWaiting(id, to: groups.insert(watcher.span, or: Group()))
        } else {
            joinScan(&watcher, as: id)
        }
        watchers[id] = watcher
    }

    /// Removes a watcher, if it exists.
    public mutating func remove(_ id: ID) {
        scan.remove(id)
        guard let watcher = watchers.removeValue(forKey: id), let slot = watcher.slot,
            let group = groups.index(of: watcher.span)
        else { return }
        let last = groups[group].waiting.removeLast()
        if last != id {
            groups[group].waiting[slot] = last
            watchers[last]?.slot = slot
        }
        // The next `advance` removes a group with changes.
        if groups[group].waiting.isEmpty, groups[group].changes.isEmpty { groups.remove(at: group) }
    }

    /// Returns whether a watcher exists.
    public func contains(_ id: ID) -> Bool { watchers[id] != nil }

    /// Returns whether a watcher exists and is behind.
    public func isBehind(_ id: ID) -> Bool { watchers[id].map { $0.slot == nil } ?? false }

    /// Returns the revision up to which a watcher has had all events; nil if it starts after the next revision.
    public func progress(of id: ID) -> Revision? {
        guard let watcher = watchers[id] else { return nil }
        let passed = max(watcher.next, 1) - 1
        guard passed <= revision else { return nil }
        return watcher.slot == nil ? passed : revision
    }

    /// Returns the slot of the watcher.
    private mutating func addWaiting(_ id: ID, to group: SpanTree<Group>.Index) -> Int {
        groups[group].waiting.append(id)
        return groups[group].waiting.count - 1
    }

    private mutating func joinScan(_ watcher: inout Watcher, as id: ID) {
        watcher.hasJoinedScan = true
        scan.insert(id, span: watcher.span, from: watcher.next)
    }

    // MARK: Following the store

    /// Moves the waiting watchers on to the revision of `store`, except for those whose keys have changed.
    ///
    /// Call it after each batch of commands, because the store remembers only its latest compacted changes.
    /// - Returns: The watchers that have fallen behind. Those of one span follow each other.
    public mutating func advance(to store: KeyValueMachine) -> [ID] {
        guard store.revision != revision else { return [] }
        forgetChanges()
        let before = exchange(&revision, with: store.revision)
        guard !groups.isEmpty else { return [] }
        let unvisited = findChanges(after: before, in: store.state.keys)

        var woken: [ID] = []
        for group in changedGroups { wake(group, from: groups[group].firstRevision, into: &woken) }
        guard let unvisited else { return woken }
        for group in groups.indices { wake(group, from: unvisited, into: &woken) }
        groups = SpanTree()
        changedGroups = []
        return woken
    }

    /// Records each change after a revision in the groups of its key.
    /// - Returns: The first revision that it has not visited completely; nil if it has visited all.
    private mutating func findChanges(after before: Revision, in keys: KeySpace) -> Revision? {
        guard let positions = keys.positionsOfChanges(after: before) else { return before + 1 }
        var work = 0
        var found: [SpanTree<Group>.Index] = []
        for position in positions {
            let change = keys.history[position]
            guard work < Self.maximumWork else { return change.revision }
            found.removeAll(keepingCapacity: true)
            groups.find(change.row.key, into: &found)
            work += (1 + found.count) * (1 + change.row.key.count / 256)
            for group in found {
                if groups[group].changes.isEmpty {
                    // The group may have to be removed from the tree later.
                    work += 4 * (1 + groups.bytesOfSpan(at: group) / 256)
                    groups[group].firstRevision = change.revision
                    changedGroups.append(group)
                }
                groups[group].changes.append(position)
            }
        }
        return work < Self.maximumWork ? nil : keys.revision + 1
    }

    private mutating func wake(_ group: SpanTree<Group>.Index, from first: Revision, into woken: inout [ID]) {
        let waiting = exchange(&groups[group].waiting, with: [])
        for id in waiting { watchers[id]?.fallBehind(at: first) }
        woken += waiting
    }

    /// Drops the changes of the last `advance`, and the groups whose watchers have not come back since. So watchers
    /// that are never read cost later commands nothing.
    private mutating func forgetChanges() {
        for group in exchange(&changedGroups, with: []) {
            groups[group].changes = []
            if groups[group].waiting.isEmpty { groups.remove(at: group) }
        }
        lastRead = nil
    }

    // MARK: Reading

    /// Returns the next events of a watcher, which may be none, and moves it past them.
    ///
    /// A revision that is too large for a page counts as compacted, and the error names the next one.
    /// - Parameters:
    ///   - id: The number of the watcher.
    ///   - store: The store of the last ``advance(to:)``.
    ///   - mayStartPass: Called if the watcher needs a new pass over the history. An owner with a clock can throttle
    ///     passes, so that each serves more watchers: after false, the page is empty, and the owner retries later.
    /// - Throws: ``KeyValueError/Code/compacted`` if the watcher is behind the compacted revision. Remove it then.
    ///   `StorageError` code `corrupt` if a value cannot be read.
    /// - Precondition: The watcher exists.
    public mutating func nextPage(
        of id: ID, in store: KeyValueMachine, mayStartPass: () -> Bool = { true }
    ) throws -> EventPage {
        guard var watcher = watchers[id] else { preconditionFailure("there is no watcher \(id)") }
        precondition(store.revision == revision, "call advance(to:) with this store first")
        guard watcher.slot == nil else {
            return watcher.next > revision
                ? EventPage(next: watcher.next, skipped: watcher.skipped) : EventPage(next: revision + 1)
        }
        let group = groups.index(of: watcher.span)
        var page =
            if let shared = try sharedPage(for: watcher, of: group, in: store) { shared } else {
                try searchedPage(for: &watcher, as: id, in: store, mayStartPass: mayStartPass)
            }
        if !watcher.omitting.isEmpty { page.events.removeAll { watcher.omitting.contains($0.kind) } }
        watcher.next = page.next
        watcher.skipped = page.skipped
        if page.next > revision {
            watcher.slot = addWaiting(id, to: group ?? groups.insert(watcher.span, or: Group()))
            if watcher.hasJoinedScan { scan.remove(id) }
            watcher.hasJoinedScan = false
        }
        watchers[id] = watcher
        return page
    }

    /// Returns the changes that the last `advance` has found, if the watcher lacks exactly these and they fit a page.
    private mutating func sharedPage(
        for watcher: Watcher, of group: SpanTree<Group>.Index?, in store: KeyValueMachine
    ) throws -> EventPage? {
        guard let group, !groups[group].changes.isEmpty, groups[group].firstRevision == watcher.next,
            watcher.skipped == 0, watcher.next >= store.compactedRevision
        else { return nil }
        let changes = groups[group].changes
        if lastRead?.changes != changes || lastRead?.withPrevious != watcher.withPrevious {
            let events = try store.events(at: changes, withPrevious: watcher.withPrevious, maxBytes: pageBytes)
            lastRead = (changes, watcher.withPrevious, events)
        }
        return lastRead?.events.map { EventPage(events: $0, next: revision + 1) }
    }

    /// Returns the next events of a watcher from the history, with the help of the shared scan if it is far behind.
    private mutating func searchedPage(
        for watcher: inout Watcher, as id: ID, in store: KeyValueMachine, mayStartPass: () -> Bool
    ) throws -> EventPage {
        if !watcher.hasJoinedScan, store.countChanges(from: watcher.next) > scan.limits.longLag {
            joinScan(&watcher, as: id)
        }
        if let known = scan.candidates(of: id, from: watcher.next), known.revisions.isEmpty,
            known.end >= store.compactedRevision, scan.isSearching(for: id)
        {
            scan.advance(for: id, in: store, mayStartPass: mayStartPass)
        }
        guard let candidates = scan.candidates(of: id, from: watcher.next) else {
            return try ownPage(for: watcher, in: store)
        }
        watcher.skip(to: candidates.first)
        guard candidates.revisions.isEmpty else { return try ownPage(for: watcher, among: candidates, in: store) }
        if scan.isSearching(for: id), watcher.next >= store.compactedRevision {
            return EventPage(next: watcher.next, skipped: watcher.skipped)
        }
        scan.remove(id)
        return try ownPage(for: watcher, in: store)
    }

    /// Reads the events of one watcher, from all revisions or only from `candidates`.
    private func ownPage(
        for watcher: Watcher, among candidates: CandidateRevisions? = nil, in store: KeyValueMachine
    ) throws -> EventPage {
        guard watcher.next <= revision else { return EventPage(next: watcher.next, skipped: watcher.skipped) }
        if let revisionBytes {
            return try store.events(
                in: watcher.span, from: watcher.next, withPrevious: watcher.withPrevious, cutAt: pageBytes,
                omitting: watcher.omitting, candidates: candidates, atMost: revisionBytes)
        }
        return try store.events(
            in: watcher.span, from: watcher.next, skipping: watcher.skipped, withPrevious: watcher.withPrevious,
            omitting: watcher.omitting, candidates: candidates, maxBytes: pageBytes)
    }
}
