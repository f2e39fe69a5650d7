import RaftCore
import RaftMembership

/// The expected outcome of each command of a client session (rule W4), and of each command that a member has forwarded
/// (rule W6). It is computed from the committed entries alone, in a simple way that does not rely on the code under
/// test.
struct SessionOracle {
    enum Fate: Equatable {
        case executed
        /// Executed before, at this index.
        case repeated(LogIndex)
        /// The session is not open, the command was answered before, or there is no capacity for its result or key.
        case refused
    }

    private struct Session {
        var id: SessionID
        var lastUsed: UInt64
        var lowest: UInt64 = 1
        var done: [UInt64: LogIndex] = [:]
    }

    /// A forwarded command, whichever copy of it.
    private struct Forwarded: Hashable {
        var run: MemberRun
        var serial: UInt64
    }

    private var limits = SessionLimits()
    private var time: UInt64 = 0
    /// The open sessions. The most recently used one is last.
    private var sessions: [Session] = []
    /// The latest run of each member that has forwarded commands, and the lowest serial that it waits for.
    private var members: [NodeID: (run: MemberRun, lowest: UInt64)] = [:]
    /// The index at which each forwarded command was executed.
    private var forwarded: [Forwarded: LogIndex] = [:]
    /// The idempotency keys that have not expired, each with the index at which it was executed.
    private var keys: [IdempotencyKey: (index: LogIndex, expiry: UInt64)] = [:]
    /// The number of executions of each key, also of those that have expired.
    private(set) var executions: [IdempotencyKey: Int] = [:]
    /// The keys that were in the log again after their expiry.
    private(set) var outlivedKeys: Set<IdempotencyKey> = []
    /// The last entry that found no capacity for its session, its result or its key; nil if there is none.
    private(set) var lastOverload: LogIndex?
    private var fates: [LogIndex: Fate] = [:]
    private var next = LogIndex(1)

    /// Reads new committed entries and returns the expected outcome of the entry at `index`; nil if it has no
    /// session.
    mutating func fate(at index: LogIndex, in committed: [EntryBatch], _ libraries: LibraryOracle) -> Fate? {
        while Int(next.rawValue) <= committed.count {
            applyEntry(committed[Int(next.rawValue) - 1], isSwitching: libraries.use(after: next)?.next != nil)
            next = next.next
        }
        return fates[index]
    }

    /// Returns whether the commands that a process forwards would be refused, because a later run has its session.
    func isSuperseded(_ run: MemberRun) -> Bool { members[run.member.id].map { $0.run > run } ?? false }

    private mutating func applyEntry(_ entry: EntryBatch, isSwitching: Bool) {
        if entry.kind(at: 0) == .configuration,
            let payload = entry.withPayload(at: 0, { try? MembershipCodec.decode($0) })
        {
            closeSessions(outside: payload.membership)
        }
        guard let extensions = entry.extensions(at: 0) else { return }
        if let leaderTime = extensions.leaderTime {
            time = max(time, leaderTime)
            sessions.removeAll { time - $0.lastUsed > limits.timeout }
        }
        if let call = extensions.forwarded {
            fates[entry.firstIndex] = decide(call, at: entry.firstIndex)
            // A command that exceeds its budget has no result yet, so its serial comes again (rule C21).
            // During a switch of the library it is not run, and the refusal is its result (rule C17).
            if fates[entry.firstIndex] == .executed, !isSwitching, HeavyWrite(in: entry)?.exceedsBudget == true {
                forwarded[Forwarded(run: call.run, serial: call.serial)] = nil
            }
            // The leader's rejection of such a command takes its serial, and has nothing to apply.
            if entry.kind(at: 0) == .session {
                fates[entry.firstIndex] = .refused
            }
        }
        if let call = extensions.keyed, fates[entry.firstIndex, default: .executed] == .executed {
            fates[entry.firstIndex] = decide(call, at: entry.firstIndex, isSwitching: isSwitching)
        }
        guard extensions.leaderTime != nil else { return }
        if entry.kind(at: 0) == .session {
            switch entry.controlCommand(at: 0) {
            case .open(let nonce, let limits):
                self.limits = limits
                // A session that was used within a sixtieth of the timeout is not evicted.
                while sessions.count >= limits.sessions, time - sessions[0].lastUsed > limits.timeout / 60 {
                    sessions.removeFirst()
                }
                guard sessions.count < limits.sessions else {
                    lastOverload = entry.firstIndex
                    return
                }
                sessions.append(Session(id: SessionID(index: entry.firstIndex, nonce: nonce), lastUsed: time))
            case .close(let id): sessions.removeAll { $0.id == id }
            case .digest, .scrub, .retest, .library, .reject, nil: break
            }
        } else if let call = extensions.call {
            fates[entry.firstIndex] = decide(call, at: entry.firstIndex)
        }
    }

