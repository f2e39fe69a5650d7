package import RaftCore
import RaftFiles
package import RaftMembership
import RaftPlatform

/// The verified log, hard state and snapshot in a data directory. See ``LMDBInspection``.
package struct LMDBLogInspection: Hashable, Sendable {
    /// A record or file that is not as it was written.
    package struct Corruption: Hashable, Sendable, CustomStringConvertible {
        /// The index of the corrupt log entry, or nil if the corruption is elsewhere.
        package var index: LogIndex?
        /// The corruption in one line.
        package var reason: String

        package var description: String { index.map { "log entry \($0): \(reason)" } ?? reason }
    }

    /// The hard state, or nil if it is missing or corrupt.
    package private(set) var hardState: HardState?
    /// The snapshot, or nil if there is none or its record is corrupt.
    package private(set) var snapshot: Snapshot?
    /// Whether the body of `snapshot` is present with the right size and checksum.
    package private(set) var isSnapshotIntact = false
    /// The position before the first entry.
    package private(set) var base: LogID = .zero
    /// The position of the last entry, or the base if the log is empty.
    package private(set) var last: LogID = .zero
    /// The number of intact entries, and their size in bytes.
    package private(set) var entryCount = 0
    package private(set) var entryBytes = 0
    /// The number of purged entries that are not yet removed from disk.
    package private(set) var purgedCount = 0
    /// The terms of the intact entries, with the index where each begins.
    package private(set) var terms: [TermRun] = []
    /// The configurations in the log, oldest first.
    package private(set) var configurations: [LoggedMembership] = []
    /// The corruption found, in log order. At most a thousand items.
    package private(set) var corruption: [Corruption] = []

    private static let maximumFindings = 1000

    /// - Parameter uncopied: The commits in the write-ahead log that are not in the environment yet.
    init(_ reader: EnvironmentReader, in directory: DataDirectory, uncopied: [StorageBatch]) throws {
        let record: BoundsRecord
        do {
            record = try reader.record()
        } catch let error as StorageError {
            addFault(nil, error.message)
            return
        }
        do {
            hardState = try reader.hardState(expected: record.hasHardState)
        } catch let error as StorageError where error.code != .tooNew {
            addFault(nil, error.message)
        }
        do {
            snapshot = try reader.snapshot(of: record)
        } catch let error as StorageError where error.code != .tooNew {
            addFault(nil, error.message)
        }
        let table = try reader.transaction.open(Schema.entries, creating: false)
        var waiting = PendingChanges(LogState(record: record, snapshot: snapshot, table: table))
        for batch in uncopied {
            do {
                try waiting.replay(batch, over: reader)
            } catch let error as StorageError {
                addFault(nil, "a commit in the write-ahead log does not match the stored log: \(error)")
                break
            }
        }
        base = waiting.state.record.base
        last = waiting.state.record.last
        hardState = waiting.hardState ?? hardState
        snapshot = waiting.state.snapshot
        if let snapshot { try verify(snapshot, in: directory) }
        var expected = base.index.next
        if let table { expected = try scan(Cursor(reader.transaction, table), before: waiting.outdatedFrom) }
        try waiting.forEachEntry(from: expected) {
            try visit($0, at: expected)
            expected = expected.next
        }
        if expected <= last.index { addFault(expected, "it and all entries up to the last one, \(last), are missing") }
    }

    /// Reads the whole body, piece by piece.
    private mutating func verify(_ snapshot: Snapshot, in directory: DataDirectory) throws {
        let file = directory.path(of: .finished(snapshot.id))
        do {
            let body = try SnapshotFileReader(StorageFile(opening: file, O_RDONLY), size: snapshot.size)
            try SnapshotBody.verify(snapshot, from: body) {}
            isSnapshotIntact = true
        } catch let error as StorageError where error.code == .tooNew {
            throw error
        } catch {
            addFault(nil, "\(file): \(error)")
        }
    }

    /// - Parameter end: Entries from this index on are ignored.
    /// - Returns: The index after the last entry.
    private mutating func scan(_ cursor: borrowing Cursor, before end: LogIndex?) throws -> LogIndex {
        var expected = base.index.next
        var item = try cursor.first()
        while let entry = item {
            if let index = entry.index, let end, index >= end { break }
            if let index = entry.index, index > base.index {
                if index > expected { addFault(expected, "it and all entries before entry \(index) are missing") }
                if index > last.index { addFault(index, "it is after the last entry, \(last)") }
                try visit(entry.value, at: index)
                expected = index.next
            } else if entry.index == nil {
                addFault(nil, "the log contains a record that is not an entry")
            } else {
                purgedCount += 1
            }
            item = try cursor.next()
        }
        return expected
    }

    private mutating func visit(_ bytes: UnsafeRawBufferPointer, at index: LogIndex) throws {
        if let hardState, hardState.provenThrough > .zero, index == hardState.provenThrough.next {
            addFault(index, "it may belong to another history of the log, so it and all later entries are ignored")
        }
        let header: EntryHeader
        do {
            header = try EntryHeader.verify(bytes)
        } catch {
            guard error.code != .tooNew || !EntryHeader.isIntact(bytes) else {
                throw StorageError(.tooNew, "log entry \(index): \(error)")
            }
            return addFault(index, error.description)
        }
        guard header.index == index, header.totalLength == bytes.count else {
            return addFault(index, "it is entry \(header.id) of \(header.totalLength) bytes, in the wrong place")
        }
        guard header.term >= terms.last?.term ?? base.term else {
            return addFault(index, "its term \(header.term) is lower than that of the entry before")
        }
        entryCount += 1
        entryBytes += bytes.count
        if terms.last?.term != header.term { terms.append(TermRun(firstIndex: index, term: header.term)) }
        guard header.kind == .configuration else { return }
        let payload = bytes[(EntryHeader.size + Int(header.extensionsLength))...]
        do {
            let membership = try MembershipCodec.decodeStored(UnsafeRawBufferPointer(rebasing: payload)).membership
            configurations.append(LoggedMembership(id: header.id, membership: membership))
        } catch let error as StorageError {
            throw StorageError(error.code, "log entry \(index): \(error)")
        } catch {
            addFault(index, "its configuration \(error)")
        }
    }

    private mutating func addFault(_ index: LogIndex?, _ reason: String) {
        if corruption.count < Self.maximumFindings { corruption.append(Corruption(index: index, reason: reason)) }
    }
}
