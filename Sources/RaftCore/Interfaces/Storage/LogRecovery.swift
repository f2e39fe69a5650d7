public import RaftMembership

/// The validator for the log that a storage finds at startup (rules D3, L7).
///
/// It verifies the checksum of each entry, that indices are consecutive, and that terms never decrease.The storage
/// passes in one entry after another. The valid log ends before the first corrupt entry; the rest becomes a
/// `CorruptTail`, and a leader resends it.
public struct LogRecovery: Sendable {
    private var terms: TermRuns
    private var entryBytes = 0
    private var configurations: [LoggedMembership] = []
    private var corruption: CorruptTail?
    /// Configurations in intact entries after corrupt ones.
    private var detached: [LoggedMembership] = []
    private var firstFault: String?
    private var mayHideConfiguration = false

    /// Starts the recovery of a log.
    /// - Parameter base: The position before the first entry in storage; zero if no entry was ever purged.
    public init(base: LogID = .zero) { terms = TermRuns(base: base) }

    /// The index of the next expected entry.
    public var next: LogIndex { (corruption?.lastIndex ?? terms.last.index).next }

    /// Checks the next entry, which is passed as a whole. Records corruption.
    /// - Throws: `StorageError` with the index in its message: code `tooNew` for an entry of a newer release, `corrupt`
    ///   if there is too much corruption to continue.
    public mutating func visit(_ entry: UnsafeRawBufferPointer) throws(StorageError) {
        let index = next
        do {
            let header = try EntryHeader.verify(entry)
            guard header.totalLength == entry.count else { throw StorageError.truncated }
            guard header.index == index else { throw StorageError.notContiguous }
            guard header.term >= lastTerm, header.term > .zero else { throw StorageError.termDecreases }
            guard header.kind.isKnown else { throw StorageError.unknownKind(header.kind) }
            if header.extensionsLength > 0 || header.flags != 0 || header.kind == .session {
                try EntryBatch.checkMeaning(header.kind, of: entry)
            }
            if header.kind == .configuration {
                let bodies = UnsafeRawBufferPointer(rebasing: entry[EntryHeader.size...])
                let payload = UnsafeRawBufferPointer(rebasing: bodies[Int(header.extensionsLength)...])
                let logged = LoggedMembership(
                    id: header.id, membership: try MembershipCodec.decodeStored(payload).membership)
                if corruption == nil { configurations.append(logged) } else { detached.append(logged) }
            }
            if corruption == nil { entryBytes += entry.count }
            if corruption == nil { terms.append(header.id) } else { corruption?.append(header.term) }
        } catch let error as StorageError {
            // The checksum is at the same place in all versions, so a wrong one means corruption, not a newer version.
            guard error.code != .tooNew || !EntryHeader.isIntact(entry) else {
                throw StorageError(.tooNew, "log entry \(index): \(error)")
            }
            if !Self.looksLikeOther(entry, at: index) { mayHideConfiguration = true }
            return try recordFault("log entry \(index): \(error)")
        } catch {
            throw StorageError(.corrupt, "log entry \(index): its configuration \(error)")
        }
        try checkCorruption()
    }

    /// Records that the next expected entry is missing although later ones exist.
    /// - Throws: `StorageError` code `corrupt`.
    public mutating func visitMissing() throws(StorageError) {
        mayHideConfiguration = true
        try recordFault("log entry \(next): it is missing")
    }

    /// Returns whether the header of a corrupt entry says that it is not a configuration. The header may be corrupt
    /// too.
    private static func looksLikeOther(_ entry: UnsafeRawBufferPointer, at index: LogIndex) -> Bool {
        guard let header = try? EntryHeader(entry), header.totalLength == entry.count else { return false }
        return header.index == index && header.kind.isKnown && header.kind != .configuration
    }

    /// The term of the last readable entry.
    private var lastTerm: Term { corruption?.spans.last { $0.term != nil }?.term ?? terms.last.term }

    private mutating func recordFault(_ fault: String) throws(StorageError) {
        if firstFault == nil { firstFault = fault }
        var tail = corruption ?? CorruptTail(after: terms.last.index)
        tail.append(nil)
        corruption = tail
        try checkCorruption()
    }

    private func checkCorruption() throws(StorageError) {
        guard let corruption, corruption.spans.count > CorruptTail.maximumSpans else { return }
        throw StorageError(.corrupt, "\(firstFault ?? "an entry is corrupt"), and too many others are corrupt too")
    }