    /// Closes the serials of members that have left, up to the last executed one. That drops a heavy command which
    /// later ones have overtaken (rules W6, C21).
    private mutating func closeSessions(outside membership: Membership) {
        for (id, session) in members where membership.slot(of: session.run.member) == nil {
            let last = forwarded.keys.filter { $0.run == session.run }.map(\.serial).max() ?? 0
            members[id]?.lowest = max(session.lowest, last + 1)
        }
    }

    private mutating func decide(_ call: SessionCall, at index: LogIndex) -> Fate {
        guard let position = sessions.firstIndex(where: { $0.id == call.session }) else { return .refused }
        var session = sessions.remove(at: position)
        defer { sessions.append(session) }
        session.lastUsed = time
        session.lowest = max(session.lowest, call.lowestUnanswered)
        session.done = session.done.filter { $0.key >= session.lowest }
        if call.serial < session.lowest { return .refused }
        if let first = session.done[call.serial] { return .repeated(first) }
        guard session.done.count < limits.results else {
            lastOverload = index
            return .refused
        }
        session.done[call.serial] = index
        return .executed
    }

    private mutating func decide(_ call: KeyedCall, at index: LogIndex, isSwitching: Bool) -> Fate {
        if let first = keys[call.key], first.expiry >= time { return .repeated(first.index) }
        if executions[call.key] != nil {
            outlivedKeys.insert(call.key)
        }
        // Only a small capacity is worth the search. A key counts with its length and 256 bytes.
        if UInt64(keys.count * 512) >= call.capacity {
            keys = keys.filter { $0.value.expiry >= time }
            guard keys.keys.reduce(0, { $0 + $1.bytes.count + 256 }) < call.capacity else {
                lastOverload = index
                return .refused
            }
        }
        // A new key does not keep the refusal during a switch of the library, so a retry is applied (rule C17).
        guard !isSwitching else { return .executed }
        keys[call.key] = (index, time + call.timeout)
        executions[call.key, default: 0] += 1
        return .executed
    }

    private mutating func decide(_ call: ForwardedCall, at index: LogIndex) -> Fate {
        var member = members[call.run.member.id] ?? (call.run, 1)
        if member.run > call.run { return .refused }
        if member.run < call.run { member = (call.run, 1) }
        member.lowest = max(member.lowest, call.lowestUnanswered)
        members[call.run.member.id] = member
        let command = Forwarded(run: call.run, serial: call.serial)
        if let first = forwarded[command] { return .repeated(first) }
        if call.serial < member.lowest { return .refused }
        forwarded[command] = index
        return .executed
    }
}

extension SafetyProperties {
    func sessionFate(at index: LogIndex) -> SessionOracle.Fate? { sessions.fate(at: index, in: committed, libraries) }

    /// Checks whether a state machine may apply or skip the command at `index`.
    func checkSession(at index: LogIndex, applies: Bool, _ node: NodeID) {
        guard let fate = sessionFate(at: index), let extensions = committedEntry(at: index)?.extensions(at: 0) else {
            return
        }
        let rule = extensions.keyed != nil ? "W12" : extensions.forwarded == nil ? "W4" : "W6"
        let what =
            extensions.forwarded.map { "command \($0.serial) that node \($0.run.member.id) has forwarded" }
            ?? extensions.call.map { "command \($0.serial) of session \($0.session)" } ?? "a command"
        switch fate {
        case .executed where !applies && !isSwitching(at: index) && !isSkipped(index):
            fail(rule, "node \(node) skips \(what) at \(index)")
        case .repeated(let first) where applies:
            fail(rule, "node \(node) applies \(what) at \(index), but it was applied at \(first)")
        case .refused where applies:
            fail(rule, "node \(node) applies \(what) at \(index), but the session is closed or the command completed")
        case .executed: if extensions.forwarded != nil { world.coverage.add(.forwardedApplied) }
        case .repeated: world.coverage.add(extensions.forwarded == nil ? .sessionRepeated : .forwardedRepeated)
        case .refused: if extensions.forwarded == nil { world.coverage.add(.sessionRefused) }
        }
    }

    /// Checks that the output of a session command is the same on every node.
    func recordOutput(_ bytes: [UInt8]?, at index: LogIndex, of node: NodeID) {
        guard let bytes, !options.hasDivergence else { return }
        if let known = outputs[index], known != bytes {
            fail("W4", "node \(node) and another node have different outputs of entry \(index)")
        }
        outputs[index] = bytes
    }
}
