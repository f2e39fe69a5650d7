import RaftCore

/// The values of all versions. The address of a value is the position of the change that has set it.
///
/// New values are held in blocks in memory. A *checkpoint* writes them into a segment, together with the rows of their
/// changes. Nodes checkpoint at different times, so no result may depend on where a value is stored.
struct ValueStore: Sendable {
    /// The size of the changes after which a checkpoint is due.
    let segmentBytes: Int
    /// Whether the segments are arrays, which the state machine makes itself. Otherwise a ``StoreCheckpointer``
    /// makes files.
    let isInMemory: Bool
    /// The result of the last checkpoint.
    private(set) var checkpointed = SegmentList()
    /// The values from the end of the last checkpoint on, and perhaps some before.
    private var blocks: [Page] = []
    /// The size of all changes that were added since the start, and of those that have left the history.
    private(set) var addedBytes = 0
    private(set) var releasedBytes = 0
    /// The part of `addedBytes` that is tombstones.
    private(set) var tombstoneBytes = 0

    init(segmentBytes: Int = 1 << 20, isInMemory: Bool = true) {
        precondition((1...1 << 30).contains(segmentBytes), "the size of segments must be from 1 byte to 1 GiB")
        self.segmentBytes = segmentBytes
        self.isInMemory = isInMemory
    }

    /// The size of the changes that no segment has.
    var dirtyBytes: Int { addedBytes - checkpointed.extent.addedBytes }
    /// The part of ``dirtyBytes`` that is puts.
    var dirtyPutBytes: Int { dirtyBytes - (tombstoneBytes - checkpointed.extent.tombstoneBytes) }
    /// The size of what has left the history since the last checkpoint.
    var dyingBytes: Int { releasedBytes - checkpointed.extent.releasedBytes }
    var isCheckpointDue: Bool { max(dirtyBytes, dyingBytes) >= segmentBytes }

    // MARK: Reading

    func isInFile(_ position: Int) -> Bool { !isInMemory && position < checkpointed.extent.end }

    /// Returns the value of a version that the tree or the history has.
    /// - Throws: `StorageError` code `corrupt`.
    func value(of version: KeyVersion.Header) throws -> [UInt8] {
        guard version.length > 0 else { return [] }
        try QueryCancellation.check()
        guard version.position < checkpointed.extent.end else { return [UInt8](dirtyValue(at: version.position)) }
        guard let (place, index) = checkpointed.find(version.position) else {
            throw StorageError(.corrupt, "the key-value store has no value at position \(version.position)")
        }
        return try checkpointed.segments[place].value(at: index, length: version.length)
    }

    /// Returns a view of the value of an unsaved change. It is valid until this store changes.
    func dirtyValue(at position: Int) -> UnsafeRawBufferPointer {
        blocks[blocks.countOfPrefix { $0.first <= position } - 1][position]
    }

    // MARK: Writing

    /// Adds the value of the next change; nil for a delete.
    @inline(__always)
    mutating func append(_ value: UnsafeRawBufferPointer?, at position: Int, keyBytes: Int) {
        if value == nil { tombstoneBytes += SegmentRow.size(keyBytes: keyBytes, valueBytes: 0) }
        let value = value ?? .empty
        addedBytes += SegmentRow.size(keyBytes: keyBytes, valueBytes: value.count)
        while true {
            if let start = blocks.last?.claim(position, bytes: value.count) { return start.store(value, at: 0) }
            ensureCapacity(at: position, bytes: value.count)
        }
    }

    private mutating func ensureCapacity(at position: Int, bytes: Int) {
        if let last = blocks.last, last.hasCapacity(at: position, bytes: bytes) {
            blocks[blocks.count - 1] = last.copy(before: position, capacity: last.capacity)
        } else {
            // Deletes and tiny values use up the slots long before the bytes.
            let wanted = min(2 * (blocks.last?.bytes(before: position) ?? 0) + 1024, 64 << 10)
            blocks.append(Page(first: position, slots: 512, capacity: max(bytes, wanted)))
        }
    }

