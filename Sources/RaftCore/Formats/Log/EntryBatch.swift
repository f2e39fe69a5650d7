public import RaftMembership

/// Consecutive encoded entries in one immutable buffer. Copying and slicing share the buffer.
public struct EntryBatch: Sendable {
    @usableFromInline
    final class Storage: Sendable {
        @usableFromInline let bytes: [UInt8]
        /// The offset of each entry, and after them the end of the last one.
        @usableFromInline let offsets: [UInt32]
        @usableFromInline let firstIndex: LogIndex
        /// Whether all entries are commands without flags, and without other extensions than a timestamp.
        let isPlain: Bool

        init(bytes: [UInt8], offsets: [UInt32], firstIndex: LogIndex, isPlain: Bool) {
            self.bytes = bytes
            self.offsets = offsets
            self.firstIndex = firstIndex
            self.isPlain = isPlain
        }
    }

    @usableFromInline let storage: Storage
    /// The positions in `storage.offsets` of the first entry and of the end.
    @usableFromInline let lower: Int32
    @usableFromInline let upper: Int32

    init(storage: Storage, lower: Int, upper: Int) {
        self.storage = storage
        self.lower = Int32(lower)
        self.upper = Int32(upper)
    }

    private static let nothing = Storage(bytes: [], offsets: [0], firstIndex: 1, isPlain: true)

    /// A batch without entries.
    public static let empty = EntryBatch(storage: nothing, lower: 0, upper: 0)

    /// Creates a batch from `count` encoded entries, of which the first has the index `firstIndex`. Checks lengths,
    /// versions, bounds, continuity, that terms never decrease, and every checksum (rule D3).
    /// - Throws: `StorageError` code `tooNew` for entries of a newer release, `corrupt` for any others.
    public init(verifying bytes: [UInt8], firstIndex: LogIndex, count: Int) throws(StorageError) {
        var offsets: [UInt32] = [0]
        // Limits the count to what the bytes can contain.
        guard count >= 0, count <= bytes.count / EntryHeader.size, bytes.count <= Int(UInt32.max) else {
            throw .truncated
        }
        offsets.reserveCapacity(count + 1)
        var isPlain = true
        let corruption: StorageError? = bytes.withUnsafeBytes { buffer in
            var offset = 0
            var term = Term.zero
            do throws(StorageError) {
                for position in 0..<count {
                    let entry = UnsafeRawBufferPointer(rebasing: buffer[offset...])
                    let header = try EntryHeader.verify(entry)
                    guard header.index == firstIndex + position else { throw .notContiguous }
                    guard header.term >= term, header.term > .zero else { throw .termDecreases }
                    term = header.term
                    let isExtended = header.extensionsLength > 0 && EntryExtensions.loneTimestamp(of: entry) == nil
                    if header.kind != .command || isExtended || header.flags != 0 {
                        isPlain = false
                    }
                    offset += header.totalLength
                    offsets.append(UInt32(offset))
                }
                guard offset == buffer.count else { throw .truncated }
                return nil
            } catch {
                return error
            }
        }
        if let corruption { throw corruption }
        self.init(
            storage: Storage(
                bytes: bytes, offsets: offsets, firstIndex: firstIndex, isPlain: isPlain),
            lower: 0, upper: count)
    }

    /// The number of entries.
    @inlinable public var count: Int { Int(upper - lower) }
    /// Whether the batch has no entries.
    @inlinable public var isEmpty: Bool { upper == lower }
    /// The index of the first entry.
    @inlinable public var firstIndex: LogIndex { storage.firstIndex + Int(lower) }
    /// The index of the last entry. Undefined for an empty batch.
    @inlinable public var lastIndex: LogIndex { storage.firstIndex + Int(upper) + -1 }
    /// Whether all entries are commands without flags, and without other extensions than a timestamp, so that callers
    /// need not look at each. May be false for a slice of which this is true.
    package var isPlain: Bool { storage.isPlain }
    /// The size of all encoded entries, in bytes.
    @inlinable public var byteCount: Int { Int(storage.offsets[Int(upper)] - storage.offsets[Int(lower)]) }

