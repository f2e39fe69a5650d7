/// One scan of the history for all watchers that are far behind, instead of one for each.
///
/// A *pass* starts at the lowest revision of the watchers that are queued, looks up each change once in a tree of their
/// spans, and lists for each watcher the revisions that concern it. The watchers then read only those, each at its own
/// speed. A watcher that arrives during a pass is queued for the next one.
///
/// A pass has no task of its own: any watcher that has nothing to read advances it by a page. So it never waits for a
/// slow watcher. One whose list is full leaves the pass at that revision.
struct SharedScan: Sendable {
    typealias ID = Watchers.ID

    struct Limits {
        /// The lag in changes up to which a member reads by itself. So short a scan costs less than opening a watch.
        var shortLag = 1000
        /// The lag above which a watcher joins that was current before. A mere burst of writes must make none wait.
        var longLag = 50_000
        /// The work of one page. A lookup or a match of a short key counts as 1.
        var pageWork = 10_000
        /// The number of listed revisions that the watchers divide among them, and the bounds of one watcher's share.
        var listedRevisions = 1 << 20
        var share = 64...4096
    }

    private struct Member {
        let span: KeySpan
        /// The revisions that it has yet to read. While it is in the pass, they are also complete up to the cursor.
        var candidates: CandidateRevisions
        /// The work that it has done for others.
        var workForOthers = 0
    }

    /// The state of a pass. `upcoming` and `spans` may name watchers that have left; only `members` counts.
    private struct Pass {
        /// The pass is over when this is empty.
        var members: Set<ID> = []
        /// The watchers that the cursor has not reached, the next one last. Until then, their keys cost no matches.
        var upcoming: [(start: Revision, id: ID)] = []
        var spans = SpanTree<[ID]>()
        /// The next change. It is no position, so that it stays valid when a snapshot replaces the store.
        var cursor: (revision: Revision, skipped: Int) = (0, 0)
    }

    /// The work of a change that one watcher matches, with some margin.
    private static let usualWork = 8

    var limits = Limits()
    /// The number of changes that all passes have looked up.
    private(set) var lookups = 0
    /// Each member is queued, or in the pass, or has left it and still reads its list.
    private var members: [ID: Member] = [:]
    private var queued: Set<ID> = []
    private var pass = Pass()

    var isEmpty: Bool { members.isEmpty }

    // MARK: Members

    /// Queues a watcher for the next pass.
    mutating func insert(_ id: ID, span: KeySpan, from start: Revision) {
        members[id] = Member(span: span, candidates: CandidateRevisions(end: start))
        queued.insert(id)
    }

    mutating func remove(_ id: ID) {
        guard members.removeValue(forKey: id) != nil else { return }
        release(id, at: 0)
    }

    /// Returns whether a watcher is queued or in the pass, so that its list may still grow.
    func isSearching(for id: ID) -> Bool { pass.members.contains(id) || queued.contains(id) }

    /// Drops a watcher's revisions before `start`, and returns the others; nil if it is no member.
    mutating func candidates(of id: ID, from start: Revision) -> CandidateRevisions? {
        members[id]?.candidates.drop(before: start)
        guard var candidates = members[id]?.candidates else { return nil }
        if pass.members.contains(id) { candidates.end = max(candidates.end, pass.cursor.revision) }
        return candidates
    }

    // MARK: Scanning

    /// Scans one page on behalf of a watcher that has nothing to read.
    ///
    /// The watcher is released, and reads by itself, if its lag is short, or if it has done as much for others as its
    /// own scan would take. That bounds its wait by its own lag, however far back the others start.
    /// - Parameter mayStartPass: Called if no pass is running.
    mutating func advance(for id: ID, in store: KeyValueMachine, mayStartPass: () -> Bool) {
        guard let end = candidates(of: id, from: 0)?.end else { return }
        let lag = store.countChanges(from: end)
        guard lag > limits.shortLag else { return release(id, at: end) }
        if pass.members.isEmpty {
            guard mayStartPass() else { return }
            startPass()
        }
        if pass.cursor.revision < store.compactedRevision { skip(to: store.compactedRevision) }
        let lookupsBefore = lookups
        if !pass.members.isEmpty { scanPage(of: store) }

        guard isSearching(for: id), let start = candidates(of: id, from: 0)?.end else { return }
        let isReached = !queued.contains(id) && start <= pass.cursor.revision + 1
        // A page that has covered few changes was spent on the matches of others.
        let ownWork = isReached ? Self.usualWork * (lookups - lookupsBefore) : 0
        members[id]?.workForOthers += max(0, limits.pageWork - ownWork)
        if members[id]?.workForOthers ?? 0 >= lag { release(id, at: start) }
    }

