/// The keys with their history: the present version of each key in a tree, and all earlier ones in a ``History``.
///
/// A deleted key stays in the tree as a tombstone until its delete is compacted, because the way to its past begins
/// there. Compaction only moves `compactedRevision`; ``sweep(steps:keeping:)`` then frees the memory in small steps.
struct KeySpace: Sendable {
    private(set) var tree = RowTree()
    private(set) var history = History()
    private(set) var revision: Revision = 1
    private(set) var compactedRevision: Revision = 0
    /// The size of the present versions, as ``KeyValueLimits`` counts it.
    private(set) var presentBytes = 0
    /// The size of the changes from `firstCounted` on.
    private(set) var historyBytes = 0
    /// The position of the first change that counts for the size.
    ///
    /// The changes before it have lost their large values. Those of the compacted revision stay, for watches. They must
    /// not count, or a store that one delete has emptied would stay full.
    private(set) var firstCounted = 1
    /// Whether a key has changed since the last `commit`.
    private var hasChanges = false

    /// The highest revision that a snapshot may have. It leaves room for more changes than a store can ever make.
    static var highestRevision: Revision { 3 << 61 }

    /// The revision that the store has after `commit`.
    var pendingRevision: Revision { hasChanges ? revision + 1 : revision }

    // MARK: Reading

    /// Throws unless `revision` can be read. 0 or less means the present one.
    func check(readable revision: Revision) throws(KeyValueError) {
        if revision > self.revision { throw .futureRevision(revision, present: self.revision) }
        if revision > 0, revision < compactedRevision { throw .compacted(revision, at: compactedRevision) }
    }

    /// Returns the version of a key at `revision`, or nil if it did not exist.
    func find(_ key: [UInt8], at revision: Revision = .max) -> KeyVersion? {
        key.withUnsafeBytes { tree.find($0) }.flatMap { version(of: $0, at: revision) }
    }

    /// Visits the keys that existed at `revision`, until `body` returns false.
    func scan(_ span: KeySpan, at revision: Revision = .max, isDescending: Bool = false, _ body: (KeyVersion) -> Bool) {
        guard !span.isSingleKey else { return _ = find(span.key, at: revision).map(body) }
        span.withBounds { bounds in
            tree.scan(bounds, at: revision, isDescending: isDescending) { row in
                version(of: row, at: revision).map(body) ?? true
            }
        }
    }

    /// Returns the number of keys at `revision`. It visits only leaves in which a key was created or deleted since.
    func count(_ span: KeySpan, at revision: Revision = .max) -> Int {
        guard !span.isSingleKey else { return find(span.key, at: revision) == nil ? 0 : 1 }
        return span.withBounds { bounds in
            tree.count(bounds, at: revision) { row in
                !row.isTombstone && KeyVersion(row).header.createRevision <= revision
                    || version(of: row, at: revision) != nil
            }
        }
    }

    /// Returns the positions of all changes after `revision`, or nil if some are forgotten.
    ///
    /// Some of the changes may be compacted. Read only their keys and revisions.
    func positionsOfChanges(after revision: Revision) -> Range<Int>? {
        let start = history.position(of: revision + 1, notBefore: history.firstKept)
        let isComplete = start > history.firstKept || history.firstKept == 1 || revision + 1 >= compactedRevision
        return isComplete ? start..<history.end : nil
    }

    private func version(of row: Row, at revision: Revision) -> KeyVersion? {
        history.version(before: KeyVersion(row), at: revision).flatMap { $0.isTombstone ? nil : $0 }
    }

    // MARK: Writing