    /// Calls `body` with the bytes of all entries.
    @inlinable
    public func withUnsafeBytes<Result>(_ body: (UnsafeRawBufferPointer) throws -> Result) rethrows -> Result {
        let start = Int(storage.offsets[Int(lower)])
        let end = Int(storage.offsets[Int(upper)])
        return try storage.bytes.withUnsafeBytes {
            try body(UnsafeRawBufferPointer(rebasing: $0[start..<end]))
        }
    }

    /// Calls `body` with the bytes of the entry at `position`, counted from 0.
    @inlinable
    public func withUnsafeBytes<Result>(
        ofEntryAt position: Int, _ body: (UnsafeRawBufferPointer) throws -> Result
    ) rethrows -> Result {
        let start = Int(storage.offsets[Int(lower) + position])
        let end = Int(storage.offsets[Int(lower) + position + 1])
        return try storage.bytes.withUnsafeBytes {
            try body(UnsafeRawBufferPointer(rebasing: $0[start..<end]))
        }
    }

    /// The size of an entry's header, for functions that are compiled into other modules.
    @usableFromInline static let headerSize = EntryHeader.size

    /// Calls `body` with the payload of the entry at `position`, counted from 0.
    @inlinable
    package func withPayload<Result>(
        at position: Int, _ body: (UnsafeRawBufferPointer) throws -> Result
    ) rethrows -> Result {
        try withUnsafeBytes(ofEntryAt: position) { raw in
            // The extensions' length was checked when the batch was made.
            let extensions = Int(UInt32(littleEndian: raw.loadUnaligned(fromByteOffset: 24, as: UInt32.self)))
            return try body(UnsafeRawBufferPointer(rebasing: raw[(Self.headerSize + extensions)...]))
        }
    }

    /// Calls `body` with the payloads of those entries at `positions` that are commands.
    func withCommands(at positions: Range<Int>, _ body: (UnsafeBufferPointer<UnsafeRawBufferPointer>) -> Void) {
        withUnsafeTemporaryAllocation(of: UnsafeRawBufferPointer.self, capacity: positions.count) { commands in
            // The payloads point into the bytes, which stay valid within this closure.
            withUnsafeBytes { _ in
                var count = 0
                for position in positions where kind(at: position) == .command {
                    withPayload(at: position) { commands.initializeElement(at: count, to: $0) }
                    count += 1
                }
                body(UnsafeBufferPointer(rebasing: commands[..<count]))
            }
        }
    }

    @inlinable
    package func kind(at position: Int) -> EntryKind {
        EntryKind(rawValue: storage.bytes[Int(storage.offsets[Int(lower) + position]) + 1])
    }

    /// Whether one of the entries is a no-op or a configuration, without which a cluster cannot continue.
    ///
    /// A storage that allocates disk space ahead accepts such a batch while it rejects others (rule D4).
    public var mayUseReserve: Bool {
        (0..<count).contains { kind(at: $0).mayUseReserve }
    }

    /// Whether the batch has entries, and all of them are pulses (rule H5).
    package var hasOnlyPulses: Bool { !isPlain && !isEmpty && (0..<count).allSatisfy { kind(at: $0) == .pulse } }

