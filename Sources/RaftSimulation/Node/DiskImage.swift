package import RaftCore
package import RaftMembership

/// The durable data of one simulated disk. It is a value, so an old copy costs nothing.
package struct DiskImage: Sendable {
    package private(set) var hardState: HardState?
    /// The terms of all entries that were ever in the log, including purged ones, for checks.
    package private(set) var terms = TermRuns()
    /// The entry before the first one of the log.
    package private(set) var base = LogID.zero
    package private(set) var snapshot: Snapshot?
    /// The bodies of complete snapshots.
    private(set) var bodies: [SnapshotID: [UInt8]] = [:]
    /// The snapshot that is being received.
    package var part: (id: SnapshotID, bytes: [UInt8], process: Int)?
    /// The entries of the log in consecutive batches.
    private var batches: [EntryBatch] = []
    /// Entries whose bytes have been corrupted.
    private(set) var rotten: Set<LogIndex> = []
    /// The snapshot whose body has been corrupted, or whose state a database has lost.
    private(set) var rottenBody: SnapshotID?
    /// The first corrupt index. Entries from here on must not count.
    var firstCorruption: LogIndex? {
        if rottenBody != nil { return 1 }
        let proven = hardState?.provenThrough ?? .zero
        let doubtful = proven > .zero && proven < last.index ? proven.next : nil
        return [rotten.min(), doubtful].compactMap { $0 }.min()
    }

    package init() {}

    package var last: LogID { terms.last }

    var logBytes: Int { batches.reduce(0) { $0 + $1.byteCount } }
    package var bodyBytes: Int { bodies.values.reduce(part?.bytes.count ?? 0) { $0 + $1.count } }

    mutating func finish(_ snapshot: SnapshotID, _ bytes: [UInt8]) {
        bodies[snapshot] = bytes
        if rottenBody == snapshot { rottenBody = nil }
        if part?.id == snapshot { part = nil }
    }

    /// Writes a batch.
    /// - Parameter history: the terms of committed entries, for a snapshot that covers entries that were never here.
    /// - Throws: `StorageError` with code `misuse` if entries do not follow the existing ones.
    mutating func write(_ batch: StorageBatch, history: TermRuns = TermRuns()) throws {
        if let index = batch.truncateAfter {
            guard index >= base.index else {
                throw StorageError(.misuse, "the log cannot be truncated after \(index), below its base \(base)")
            }
            while let last = batches.last, last.lastIndex > index {
                batches.removeLast()
                let rest = last.prefix(through: index)
                if !rest.isEmpty { batches.append(rest) }
            }
            terms.truncate(after: index)
            rotten = rotten.filter { $0 <= index }
        }
        if !batch.repairs.isEmpty { try repair(batch.repairs) }
        if !batch.entries.isEmpty {
            guard batch.entries.firstIndex == last.index.next else {
                throw StorageError(.misuse, "entry \(batch.entries.firstIndex) does not follow the last entry, \(last)")
            }
            for position in 0..<batch.entries.count { terms.append(batch.entries.id(at: position)) }
            batches.append(batch.entries)
        }
        if let snapshot = batch.snapshot {
            self.snapshot = snapshot
            bodies = bodies.filter { $0.key == snapshot.id || $0.key.last.index > snapshot.last.index }
            if let body = rottenBody, bodies[body] == nil { rottenBody = nil }
        }
        if let position = batch.purgeThrough, position.index > base.index { try purge(through: position, history) }
        if let hardState = batch.hardState { self.hardState = hardState }
    }

    private mutating func repair(_ repairs: EntryBatch) throws {
        guard repairs.firstIndex > base.index, repairs.lastIndex <= last.index else {
            throw StorageError(.misuse, "repairs \(repairs.firstIndex) to \(repairs.lastIndex) are not all in the log")
        }
        batches = batches.replacing(repairs)
        rotten = rotten.filter { $0 < repairs.firstIndex || $0 > repairs.lastIndex }
        let isOther = (0..<repairs.count).contains { terms.term(at: repairs.firstIndex + $0) != repairs.term(at: $0) }
        if isOther { try rewrite(from: repairs.firstIndex, (0..<repairs.count).map { repairs.term(at: $0) }) }
    }

    /// Replaces entries that could not be read. The leader's entries may differ.
    private mutating func rewrite(from first: LogIndex, _ others: [Term]) throws {
        var rewritten = TermRuns()
        for index in 1...last.index.rawValue {
            let index = LogIndex(index)
            let isOther = index >= first && index - first < others.count
            var term = isOther ? others[index - first] : terms.term(at: index) ?? .zero
            // The term of an unreadable entry is unknown, unless the storage knows where the log ends.
            if rotten.contains(index) { term = max(term, rewritten.last.term) }
            if term < rewritten.last.term {
                // The corrupt entry cannot have followed this one, so no start may accept it as an entry (rule L7).
                rotten.insert(index)
                term = rewritten.last.term
            }
            rewritten.append(LogID(term: term, index: index))
        }
        terms = rewritten
    }

    private mutating func purge(through position: LogID, _ history: TermRuns) throws {
        base = position
        batches.removeAll { $0.lastIndex <= position.index }
        let isRotten = rotten.contains(position.index)
        rotten = rotten.filter { $0 > position.index }
        // An entry that could not be read may have been different.
        if isRotten, position.index < last.index, terms.term(at: position.index) != position.term {
            try rewrite(from: position.index, [position.term])
        }
        if terms.term(at: position.index) == position.term { return }
        batches = []
        terms = TermRuns()
        for run in history.runs where run.firstIndex <= position.index {
            let end = min(position.index, history.lastIndex(withTermAtMost: run.term))
            terms.append(term: run.term, count: end - run.firstIndex + 1)
        }
        // The history of a restored cluster is not known.
        if terms.last != position {
            terms = TermRuns()
            terms.append(term: position.term, count: position.index - .zero)
        }
        rotten = []
    }

    package func term(at index: LogIndex) -> Term? { terms.term(at: index) }

    /// Returns the entry at `index`.
    package func entry(at index: LogIndex) -> EntryBatch? {
        guard index > base.index, index <= last.index else { return nil }
        return batches[position(of: index)].slice(from: index, maxCount: 1)
    }

    /// Returns entries of the log.
    func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        guard range.lowerBound > base.index, range.lowerBound <= last.index, !range.isEmpty else {
            throw StorageError(.missing, "there is no entry \(range.lowerBound)")
        }
        let batch = batches[position(of: range.lowerBound)].slice(
            from: range.lowerBound, maxCount: range.upperBound - range.lowerBound, maxBytes: maxBytes)
        if let rotten = rotten.first(where: { batch.firstIndex <= $0 && $0 <= batch.lastIndex }) {
            // As a storage that verifies what it reads (rule D3).
            throw StorageError(.corrupt, "log entry \(rotten): its checksum does not match its bytes")
        }
        return batch
    }

    /// The latest configuration that a start would find.
    var membership: Membership? {
        let recovered = try? recover()
        return (recovered?.configurations.last ?? recovered?.snapshot?.configuration)?.membership
    }

    /// Recovers the data as at a start, and verifies every entry.
    /// - Parameter vouches: whether the storage knows the end of the log independently of the entries, as some do.
    func recover(vouches: Bool = true) throws -> RecoveredLog {
        var recovery = LogRecovery(base: base)
        for batch in batches {
            for position in 0..<batch.count where batch.firstIndex + position > base.index {
                try batch.withUnsafeBytes(ofEntryAt: position) { try recovery.visit($0) }
            }
        }
        guard vouches else { return recovery.finish(hardState: hardState, snapshot: snapshot) }
        return try recovery.finish(
            hardState: hardState, snapshot: snapshot,
            last: LogID(term: terms.term(at: last.index) ?? .zero, index: last.index))
    }

    /// Corrupts one byte of the payload of the entry at `index`.
    mutating func rot(at index: LogIndex) {
        guard index > base.index, index <= last.index else { return }
        let at = position(of: index)
        let batch = batches[at]
        var bytes = batch.withUnsafeBytes { [UInt8]($0) }
        var offset = 0
        for position in 0..<(index - batch.firstIndex) {
            offset += batch.withUnsafeBytes(ofEntryAt: position) { $0.count }
        }
        guard !rotten.contains(index) else { return }
        let length = batch.withUnsafeBytes(ofEntryAt: index - batch.firstIndex) { $0.count }
        bytes[offset + length - 1] ^= 0x40
        batches[at] = EntryBatch(unverified: bytes, like: batch)
        rotten.insert(index)
    }

    /// Corrupts one byte of the snapshot's body. Returns false if there is none that the log needs.
    mutating func rotBody(at place: UInt64) -> Bool {
        guard base.index > .zero, let id = snapshot?.id, var bytes = bodies[id], !bytes.isEmpty else { return false }
        bytes[Int(place % UInt64(bytes.count))] ^= 0x10
        bodies[id] = bytes
        rottenBody = id
        return true
    }

    /// Returns whether the snapshot names a state on disk that a database at `position` does not have (rule S11).
    func needsState(beyond position: LogIndex) -> Bool {
        snapshot.map { $0.isInState && $0.last.index > position } ?? false
    }

    /// Records that the database has lost the state that the snapshot names.
    mutating func loseState() { rottenBody = snapshot?.id }

    private func position(of index: LogIndex) -> Int {
        var low = 0
        var high = batches.count - 1
        while low < high {
            let middle = (low + high + 1) / 2
            if batches[middle].firstIndex <= index { low = middle } else { high = middle - 1 }
        }
        return low
    }
}