    /// Completes the recovery and returns what it found.
    /// - Parameter last: The end of the log, if the storage knows it independently of the entries. Missing entries up
    ///   to there count as corrupt, and the last term is known even if its entry cannot be read.
    /// - Throws: `StorageError` code `corrupt` if the entries end elsewhere.
    public func finish(
        hardState: HardState?, snapshot: Snapshot? = nil, last: LogID
    ) throws(StorageError) -> RecoveredLog {
        var whole = self
        if whole.next <= last.index { try whole.visitMissing() }
        let end = whole.corruption.map { LogID(term: $0.lastTerm ?? last.term, index: $0.lastIndex) } ?? terms.last
        guard end.index < last.index || end == last else {
            throw StorageError(.corrupt, "the log ends at \(end), but it should end at \(last)")
        }
        whole.corruption?.vouch(for: last)
        return whole.finish(hardState: hardState, snapshot: snapshot)
    }

    /// Completes the recovery of a storage that does not record its last entry, and returns what it found.
    public func finish(hardState: HardState?, snapshot: Snapshot? = nil) -> RecoveredLog {
        var recovered = RecoveredLog(
            hardState: hardState, terms: terms, configurations: configurations, snapshot: snapshot)
        recovered.entryBytes = entryBytes
        recovered.corruption = corruption
        recovered.fault = firstFault
        recovered.detached = detached
        recovered.mayHideConfiguration = mayHideConfiguration
        return recovered.droppingEntriesInSnapshot().markingCorrupt(after: hardState?.provenThrough ?? .zero)
    }
}

// Decides which part of a corrupt log is still valid (rule D3).
extension RecoveredLog {
    /// Returns whether the entry at this position exists, is covered by the snapshot, or cannot be read.
    func mayHold(_ id: LogID) -> Bool {
        if id.index <= terms.base.index { return true }
        if id.index <= terms.last.index { return terms.term(at: id.index) == id.term }
        guard let corruption, id.index <= corruption.lastIndex else { return false }
        return corruption.term(at: id.index).map { $0 == id.term } ?? true
    }

    /// Returns a copy without corruption that the snapshot covers. The log then begins after the snapshot and continues
    /// to the next corruption.
    func droppingEntriesInSnapshot() -> RecoveredLog {
        guard var tail = corruption, let covered = snapshot?.last, covered.index >= tail.firstIndex,
            tail.term(at: covered.index) ?? covered.term == covered.term,
            tail.nextTerm(after: covered.index) ?? covered.term >= covered.term
        else { return self }
        var rest = self
        rest.dropped = covered
        rest.terms = TermRuns(base: covered)
        rest.entryBytes = 0
        rest.corruption = nil
        guard covered.index < tail.lastIndex else {
            rest.configurations = []
            return rest
        }
        tail.removeFirst(through: covered.index)
        let end = tail.spans.first { $0.term == nil }?.firstIndex ?? tail.lastIndex.next
        while let span = tail.spans.first, let term = span.term {
            let next = tail.spans.count > 1 ? tail.spans[1].firstIndex : tail.lastIndex.next
            rest.terms.append(term: term, count: next - span.firstIndex)
            tail.removeFirst(through: next.previous)
        }
        rest.configurations = detached.filter { $0.id.index > covered.index && $0.id.index < end }
        rest.detached = detached.filter { $0.id.index >= end }
        if !tail.isEmpty { rest.corruption = tail }
        return rest
    }

    /// Returns a copy with the entries after `proven` moved to the corrupt tail. They come after a replaced entry and
    /// may have followed a different one, so they still do not count (rule D3).
    func markingCorrupt(after proven: LogIndex) -> RecoveredLog {
        guard proven > .zero, proven >= terms.base.index, proven < terms.last.index else { return self }
        var rest = self
        rest.terms.truncate(after: proven)
        var tail = CorruptTail(after: proven)
        tail.append(terms)
        if let corruption { tail.append(corruption) }
        rest.corruption = tail
        rest.fault = fault ?? "entry \(proven.next) may belong to another history of the log than the entry before it"
        rest.configurations = configurations.filter { $0.id.index <= proven }
        rest.detached = configurations.filter { $0.id.index > proven } + detached
        return rest
    }

    /// Returns a copy without its snapshot, whose body is lost. A log that begins after the snapshot is then invalid
    /// too.
    func losing(_ snapshot: Snapshot, _ reason: String) -> RecoveredLog {
        var rest = self
        rest.snapshot = nil
        rest.lostSnapshot = snapshot.last.index
        guard terms.base.index > .zero else { return rest }
        // Kept for the addresses of the peers. It is added again with the next snapshot.
        rest.configurations =
            [snapshot.configuration] + configurations.filter { $0.id.index > snapshot.configuration.id.index }
        return rest.awaitingSnapshot(through: snapshot.last.index, reason)
    }

    /// Returns a copy in which no entry counts until a leader has sent a snapshot that covers the one at `index`.
    func awaitingSnapshot(through index: LogIndex, _ reason: String) -> RecoveredLog {
        var tail = CorruptTail(of: terms, lostSnapshot: index)
        if let corruption { tail.append(corruption) }
        var rest = self
        rest.terms = TermRuns()
        rest.corruption = tail
        rest.fault = reason
        return rest
    }
}