    /// Returns the term of the entry at `position`, counted from 0.
    @inlinable
    public func term(at position: Int) -> Term {
        withUnsafeBytes(ofEntryAt: position) {
            Term(UInt64(littleEndian: $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self)))
        }
    }

    /// Returns the index and term of the entry at `position`, counted from 0.
    @inlinable
    public func id(at position: Int) -> LogID {
        LogID(term: term(at: position), index: firstIndex + position)
    }

    /// Returns the entries from `index` on: at most `maxCount`, and at most `maxBytes` unless the first one alone is
    /// larger.
    public func slice(from index: LogIndex, maxCount: Int = .max, maxBytes: Int = .max) -> EntryBatch {
        guard !isEmpty, index <= lastIndex else { return .empty }
        if index <= firstIndex, count <= maxCount, byteCount <= maxBytes { return self }
        let start = max(Int(lower), index - storage.firstIndex)
        var end = min(Int(upper), maxCount >= count ? Int(upper) : start + maxCount)
        let base = Int(storage.offsets[start])
        if Int(storage.offsets[end]) - base > maxBytes {
            // A binary search for the last end within the limit: offsets ascend.
            var low = start + 1
            var high = end
            while low < high {
                let middle = (low + high + 1) / 2
                if Int(storage.offsets[middle]) - base <= maxBytes {
                    low = middle
                } else {
                    high = middle - 1
                }
            }
            end = low
        }
        return EntryBatch(storage: storage, lower: start, upper: end)
    }

    /// Returns the entries up to and including `index`.
    public func prefix(through index: LogIndex) -> EntryBatch {
        guard !isEmpty, index >= firstIndex else { return .empty }
        return EntryBatch(
            storage: storage, lower: Int(lower), upper: min(Int(upper), index - storage.firstIndex + 1))
    }

    /// Returns one batch with the entries of `batches`, which must be consecutive.
    public static func joining(_ batches: [EntryBatch]) -> EntryBatch {
        guard let first = batches.first else { return .empty }
        if batches.count == 1 { return first }
        var bytes: [UInt8] = []
        var offsets: [UInt32] = [0]
        bytes.reserveCapacity(batches.reduce(0) { $0 + $1.byteCount })
        offsets.reserveCapacity(batches.reduce(1) { $0 + $1.count })
        var next = first.firstIndex
        for batch in batches {
            precondition(batch.firstIndex == next, "joined batches follow one another")
            next = batch.lastIndex.next
            let shift = UInt32(bytes.count) &- batch.storage.offsets[Int(batch.lower)]
            batch.withUnsafeBytes { bytes.append(contentsOf: $0) }
            for position in Int(batch.lower)..<Int(batch.upper) {
                offsets.append(batch.storage.offsets[position + 1] &+ shift)
            }
        }
        let count = offsets.count - 1
        return EntryBatch(
            storage: Storage(
                bytes: bytes, offsets: offsets, firstIndex: first.firstIndex,
                isPlain: batches.allSatisfy(\.isPlain)), lower: 0, upper: count)
    }
}

extension EntryBatch: Hashable {
    public static func == (lhs: EntryBatch, rhs: EntryBatch) -> Bool {
        guard lhs.count == rhs.count else { return false }
        if lhs.isEmpty { return true }
        if lhs.storage === rhs.storage { return lhs.lower == rhs.lower }
        guard lhs.firstIndex == rhs.firstIndex, lhs.byteCount == rhs.byteCount else { return false }
        return lhs.withUnsafeBytes { left in
            rhs.withUnsafeBytes { right in left.elementsEqual(right) }
        }
    }

    public func hash(into hasher: inout Hasher) {
        hasher.combine(count)
        withUnsafeBytes { hasher.combine(bytes: $0) }
    }
}

extension [EntryBatch] {
    /// Returns these batches with `repairs` in place of the entries at the same indices, for storages that keep
    /// batches. The batches must be consecutive and contain all indices of `repairs`.
    package func replacing(_ repairs: EntryBatch) -> [EntryBatch] {
        var result: [EntryBatch] = []
        var isPlaced = false
        for batch in self {
            if batch.firstIndex < repairs.firstIndex {
                result.append(batch.prefix(through: repairs.firstIndex.previous))
            }
            if !isPlaced, batch.lastIndex >= repairs.firstIndex {
                result.append(repairs)
                isPlaced = true
            }
            if batch.lastIndex > repairs.lastIndex {
                result.append(batch.slice(from: Swift.max(batch.firstIndex, repairs.lastIndex.next)))
            }
        }
        return result
    }
}
