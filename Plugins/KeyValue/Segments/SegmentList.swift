import RaftCore

/// The rows of a run of positions: an immutable file or array, the addresses of its values, and its dead rows.
struct Segment: Sendable {
    let file: SegmentFile
    private(set) var dead: Bits
    /// The position of each row, and the offset of its value in the file.
    private(set) var positions: [Int]
    private var offsets: [UInt32]
    private(set) var liveCount: Int
    private(set) var deadBytes = 0

    /// Creates a segment. Without `positions` and `offsets`, ``index(_:)`` must follow.
    init(_ file: SegmentFile, dead: Bits, positions: [Int] = [], offsets: [UInt32] = []) {
        self.file = file
        self.dead = dead
        self.positions = positions
        self.offsets = offsets
        liveCount = positions.count
    }

    var liveBytes: Int { file.layout.size - deadBytes }

    /// Takes the addresses and the sizes from all rows of the file.
    mutating func index(_ rows: [SegmentRow]) {
        positions = rows.map { $0.position }
        offsets = rows.map { UInt32($0.valueOffset) }
        liveCount = rows.count
        deadBytes = 0
        for row in rows where dead[row.index] {
            liveCount -= 1
            deadBytes += SegmentRow.size(keyBytes: row.change.row.key.count, valueBytes: row.change.length)
        }
    }

    mutating func kill(_ index: Int, bytes: Int) {
        guard !dead[index] else { return }
        dead.set(index)
        liveCount -= 1
        deadBytes += min(bytes, liveBytes)
    }

    func value(at index: Int, length: Int) throws -> [UInt8] {
        try file.value(of: positions[index], at: Int(offsets[index]), length: length)
    }

    func forEachLiveRow(_ body: RowVisitor) throws {
        try file.read { reader in
            for row in reader.rows where !dead[row.index] { try body(row.position, row.change, reader.value(of: row)) }
        }
    }
}

/// The result of a checkpoint: all segments, in the order of their positions.
struct SegmentList: Sendable {
    /// The positions of the history and the counters of the ``ValueStore`` in the state that was checkpointed.
    struct Extent {
        var first = 1
        var firstCounted = 1
        var end = 1
        var addedBytes = 0
        var releasedBytes = 0
        var tombstoneBytes = 0
    }

    /// The bounds of one round of garbage collection.
    struct GarbageCollection {
        let segmentBytes: Int
        /// The share of dead bytes above which segments are rewritten, as its reciprocal.
        var oneIn = 3
        /// The bytes that the disk can spare.
        var spareBytes = Int.max
    }

    var segments: [Segment] = []
    var extent = Extent()

    /// Returns the place of the segment that has a position, and the index of its row there.
    func find(_ position: Int) -> (place: Int, index: Int)? {
        let place = segments.countOfPrefix { $0.positions[0] <= position } - 1
        guard place >= 0 else { return nil }
        let positions = segments[place].positions
        // A segment that was never garbage-collected mostly has no gaps.
        var index = min(position - positions[0], positions.count - 1)
        if positions[index] != position { index = positions.countOfPrefix { $0 <= position } - 1 }
        return positions[index] == position ? (place, index) : nil
    }

    // MARK: Garbage collection

    /// Rewrites some segments without their dead rows. Positions stay, so the tree never learns of it.
    /// - Parameter folder: The place of new segments; nil for memory.
    mutating func collectGarbage(_ collection: GarbageCollection, in folder: StoreFolder?) throws {
        try rewrite(choose(for: collection), segmentBytes: collection.segmentBytes, in: folder)
    }

    /// Writes the live rows of the segments at some places into new segments.
    mutating func rewrite(_ places: Set<Int>, segmentBytes: Int, in folder: StoreFolder?) throws {
        var chosen = places.sorted()
        while let last = chosen.popLast() {
            var first = last
            while chosen.last == first - 1 { first = chosen.removeLast() }
            var writer = SegmentWriter(segmentBytes: segmentBytes, folder: folder)
            do {
                for segment in segments[first...last] {
                    try segment.forEachLiveRow { try writer.append($1, at: $0, value: $2) }
                }
                segments.replaceSubrange(first...last, with: try writer.finish())
            } catch let error as StorageError where error.code == .corrupt {
                // The file has reported it, and is not chosen again.
            }
        }
    }

    /// Returns the places of the segments that the next round rewrites: the emptiest ones, and two small neighbours.
    func choose(for collection: GarbageCollection) -> Set<Int> {
        let sound = segments.indices.filter { !segments[$0].file.isCorrupt }
        let live = sound.reduce(0) { $0 + segments[$1].liveBytes }
        var dead = sound.reduce(0) { $0 + segments[$1].deadBytes }
        var isTooEmpty: Bool { dead * collection.oneIn > live + dead }
        var chosen = Set<Int>()
        var written = 0
        if isTooEmpty {
            func fill(_ place: Int) -> Double {
                Double(segments[place].liveBytes) / Double(segments[place].file.layout.size)
            }
            for place in sound.sorted(by: { fill($0) < fill($1) }) {
                let sum = written + segments[place].liveBytes
                guard isTooEmpty, sum <= collection.spareBytes, chosen.isEmpty || sum <= 4 * collection.segmentBytes
                else {
                    break
                }
                chosen.insert(place)
                written = sum
                dead -= segments[place].deadBytes
            }
        }
        // Joining only bounds the number of open files. It comes late, because most small segments die by themselves.
        guard sound.count > 8 + 2 * live / collection.segmentBytes else { return chosen }
        let pairs = zip(sound, sound.dropFirst()).filter { $0 + 1 == $1 }
            .map { (place: $0, bytes: segments[$0].liveBytes + segments[$1].liveBytes) }
        guard let pair = pairs.min(by: { $0.bytes < $1.bytes }),
            pair.bytes <= min(collection.segmentBytes, collection.spareBytes - written)
        else { return chosen }
        return chosen.union([pair.place, pair.place + 1])
    }
}

/// A fixed number of bits, which begin with the lowest one of the first byte.
struct Bits: Sendable {
    private(set) var bytes: [UInt8]

    init(count: Int) { bytes = [UInt8](repeating: 0, count: (count + 7) / 8) }
    init(count: Int, from source: SnapshotSource) throws { bytes = try source.read((count + 7) / 8) }

    subscript(index: Int) -> Bool { bytes[index / 8] >> (index % 8) & 1 == 1 }

    mutating func set(_ index: Int) { bytes[index / 8] |= 1 << (index % 8) }
}
