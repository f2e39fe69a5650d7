package import RaftMembership

/// One run of a member's process. It identifies the session in which the member forwards commands to leaders (rule W6).
package struct MemberRun: Hashable, Comparable, Sendable {
    package var member: Member
    /// The start counter of the process in the high 32 bits, and 32 random bits.
    ///
    /// The counter orders the runs of a member. It repeats when data and mark are rolled back together. The random bits
    /// then keep the new process from getting the stored results of the earlier one.
    package var start: UInt64

    package init(member: Member, start: UInt64) {
        self.member = member
        self.start = start
    }

    /// Returns the ``start`` of a process.
    /// - Parameter random: A random number, of which the low 32 bits are used.
    static func start(counter: UInt64, random: UInt64) -> UInt64 {
        // The limit keeps the value below `maximumWireValue`. In practice it is never reached.
        min(counter, (maximumWireValue >> 32) - 1) << 32 | random & 0xFFFF_FFFF
    }

    var startCounter: UInt64 { start >> 32 }

    /// Returns whether this run proves that the data of `own` was rolled back: it is another process of the same
    /// member, and that data does not count its start (rule M10).
    func provesRollback(of own: MemberRun) -> Bool {
        member == own.member && start != own.start && startCounter >= own.startCounter
    }

    package static func < (lhs: Self, rhs: Self) -> Bool {
        lhs.member != rhs.member ? lhs.member < rhs.member : lhs.start < rhs.start
    }
}

/// The position of a forwarded command among all commands that its member has forwarded (rule W6).
package struct ForwardedCall: Hashable, Sendable {
    package var run: MemberRun
    /// The number of the command, from 1. A repeated command has the same number.
    package var serial: UInt64
    /// The lowest serial that the member still waits for, at most `serial`. Commands below it are not executed.
    package var lowestUnanswered: UInt64

    package init(run: MemberRun, serial: UInt64, lowestUnanswered: UInt64) {
        self.run = run
        self.serial = serial
        self.lowestUnanswered = lowestUnanswered
    }

    /// Whether the numbers are in their valid ranges (rule V15).
    var isPossible: Bool {
        let numbers = [run.member.id.rawValue, run.start, serial, lowestUnanswered]
        return numbers.allSatisfy { $0 > 0 && $0 < maximumWireValue } && lowestUnanswered <= serial
            && run.member.incarnation.rawValue < maximumWireValue
    }
}

/// The sessions of the members that forward commands (rules W6, W7). They are part of the replicated state.
///
/// A member has one session, for the latest run of its process. The first command of a run opens it. A later run
/// replaces it. When a member leaves, its results are deleted.
struct MemberSessions: Sendable {
    private struct Session: Sendable {
        var run: MemberRun
        var window = ResultWindow()
    }

    /// In the order of the members' ids.
    private var sessions: [Session] = []

    /// The members whose sessions an on-disk state must write again. It resets this.
    var changed: [NodeID] = []

    var isEmpty: Bool { sessions.isEmpty }
    var ids: [NodeID] { sessions.map(\.run.member.id) }

    /// Decides whether to execute a command, and drops the results that the member no longer needs.
    mutating func begin(_ call: ForwardedCall) -> SessionVerdict {
        markChanged(call.run.member.id)
        let place = place(of: call.run.member.id)
        if place == sessions.count || sessions[place].run.member.id != call.run.member.id {
            sessions.insert(Session(run: call.run), at: place)
        } else if sessions[place].run < call.run {
            sessions[place] = Session(run: call.run)
        }
        guard sessions[place].run == call.run else { return .refused(.expired) }
        sessions[place].window.dropResults(below: call.lowestUnanswered)
        return sessions[place].window.verdict(on: call.serial)
    }

    /// Stores the result of an executed command. An output beyond `limit` bytes in one session is not kept.
    mutating func record(_ result: SessionResult, of call: ForwardedCall, limit: Int) {
        let place = place(of: call.run.member.id)
        guard place < sessions.count, sessions[place].run == call.run else { return }
        let fits = sessions[place].window.bytes + result.size <= limit
        sessions[place].window.add(result, keepsOutput: fits)
    }

    /// Returns the run whose session proves that the data of `own` was rolled back; nil if there is none.
    func runProvingRollback(of own: MemberRun) -> MemberRun? {
        sessions.first { $0.run.provesRollback(of: own) }?.run
    }

    /// Returns the results that are kept for a run, in the order of their serials.
    func results(of run: MemberRun) -> [SessionResult] {
        let place = place(of: run.member.id)
        return place < sessions.count && sessions[place].run == run ? sessions[place].window.results : []
    }

    /// Closes the sessions of members that the configuration leaves out. Late duplicates of their commands are not
    /// executed either, even if a member returns.
    mutating func end(except membership: Membership) {
        for place in sessions.indices where membership.slot(of: sessions[place].run.member) == nil {
            guard let last = sessions[place].window.results.last else { continue }
            sessions[place].window.dropResults(below: last.serial + 1)
            markChanged(sessions[place].run.member.id)
        }
    }

    func recount(into recount: inout Recount) {
        for session in sessions {
            session.window.recount(into: &recount)
        }
    }

    private mutating func markChanged(_ id: NodeID) {
        if !changed.contains(id) { changed.append(id) }
    }

    private func place(of id: NodeID) -> Int {
        sessions.firstIndex { $0.run.member.id >= id } ?? sessions.count
    }
}

// In a snapshot: the number of sessions (4), then for each: member (8, 8), start (8), and its `ResultWindow`.
extension MemberSessions {
    func encode(to writer: inout ByteWriter) {
        writer.write(UInt32(clamping: sessions.count))
        for id in ids { encodeSession(of: id, to: &writer) }
    }

    /// Writes the session of a member that has one.
    func encodeSession(of id: NodeID, to writer: inout ByteWriter) {
        let session = sessions[place(of: id)]
        writer.write(session.run.member.id.rawValue)
        writer.write(session.run.member.incarnation.rawValue)
        writer.write(session.run.start)
        session.window.encode(to: &writer)
    }

    init(from reader: inout ByteReader) throws(WireError) {
        for _ in 0..<(try reader.read(UInt32.self)) { try decodeSession(from: &reader) }
    }

    /// Adds the session of a member with a higher id than those so far.
    mutating func decodeSession(from reader: inout ByteReader) throws(WireError) {
        let start = reader.offset
        let member = Member(id: NodeID(try reader.readBounded()), incarnation: Incarnation(try reader.readBounded()))
        let run = MemberRun(member: member, start: try reader.readBounded())
        guard member.id > sessions.last?.run.member.id ?? 0 else { throw .outOfBounds(start) }
        sessions.append(Session(run: run, window: try ResultWindow(from: &reader)))
    }
}
