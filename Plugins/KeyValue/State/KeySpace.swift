import RaftCore

/// The keys with their history: the present version of each key in a tree, and all earlier ones in a ``History``.
/// The tree has short values too. All others are only in a ``ValueStore``.
///
/// A deleted key stays in the tree as a tombstone until its delete is compacted, because the way to its past begins
/// there. Compaction only moves `compactedRevision`; ``sweep(steps:keeping:)`` then frees the memory in small steps.
struct KeySpace: Sendable {
    /// The sizes of the present versions.
    private struct Sizes {
        var counted = 0
        var rows = 0

        @inline(__always)
        mutating func add(_ version: KeyVersion, times factor: Int) {
            guard !version.isTombstone else { return }
            counted += factor * version.size
            rows += factor * version.row.bytes.count
        }
    }

    private(set) var tree = RowTree()
    private(set) var history: History
    private(set) var values: ValueStore
    private(set) var revision: Revision
    private(set) var compactedRevision: Revision
    private var present = Sizes()
    /// The size of the changes from `firstCounted` on.
    private(set) var historyBytes = 0
    /// The position of the first change that counts for the size.
    ///
    /// The values that earlier changes have replaced are dead. The changes of the compacted revision stay, for watches.
    /// They must not count, or a store that one delete has emptied would stay full.
    private(set) var firstCounted: Int
    /// The number of puts since this state was loaded. It is no part of the replicated state.
    private(set) var putCount = 0
    /// Whether a key has changed since the last `commit`.
    private var hasChanges = false
    /// The counter of a database, which rises during a load and during a command with many changes.
    var progress: ProgressCounter?

    /// The highest revision that a snapshot may have. It leaves headroom for more changes than a store can ever make.
    static var highestRevision: Revision { 3 << 61 }

    /// The revision that the store has after `commit`.
    var pendingRevision: Revision { hasChanges ? revision + 1 : revision }

    /// The size of the present versions, as ``KeyValueLimits`` counts it.
    var presentBytes: Int { present.counted }
    /// An estimate of the memory for the present keys: their rows, the spare capacity in leaves, and their addresses.
    var treeBytes: Int { present.rows + present.rows / 8 + 32 * tree.count }

    /// Creates a key space without keys. If `values` has segments, ``load()`` must follow.
    init(revision: Revision = 1, compactedRevision: Revision = 0, values: ValueStore = ValueStore()) {
        self.revision = revision
        self.compactedRevision = compactedRevision
        self.values = values
        firstCounted = values.checkpointed.extent.firstCounted
        history = History(first: values.checkpointed.extent.first)
    }

    // MARK: Reading

    /// Returns the value of a version. Like all functions that read values, it throws `StorageError` code `corrupt`.
    func value(of version: KeyVersion) throws -> [UInt8] {
        if let inline = version.inlineValue { return [UInt8](inline) }
        return try values.value(of: version.header)
    }

