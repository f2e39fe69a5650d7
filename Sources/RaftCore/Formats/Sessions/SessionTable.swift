package import RaftMembership

/// All client sessions of a cluster (D§6.3, rule W4). They are part of the replicated state, like the state machine.
///
/// The table changes only through log entries, so that it is the same on every node at the same index. Sessions are
/// linked in the order of their last use, which is also the order in which they expire. The cost of a change does not
/// depend on the number of sessions.
package struct SessionTable: Sendable {
    private struct Session: Sendable {
        var nonce: UInt64
        /// The time of the last use, on the leaders' clock.
        var lastUsed: UInt64
        var window = ResultWindow()
        /// The indices of the neighbours in the order of last use; zero at the ends.
        var older = LogIndex.zero
        var newer = LogIndex.zero
        /// A number that grows in that order. It differs between nodes.
        var rank: UInt64 = 0
    }

    package private(set) var limits = SessionLimits()
    /// The latest leader's time in the log.
    package private(set) var time: UInt64 = 0
    private var sessions: [LogIndex: Session] = [:]
    /// The memory of the results of all sessions.
    private(set) var memory = 0
    /// The sessions of members that forward commands.
    var members = MemberSessions()
    var keys = IdempotencyKeys()
    private var oldest = LogIndex.zero
    private var newest = LogIndex.zero
    private var lastRank: UInt64 = 0
    /// The client sessions that have changed since `drainChangedRecords`; nil if no state on disk needs to know.
    private var changed: [LogIndex]?
    /// The library of the cluster. Session entries change it too, and it travels in the same records (rule C17).
    var library: LibraryUse? { didSet { haveExtrasChanged = true } }
    /// The number of entries that this state has skipped. It travels with the library (rule C22).
    var skippedEntries: UInt64 = 0 { didSet { haveExtrasChanged = true } }
    /// The key for random values; nil below feature level 2. It travels with the library too (rule C23).
    var randomKey: RandomKey? { didSet { haveExtrasChanged = true } }
    private var hasExtras: Bool { library != nil || skippedEntries > 0 || randomKey != nil }
    private var haveExtrasChanged = false

    package init() {}

    package var count: Int { sessions.count }

    package func isOpen(_ id: SessionID) -> Bool { sessions[id.index]?.nonce == id.nonce }

    /// Whether no session was ever opened.
    private var isInitial: Bool { time == 0 && sessions.isEmpty && members.isEmpty && keys.isEmpty && !hasExtras }

    // MARK: Changes, each by one entry of the log

    /// Advances the time to that of an entry. The time never runs backwards, even if the leader changes.
    /// - Returns: The number of sessions that have expired.
    package mutating func advance(to leaderTime: UInt64) -> Int {
        time = max(time, leaderTime)
        if !keys.isEmpty { keys.expire(at: time) }
        var expired = 0
        while let session = sessions[oldest], time - session.lastUsed > limits.timeout {
            remove(oldest)
            expired += 1
        }
        return expired
    }

    /// Opens the session of the entry at `index`, unless too many others are in use. Its limits apply to all sessions
    /// from now on.
    /// - Returns: The number of sessions that were evicted.
    package mutating func open(at index: LogIndex, nonce: UInt64, _ limits: SessionLimits) -> Int {
        self.limits = limits
        var expired = 0
        while sessions.count >= limits.sessions {
            guard let session = sessions[oldest], time - session.lastUsed > limits.useTime else { return expired }
            remove(oldest)
            expired += 1
        }
        sessions[index] = Session(nonce: nonce, lastUsed: time)
        link(index)
        changed?.append(index)
        return expired
    }

    package mutating func close(_ id: SessionID) {
        if isOpen(id) { remove(id.index) }
    }

    /// Decides whether to execute a command, and drops the results that the client has received.
    package mutating func begin(_ call: SessionCall) -> SessionVerdict {
        guard isOpen(call.session) else { return .refused(.expired) }
        let index = call.session.index
        // The session that was used last is already the newest.
        if newest != index {
            unlink(index)
            link(index)
        }
        sessions[index]?.lastUsed = time
        if changed?.last != index { changed?.append(index) }
        changeWindow(of: index) { $0.dropResults(below: call.lowestUnanswered) }
        guard let window = sessions[index]?.window else { return .refused(.expired) }
        let verdict = window.verdict(on: call.serial)
        return verdict == .execute && isFull(window) ? .refused(.full) : verdict
    }

    private func isFull(_ window: ResultWindow) -> Bool {
        if window.results.count >= limits.results || window.bytes >= limits.resultBytes { return true }
        // A session without results may always continue, so that others cannot block it.
        return !window.results.isEmpty && !hasCapacity(for: 0, beside: window.memory)
    }

    /// Returns whether a session that uses `held` bytes of memory may keep another result of `size` bytes.
    ///
    /// Half of the memory is available to all sessions, first come, first served. The other half is divided equally
    /// between them, so that a few large sessions leave capacity for the others.
    private func hasCapacity(for size: Int, beside held: Int) -> Bool {
        let more = size + SessionResult.overhead
        let half = limits.totalBytes / 2
        return memory + more <= half || held + more <= half / limits.sessions
    }

    /// Stores the result of an executed command. An output that does not fit is not kept; if the command is repeated,
    /// the client learns only that it was applied.
    package mutating func record(_ result: SessionResult, of call: SessionCall) {
        guard let held = sessions[call.session.index]?.window.memory else { return }
        let fits = hasCapacity(for: result.size, beside: held)
        changeWindow(of: call.session.index) { $0.add(result, keepsOutput: fits) }
    }

    /// Stores the result of the first attempt with an idempotency key (rule W12).
    mutating func record(_ result: SessionResult, of call: KeyedCall, fingerprint: UInt64) {
        var result = result
        if result.size > limits.resultBytes || keys.resultBytes + result.size > call.capacity {
            result.dropOutput()
            if case .refused = result.outcome { result.outcome = .refused("the first attempt was refused") }
        }
        keys.add(
            IdempotencyKeys.Attempt(
                key: call.key, fingerprint: fingerprint, expiry: time + call.timeout, result: result))
    }

    /// Changes the results of a session in place, and keeps `memory` up to date.
    private mutating func changeWindow(of index: LogIndex, _ change: (inout ResultWindow) -> Void) {
        guard let place = sessions.index(forKey: index) else { return }
        memory -= sessions.values[place].window.memory
        change(&sessions.values[place].window)
        memory += sessions.values[place].window.memory
    }

    func recount(into recount: inout Recount) {
        let windows = sessions.keys.sorted().compactMap { sessions[$0]?.window }
        recount.compare("bytes of client sessions", memory, with: windows.reduce(0) { $0 + $1.memory })
        for window in windows {
            window.recount(into: &recount)
        }
        members.recount(into: &recount)
        keys.recount(into: &recount)
    }

    // MARK: The order of last use

    private mutating func link(_ index: LogIndex) {
        lastRank += 1
        sessions[index]?.rank = lastRank
        sessions[index]?.older = newest
        sessions[index]?.newer = .zero
        sessions[newest]?.newer = index
        if oldest == .zero { oldest = index }
        newest = index
    }

    private mutating func unlink(_ index: LogIndex) {
        guard let session = sessions[index] else { return }
        if session.older == .zero { oldest = session.newer } else { sessions[session.older]?.newer = session.newer }
        if session.newer == .zero { newest = session.older } else { sessions[session.newer]?.older = session.older }
    }

    private mutating func remove(_ index: LogIndex) {
        unlink(index)
        memory -= sessions[index]?.window.memory ?? 0
        sessions[index] = nil
        changed?.append(index)
    }
}