    private mutating func startPass() {
        pass.members = exchange(&queued, with: [])
        pass.upcoming = pass.members.compactMap { id in members[id].map { ($0.candidates.end, id) } }.sorted(by: >)
        pass.cursor = (pass.upcoming.last?.start ?? 0, 0)
    }

    /// Releases the watchers that need compacted changes, which then fail, and moves the cursor to the others.
    private mutating func skip(to compacted: Revision) {
        var lowest = Revision.max
        for id in pass.members {
            guard let start = members[id]?.candidates.end else { continue }
            if start < compacted { release(id, at: pass.cursor.revision) } else { lowest = min(lowest, start) }
        }
        if !pass.members.isEmpty { pass.cursor = (lowest, 0) }
    }

    private mutating func scanPage(of store: KeyValueMachine) {
        let history = store.state.keys.history
        let first = min(history.position(of: pass.cursor.revision) + pass.cursor.skipped, history.end)
        let share = min(max(limits.listedRevisions / members.count, limits.share.lowerBound), limits.share.upperBound)
        var work = 0
        var found: [SpanTree<[ID]>.Index] = []
        // Watched keys often share a prefix, and then most other keys cost one comparison instead of a search.
        var bounds = pass.spans.bounds
        for position in first..<history.end {
            let change = history[position]
            while work < limits.pageWork, let next = pass.upcoming.last, next.start <= change.revision {
                pass.upcoming.removeLast()
                work += addSpan(of: next.id)
                bounds = pass.spans.bounds
            }
            guard work < limits.pageWork else {
                pass.cursor = (change.revision, position - history.position(of: change.revision))
                return
            }
            lookups += 1
            if bounds?.contains(change.row.key) == true { pass.spans.find(change.row.key, into: &found) }
            work += (1 + found.count) * (1 + change.row.key.count / 256)
            guard !found.isEmpty else { continue }
            for group in found {
                work += list(change.revision, for: group, share: share)
                if pass.members.isEmpty { return }
            }
            found.removeAll(keepingCapacity: true)
        }
        for id in pass.members { release(id, at: store.revision + 1) }
    }

    /// Adds a watcher to the tree, and returns the work of that.
    private mutating func addSpan(of id: ID) -> Int {
        guard pass.members.contains(id), let span = members[id]?.span else { return 1 }
        let group = pass.spans.insert(span, or: [])
        pass.spans[group].append(id)
        return 4 * (1 + pass.spans.bytesOfSpan(at: group) / 256)
    }

    /// Lists a revision for the watchers of one span, and returns the work of that.
    private mutating func list(_ revision: Revision, for group: SpanTree<[ID]>.Index, share: Int) -> Int {
        var ids = exchange(&pass.spans[group], with: [])
        let work = 4 * ids.count
        ids.removeAll { id in
            guard pass.members.contains(id) else { return true }
            if members[id]?.candidates.append(revision, limit: share) == true { return false }
            release(id, at: revision)
            return true
        }
        guard !pass.members.isEmpty else { return work }
        if ids.isEmpty { pass.spans.remove(at: group) } else { pass.spans[group] = ids }
        return work
    }

    /// Stops searching for a watcher, whose list is complete before the revision `end`. The last one closes the pass.
    private mutating func release(_ id: ID, at end: Revision) {
        queued.remove(id)
        if pass.members.remove(id) != nil, pass.members.isEmpty { pass = Pass() }
        if let known = members[id]?.candidates.end, known < end { members[id]?.candidates.end = end }
    }
}

extension KeyValueMachine {
    /// Returns the number of changes in the history from a revision on.
    func countChanges(from start: Revision) -> Int { state.keys.history.end - state.keys.history.position(of: start) }
}

/// The revisions before ``end`` that change a span, in ascending order. A reader of the span can skip all others.
struct CandidateRevisions: Sendable {
    private(set) var revisions: ArraySlice<Revision> = []
    /// The first revision about which nothing is known.
    var end: Revision

    init(end: Revision) { self.end = end }

    /// The first revision that cannot be skipped.
    var first: Revision { revisions.first ?? end }

    mutating func drop(before start: Revision) { revisions = revisions.drop { $0 < start } }

    /// Adds a revision unless it is known. Returns false if it would exceed `limit` revisions.
    mutating func append(_ revision: Revision, limit: Int) -> Bool {
        guard revision >= end else { return true }
        guard revisions.count < limit else { return false }
        revisions.append(revision)
        end = revision + 1
        return true
    }
}
