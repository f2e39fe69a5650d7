package import RaftMembership

/// All client sessions of a group (D§6.3, rule W4). They are part of the replicated state, like the state machine.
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
    }

    package private(set) var limits = SessionLimits()
    /// The latest leader's time in the log.
    package private(set) var time: UInt64 = 0
    private var sessions: [LogIndex: Session] = [:]
    /// The memory of the results of all sessions.
    private(set) var memory = 0
    /// The sessions of members that forward commands.
    var members = MemberSessions()
    private var oldest = LogIndex.zero
    private var newest = LogIndex.zero

    package init() {}

    package var count: Int { sessions.count }

    package func isOpen(_ id: SessionID) -> Bool { sessions[id.index]?.nonce == id.nonce }

    /// Whether no session was ever opened.
    private var isInitial: Bool { time == 0 && sessions.isEmpty && members.isEmpty }

    // MARK: Changes, each by one entry of the log

    /// Advances the time to that of an entry. The time never runs backwards, even if the leader changes.
    /// - Returns: The number of sessions that have expired.
    package mutating func advance(to leaderTime: UInt64) -> Int {
        time = max(time, leaderTime)
        var expired = 0
        while let session = sessions[oldest], time - session.lastUsed > limits.timeout {
            remove(oldest)
            expired += 1
        }
        return expired
    }

    /// Opens the session of the entry at `index`, unless too many others are in use. Its limits apply to all sessions
    /// from now on.
    /// - Returns: The number of sessions that were closed to make room.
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
        changeWindow(of: index) { $0.dropResults(below: call.lowestUnanswered) }
        guard let window = sessions[index]?.window else { return .refused(.expired) }
        let verdict = window.verdict(on: call.serial)
        return verdict == .execute && isFull(window) ? .refused(.full) : verdict
    }

    private func isFull(_ window: ResultWindow) -> Bool {
        if window.results.count >= limits.results || window.bytes >= limits.resultBytes { return true }
        // A session without results may always continue, so that others cannot block it.
        return !window.results.isEmpty && !hasRoom(for: 0, beside: window.memory)
    }

    /// Returns whether a session that uses `held` bytes of memory may keep another result of `size` bytes.
    ///
    /// Half of the memory is available to all sessions, first come, first served. The other half is divided equally
    /// between them, so that a few large sessions leave room for the others.
    private func hasRoom(for size: Int, beside held: Int) -> Bool {
        let more = size + SessionResult.overhead
        let half = limits.totalBytes / 2
        return memory + more <= half || held + more <= half / limits.sessions
    }

    /// Stores the result of an executed command. An output that does not fit is not kept; if the command is repeated,
    /// the client learns only that it was applied.
    package mutating func record(_ result: SessionResult, of call: SessionCall) {
        guard let held = sessions[call.session.index]?.window.memory else { return }
        let fits = hasRoom(for: result.size, beside: held)
        changeWindow(of: call.session.index) { $0.add(result, keepsOutput: fits) }
    }

    /// Changes the results of a session in place, and keeps `memory` up to date.
    private mutating func changeWindow(of index: LogIndex, _ change: (inout ResultWindow) -> Void) {
        guard let place = sessions.index(forKey: index) else { return }
        memory -= sessions.values[place].window.memory
        change(&sessions.values[place].window)
        memory += sessions.values[place].window.memory
    }

    // MARK: The order of last use

    private mutating func link(_ index: LogIndex) {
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
    }
}

// The record of client sessions, in a snapshot and in a durable state machine:
//
// - version (4, 1); limits: timeout (8), sessions (4), results (4), bytes of results (4); the leaders' time (8)
// - number of sessions (4), then each session, the least recently used first: index (8), number (8), last use (8),
//   and its `ResultWindow`
// - the sessions of members, as `MemberSessions` writes them
//
// The record is empty until the first session of a client or a member begins.
extension SessionTable {
    package func encode() -> [UInt8] {
        if isInitial { return [] }
        var writer = ByteWriter(capacity: 64 + 64 * count)
        writer.write(UInt32(1))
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
        return writer.bytes
    }

    /// Decodes a record.
    /// - Throws: `StorageError` code `tooNew` for a later version, `damaged` for an invalid record.
    package init(record bytes: [UInt8]) throws(StorageError) {
        self.init()
        if bytes.isEmpty { return }
        do {
            try bytes.withUnsafeBytes { try decode($0) }
        } catch let error as StorageError {
            throw error
        } catch {
            throw StorageError(.damaged, "the record of client sessions \(error)")
        }
    }

    private mutating func decode(_ bytes: UnsafeRawBufferPointer) throws {
        var reader = ByteReader(bytes)
        let version: UInt32 = try reader.read()
        guard version == 1 else {
            throw StorageError(.tooNew, "the record of client sessions is of version \(version): upgrade this node")
        }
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
        try reader.finish()
    }
}