// The record of client sessions, in a snapshot:
//
// - `format` (4); limits: timeout (8), sessions (4), results (4), bytes of results (4); the leaders' time (8)
// - number of sessions (4), then each session, the least recently used first: index (8), number (8), last use (8),
//   and its `ResultWindow`
// - the sessions of members, as `MemberSessions` writes them
// - the `IdempotencyKeys`
// - the extras: in format 2 the `RandomKey` (32), then the `LibraryUse`, if there is one, and the number of skipped
//   entries (8), unless it is zero and the last item, and the fingerprint of the library (8), if there is one
//
// The record of an initial table is empty.
extension SessionTable {
    /// The formats that this release reads.
    private static let formats: ClosedRange<UInt32> = 1...2
    /// The format of the records. Release 0.1.0 reads only the first, which serves until the cluster has a key.
    var format: UInt32 { randomKey == nil ? 1 : 2 }

    package func encode() -> [UInt8] {
        if isInitial { return [] }
        var writer = ByteWriter(capacity: 64 + 64 * count)
        writer.write(format)
        limits.encode(to: &writer)
        writer.write(time)
        writer.write(UInt32(clamping: count))
        var index = oldest
        while let session = sessions[index] {
            writer.write(index.rawValue)
            writer.write(session.nonce)
            writer.write(session.lastUsed)
            session.window.encode(to: &writer)
            index = session.newer
        }
        members.encode(to: &writer)
        keys.encode(to: &writer)
        encodeExtras(to: &writer)
        return writer.bytes
    }