    func item(of version: KeyVersion) throws -> KeyValueItem { version.item(value: try value(of: version)) }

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
    func scan(
        _ span: KeySpan, at revision: Revision = .max, isDescending: Bool = false, _ body: (KeyVersion) throws -> Bool
    ) rethrows {
        guard !span.isSingleKey else { return _ = try find(span.key, at: revision).map(body) }
        try span.withBounds { bounds in
            try tree.scan(bounds, at: revision, isDescending: isDescending) { row in
                try version(of: row, at: revision).map(body) ?? true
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
    mutating func write(_ key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer?, lease: LeaseID?) -> LeaseID? {
        let revision = revision + 1
        var formerLease: Int64 = 0
        tree.edit(key) { rows, index, isFound in
            let old = isFound ? KeyVersion(rows[index]) : nil
            let existed = old.map { !$0.isTombstone } ?? false
            let replaced = old?.header ?? KeyVersion.Header()
            formerLease = replaced.lease
            historyBytes += KeyValueLimits.versionOverhead + key.count + replaced.length
            if let old { present.add(old, times: -1) }

            let header = history.append(
                key: key, revision: revision, length: value?.count, lease: lease, replaced: replaced, existed: existed)
            values.append(value, at: header.position, keyBytes: key.count)
            rows.write(header, key: key, value: value, at: index, replacing: isFound)
            present.add(KeyVersion(rows[index]), times: 1)
            let added = (value == nil ? 0 : 1) - (existed ? 1 : 0)
            return RowTree.Effect(count: added, revision: added == 0 ? 0 : revision)
        }
        hasChanges = true
        if value != nil { putCount += 1 }
        if history.end % 1024 == 0 { progress?.advance() }
        return LeaseID(stored: formerLease)
    }

    /// Completes the next revision, if a key has changed in it.
    mutating func commit() {
        revision = pendingRevision
        hasChanges = false
    }

    // MARK: Compacting

    /// Makes the revisions before `revision` unreadable.
    mutating func compact(to revision: Revision) {
        compactedRevision = max(compactedRevision, min(revision, self.revision))
    }

    /// Makes `revision` and all before it unreadable. If it is the present one, an empty revision follows it.
    mutating func compact(through revision: Revision) {
        self.revision = max(self.revision, revision + 1)
        compact(to: revision + 1)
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
                guard change.revision <= compactedRevision else {
                    // Earlier revisions go first, so that no value dies while its change is in the history.
                    compactedRevision = change.revision
                    continue
                }
                historyBytes -= change.replaced.size
                values.countReleased(change.replaced.size)
                firstCounted += 1
            }
            steps -= 1
        }
    }

    /// Returns whether ``sweep(steps:keeping:)`` has freed all that a compaction at `revision` has made unreadable.
    func hasFreed(through revision: Revision) -> Bool {
        (firstCounted == history.end || history[firstCounted].revision > revision)
            && (history.first == firstCounted || history[history.first].revision >= revision)
    }

    private mutating func dropFirstChange() {
        let position = history.first
        let change = history[position]
        if change.isDeletion {
            values.countReleased(change.replaced.sizeOfKey)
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

    // MARK: Checkpointing

    /// Takes the result of a checkpoint of this key space, or of an earlier state of it.
    mutating func adopt(_ checkpointed: SegmentList) {
        values.adopt(checkpointed, end: history.end)
        history.release(before: checkpointed.extent.first)
    }

    /// Checkpoints into arrays.
    mutating func checkpointInMemory() throws {
        var checkpointed = try checkpoint(in: nil)
        try checkpointed.collectGarbage(SegmentList.GarbageCollection(segmentBytes: values.segmentBytes), in: nil)
        adopt(checkpointed)
    }

    // MARK: Undoing

    /// Drops the tree from a copy that is kept for long. With the tree, each write of the original would copy a path.
    mutating func dropTree() { tree = .empty }

    /// Gives a copy without a tree its tree back, by undoing the changes of a later state.
    mutating func takeTree(from later: inout KeySpace) throws {
        tree = exchange(&later.tree, with: .empty)
        for position in (history.end..<later.history.end).reversed() {
            let old = later.history[position].replaced
            // Otherwise the key has an earlier change to undo.
            guard old.header.position < history.end else { continue }
            let value = old.header.isShort ? try values.value(of: old.header) : []
            value.withUnsafeBytes {
                _ = set(old.row.key, to: old.header.position > 0 ? old.header : nil, value: old.isTombstone ? nil : $0)
            }
        }
        for position in (history.first..<min(history.end, later.history.first)).reversed() {
            let change = history[position]
            guard change.isDeletion, tree.find(change.row.key) == nil else { continue }
            _ = set(change.row.key, to: change.made(at: position), value: nil)
        }
    }

    /// Changes only the tree. A nil header removes the row, and a nil value makes it a tombstone.
    /// - Returns: The sizes of the present versions with this change.
    private mutating func set(
        _ key: UnsafeRawBufferPointer, to header: KeyVersion.Header?, value: UnsafeRawBufferPointer?
    ) -> Sizes {
        var sizes = present
        tree.edit(key) { rows, index, isFound in
            let before = isFound && !rows[index].isTombstone ? 1 : 0
            if isFound { sizes.add(KeyVersion(rows[index]), times: -1) }
            guard let header else {
                if isFound { rows.remove(at: index) }
                return RowTree.Effect(count: -before)
            }
            rows.write(header, key: key, value: value, at: index, replacing: isFound)
            sizes.add(KeyVersion(rows[index]), times: 1)
            return value == nil
                ? RowTree.Effect(count: -before, revision: header.modRevision)
                : RowTree.Effect(count: 1 - before, revision: header.createRevision)
        }
        return sizes
    }

    // MARK: Loading

    /// Builds the tree and the history from the rows of the segments. Reads no long value.
    mutating func load() throws {
        var checkpointed = values.checkpointed
        var order = RowOrder(of: self)
        for place in checkpointed.segments.indices {
            let file = checkpointed.segments[place].file
            try file.read { reader in
                checkpointed.segments[place].index(reader.rows)
                let rows = reader.rows.filter { !checkpointed.segments[place].dead[$0.index] }
                for (number, row) in rows.enumerated() {
                    if number % 32 == 0 {
                        progress?.advance()
                        tree.prefetch(count: min(32, rows.count - number), key: { rows[number + $0].change.row.key })
                    }
                    guard order.accepts(row.change, at: row.position) else {
                        throw file.corrupt("the row at position \(row.position) does not fit the root")
                    }
                    let header = row.change.made(at: row.position)
                    let value = header.isShort ? try reader.value(of: row) : .empty
                    present = set(row.change.row.key, to: header, value: row.change.isDeletion ? nil : value)
                    if row.position >= history.first { history.append(row.change) }
                    if row.position >= firstCounted { historyBytes += row.change.replaced.size }
                }
            }
        }
        guard order.isComplete else { throw StorageError(.corrupt, "the key-value store lacks a part of its history") }
        adopt(checkpointed)
    }

    /// Adds an item of another store, as a change that is compacted at once. ``finishImport(at:)`` must follow.
    mutating func add(importing item: KeyValueItem) {
        var replaced = KeyVersion.Header()
        replaced.createRevision = item.createRevision
        replaced.version = item.version - 1
        item.key.withUnsafeBytes { key in
            let header = history.append(
                key: key, revision: item.modRevision, length: item.value.count, lease: item.lease, replaced: replaced,
                existed: true)
            item.value.withUnsafeBytes { value in
                values.append(value, at: header.position, keyBytes: key.count)
                present = set(key, to: header, value: value)
            }
        }
        history.removeFirst()
        firstCounted += 1
        revision = max(revision, item.modRevision)
        if values.isCheckpointDue { checkpointImported() }
    }

    /// Compacts at `revision`, or at that of the newest item if that is higher.
    mutating func finishImport(at revision: Revision) {
        checkpointImported()
        // The dropped changes are not in the order of their revisions, so watchers must not see them.
        history = History(first: history.end)
        jump(to: revision)
    }

    private mutating func checkpointImported() {
        do { adopt(try checkpoint(in: nil)) } catch { preconditionFailure("writing to an array cannot fail: \(error)") }
    }
}