    /// Sets a key in the next revision, or deletes an existing one if `value` is nil. A revision changes a key once.
    /// - Returns: The lease that the key had.
    mutating func write(_ key: UnsafeRawBufferPointer, value: NewValue?, lease: LeaseID?) -> LeaseID? {
        let revision = revision + 1
        var formerLease: Int64 = 0
        tree.edit(key) { rows, index, isFound in
            let old = isFound ? KeyVersion(rows[index]) : nil
            let existed = old.map { !$0.isTombstone } ?? false
            let oldSize = old?.size ?? KeyValueLimits.versionOverhead + key.count
            var header = old?.header ?? KeyVersion.Header()
            formerLease = header.lease
            header.modRevision = revision
            header.createRevision = value == nil ? 0 : existed ? header.createRevision : revision
            header.version = value == nil ? 0 : header.version &+ 1
            header.lease = lease?.rawValue ?? 0
            header.position = history.end
            header.changes &+= 1
            if header.changes % History.stride == 0 { header.anchor = history.end }

            history.append(key: key, revision: revision, isDeletion: value == nil, replaced: old)
            rows.write(header, key: key, value: value, at: index, replacing: isFound)
            historyBytes += oldSize
            if existed { presentBytes -= oldSize }
            if let value { presentBytes += KeyValueLimits.versionOverhead + key.count + value.bytes.count }
            let added = (value == nil ? 0 : 1) - (existed ? 1 : 0)
            return RowTree.Effect(count: added, revision: added == 0 ? 0 : revision)
        }
        hasChanges = true
        return LeaseID(stored: formerLease)
    }

    /// Ends the next revision, if a key has changed in it.
    mutating func commit() {
        revision = pendingRevision
        hasChanges = false
    }

    // MARK: Compacting

    /// Makes the revisions before `revision` unreadable.
    mutating func compact(to revision: Revision) {
        compactedRevision = max(compactedRevision, min(revision, self.revision))
    }

    /// Frees what is compacted, and compacts further while the history is larger than `bytes`.
    /// - Returns: Whether work is left after `steps` steps. A change takes two.
    mutating func sweep(steps: Int, keeping bytes: Int) -> Bool {
        var steps = steps
        while true {
            if history.first < firstCounted, history[history.first].revision < compactedRevision {
                guard steps > 0 else { return true }
                dropFirstChange()
            } else {
                guard firstCounted < history.end else { return false }
                let change = history[firstCounted]
                guard historyBytes > bytes || change.revision <= compactedRevision else { return false }
                guard steps > 0 else { return true }
                compactedRevision = max(compactedRevision, change.revision)
                historyBytes -= change.replaced.size
                history.removeLargeValue(at: firstCounted)
                firstCounted += 1
            }
            steps -= 1
        }
    }

    private mutating func dropFirstChange() {
        let position = history.first
        let change = history[position]
        if change.isDeletion {
            tree.edit(change.row.key) { rows, index, isFound in
                if isFound, rows[index].isTombstone, KeyVersion(rows[index]).header.position == position {
                    rows.remove(at: index)
                }
                return RowTree.Effect()
            }
        }
        history.removeFirst()
    }

    /// Jumps to a higher revision, and drops all history.
    mutating func jump(to revision: Revision) {
        self.revision = max(self.revision, revision)
        compactedRevision = self.revision
        _ = sweep(steps: .max, keeping: 0)
    }

    // MARK: Loading

    /// Creates a key space into which keys and changes are loaded.
    init(revision: Revision = 1, compactedRevision: Revision = 0, firstChange: Int = 1, firstCounted: Int = 1) {
        self.revision = revision
        self.compactedRevision = compactedRevision
        self.firstCounted = firstCounted
        history = History(first: firstChange)
    }

    /// Adds the present version of a key without a change in the history. A nil value makes it a tombstone.
    /// - Returns: False if the key is there already.
    mutating func load(_ header: KeyVersion.Header, key: UnsafeRawBufferPointer, value: [UInt8]?) -> Bool {
        var isNew = false
        tree.edit(key) { rows, index, isFound in
            guard !isFound else { return RowTree.Effect() }
            isNew = true
            NewValue.with(value) { rows.write(header, key: key, value: $0, at: index, replacing: false) }
            guard value != nil else { return RowTree.Effect(revision: header.modRevision) }
            presentBytes += KeyVersion(rows[index]).size
            return RowTree.Effect(count: 1, revision: header.createRevision)
        }
        revision = max(revision, header.modRevision)
        return isNew
    }

    /// Adds a change of a snapshot to the history.
    mutating func load(_ change: History.Change) {
        let row = change.row
        if history.end >= firstCounted { historyBytes += change.replaced.size }
        history.append(key: row.key, flags: row.flags, payloadBytes: row.payloadBytes, large: row.large) {
            $0.copyMemory(from: row.payload, byteCount: row.payloadBytes)
        }
    }
}