    /// Decodes a record.
    /// - Throws: `StorageError` code `tooNew` for a later version, `corrupt` for an invalid record.
    package init(record bytes: [UInt8]) throws(StorageError) {
        self.init()
        if bytes.isEmpty { return }
        do {
            try bytes.withUnsafeBytes { try decode($0) }
        } catch let error as StorageError {
            throw error
        } catch {
            throw StorageError(.corrupt, "the record of client sessions \(error)")
        }
    }

    private mutating func decode(_ bytes: UnsafeRawBufferPointer) throws {
        var reader = ByteReader(bytes)
        let format = try Self.readFormat(of: "the record of client sessions", from: &reader)
        limits = try SessionLimits(from: &reader)
        time = try reader.readBounded()
        for _ in 0..<(try reader.read(UInt32.self)) {
            let start = reader.offset
            let index = LogIndex(try reader.readBounded())
            let session = Session(
                nonce: try reader.read(), lastUsed: try reader.readBounded(), window: try ResultWindow(from: &reader))
            guard index > .zero, sessions[index] == nil, session.lastUsed <= time,
                session.lastUsed >= sessions[newest]?.lastUsed ?? 0
            else { throw WireError.outOfBounds(start) }
            sessions[index] = session
            memory += session.window.memory
            link(index)
        }
        members = try MemberSessions(from: &reader)
        keys = try IdempotencyKeys(from: &reader)
        try decodeExtras(in: format, from: &reader)
        try reader.finish()
    }

    /// Reads the number of a format.
    /// - Throws: `StorageError` code `tooNew` for a later one.
    static func readFormat(of subject: String, from reader: inout ByteReader) throws -> UInt32 {
        let format: UInt32 = try reader.read()
        guard formats.contains(format) else {
            throw StorageError.laterFormat(of: subject, version: Int(format), known: Int(formats.upperBound))
        }
        return format
    }

    private func encodeExtras(to writer: inout ByteWriter) {
        randomKey?.encode(to: &writer)
        library?.encode(to: &writer)
        guard skippedEntries > 0 || library?.fingerprint != nil else { return }
        writer.write(skippedEntries)
        if let fingerprint = library?.fingerprint {
            writer.write(fingerprint)
        }
    }

    private mutating func decodeExtras(in format: UInt32, from reader: inout ByteReader) throws {
        if format > 1 {
            randomKey = try RandomKey(from: &reader)
        }
        // A library takes at least 12 bytes.
        if reader.remaining > 8 {
            library = try LibraryUse(from: &reader)
        }
        guard reader.remaining > 0 else { return }
        skippedEntries = try reader.readBounded()
        guard reader.remaining > 0, library != nil else { return }
        let fingerprint = try reader.read(UInt64.self)
        library?.fingerprint = fingerprint
    }
}