    mutating func countReleased(_ bytes: Int) { releasedBytes += bytes }

    /// Takes the result of a checkpoint, and frees the blocks that it covers.
    /// - Parameter end: The position of the next change.
    mutating func adopt(_ list: SegmentList, end: Int) {
        checkpointed = list
        guard list.extent.end < end else { return blocks = [] }
        blocks.removeFirst(blocks.countOfPrefix { $0.first <= list.extent.end } - 1)
    }
}

/// A function that gets a change with its new value. Both are valid until it returns.
typealias RowVisitor = (_ position: Int, History.Change, _ value: UnsafeRawBufferPointer) throws -> Void

// These functions do not use the tree.
extension KeySpace {
    /// Writes the unsaved changes that are live, and returns the segments of this state.
    /// - Parameter folder: The place of new segments; nil for memory.
    func checkpoint(in folder: StoreFolder?) throws -> SegmentList {
        let (segments, dead) = findDeadRows()
        var writer = SegmentWriter(segmentBytes: values.segmentBytes, folder: folder)
        try forEachDirtyRow(except: dead) { try writer.append($1, at: $0, value: $2) }
        let extent = SegmentList.Extent(
            first: history.first, firstCounted: firstCounted, end: history.end, addedBytes: values.addedBytes,
            releasedBytes: values.releasedBytes, tombstoneBytes: values.tombstoneBytes)
        return SegmentList(segments: try segments + writer.finish(), extent: extent)
    }

    /// Returns the size of the rows that ``checkpoint(in:)`` would write.
    func checkpointBytes() -> Int {
        var bytes = 0
        forEachDirtyRow(except: findDeadRows().dirty) { _, change, value in
            bytes += SegmentRow.size(keyBytes: change.row.key.count, valueBytes: value.count)
        }
        return bytes
    }

    /// Visits the changes that made a present version or one in the history, in the order of their positions.
    func forEachLiveRow(_ body: RowVisitor) throws {
        let (segments, dead) = findDeadRows()
        for segment in segments { try segment.forEachLiveRow(body) }
        try forEachDirtyRow(except: dead, body)
    }

    private func forEachDirtyRow(except dead: Bits, _ body: RowVisitor) rethrows {
        let first = values.checkpointed.extent.end
        for position in first..<history.end where !dead[position - first] {
            try body(position, history[position], values.dirtyValue(at: position))
        }
    }

    /// Returns the segments that still have live rows, and a bit for each unsaved change that is dead.
    ///
    /// A compacted change kills the row that it has replaced. A delete that has left the history also kills itself.
    private func findDeadRows() -> (segments: [Segment], dirty: Bits) {
        var list = values.checkpointed
        let before = list.extent
        var dirty = Bits(count: history.end - before.end)
        func kill(_ position: Int, key: UnsafeRawBufferPointer, length: Int) {
            guard position < before.end else { return dirty.set(position - before.end) }
            guard let (place, index) = list.find(position) else { return }
            list.segments[place].kill(index, bytes: SegmentRow.size(keyBytes: key.count, valueBytes: length))
        }
        for position in before.firstCounted..<firstCounted {
            let old = history[position].replaced
            if !old.isTombstone { kill(old.header.position, key: old.row.key, length: old.header.length) }
        }
        for position in before.first..<history.first where history[position].isDeletion {
            kill(position, key: history[position].row.key, length: 0)
        }
        return (list.segments.filter { $0.liveCount > 0 }, dirty)
    }
}

extension Array {
    /// Returns the number of elements that pass a test, by binary search. They must all come before the others.
    @inline(__always)
    func countOfPrefix(where passes: (Element) -> Bool) -> Int {
        var low = 0
        var high = count
        while low < high {
            let middle = (low + high) / 2
            if passes(self[middle]) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