// The records of client sessions in an on-disk state, where a commit writes only those that have changed (rule C5):
//
// - the head, which `StateStore` includes in its own record: the limits and the leaders' time, as in a snapshot
// - for each session, with its index as the key: rank (8), number (8), last use (8), and its `ResultWindow`
// - for each idempotency key, the record that `IdempotencyKeys` writes
// - with key -2: the extras, as in a snapshot
// - for the session of each member, with -2 minus its id as the key: the session, as in a snapshot
extension SessionTable {
    private static let extrasKey: Int64 = -2

    /// Begins to keep track of the changes for `drainChangedRecords`.
    mutating func recordChanges() {
        changed = []
        keys.markCommitted()
    }

    func encodeHead(to writer: inout ByteWriter) {
        limits.encode(to: &writer)
        writer.write(time)
    }

    var allRecords: [StateRecord] {
        sessions.keys.sorted().map(record(of:)) + members.ids.map(record(ofMember:)) + keys.allRecords
            + (hasExtras ? [extrasRecord] : [])
    }

    /// Returns the records that have changed, except those of `keys`, whose changes must outlast a failed commit.
    mutating func drainChangedRecords() -> [StateRecord] {
        var records: [StateRecord] = []
        for index in changed?.sorted() ?? [] where records.last?.key != Int64(index.rawValue) {
            records.append(record(of: index))
        }
        for id in members.changed { records.append(record(ofMember: id)) }
        if haveExtrasChanged { records.append(extrasRecord) }
        if changed == nil { changed = [] } else { changed?.removeAll(keepingCapacity: true) }
        members.changed.removeAll(keepingCapacity: true)
        haveExtrasChanged = false
        return records
    }

    private func record(of index: LogIndex) -> StateRecord {
        var writer = ByteWriter(capacity: 96)
        if let session = sessions[index] {
            writer.write(session.rank)
            writer.write(session.nonce)
            writer.write(session.lastUsed)
            session.window.encode(to: &writer)
        }
        return StateRecord(key: Int64(index.rawValue), value: writer.bytes)
    }

    private func record(ofMember id: NodeID) -> StateRecord {
        var writer = ByteWriter(capacity: 96)
        members.encodeSession(of: id, to: &writer)
        return StateRecord(key: Self.extrasKey &- Int64(truncatingIfNeeded: id.rawValue), value: writer.bytes)
    }

    private var extrasRecord: StateRecord {
        var writer = ByteWriter(capacity: 64)
        encodeExtras(to: &writer)
        return StateRecord(key: Self.extrasKey, value: writer.bytes)
    }

    init(head: inout ByteReader, records: [StateRecord], format: UInt32) throws {
        self.init()
        limits = try SessionLimits(from: &head)
        time = try head.readBounded()
        var found: [(index: LogIndex, session: Session)] = []
        var attempts: [IdempotencyKeys.Attempt] = []
        // Members come in the order of their ids.
        for record in records.sorted(by: { $0.key > $1.key }) {
            try record.value.withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                if record.key < Self.extrasKey {
                    try members.decodeSession(from: &reader)
                } else if record.key == Self.extrasKey {
                    try decodeExtras(in: format, from: &reader)
                } else if case let rank = try reader.readBounded(), rank > 0 {
                    let session = Session(
                        nonce: try reader.read(), lastUsed: try reader.readBounded(),
                        window: try ResultWindow(from: &reader), rank: rank)
                    guard record.key > 0, session.lastUsed <= time else { throw WireError.outOfBounds(0) }
                    found.append((LogIndex(UInt64(record.key)), session))
                } else {
                    attempts.append(try IdempotencyKeys.Attempt(from: &reader))
                }
                try reader.finish()
            }
        }
        for (index, session) in found.sorted(by: { $0.session.rank < $1.session.rank }) {
            sessions[index] = session
            memory += session.window.memory
            lastRank = session.rank - 1
            link(index)
        }
        // A state that has lost the record with its key must not continue with predictable values.
        guard format == self.format else { throw WireError.outOfBounds(0) }
        keys = try IdempotencyKeys(attempts)
        recordChanges()
    }
}
