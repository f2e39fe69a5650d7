import RaftMembership

/// A leader's position in the commands that each member forwards in this term (rules W6, W8).
///
/// Commands enter the log in the order of their serials, and once. After a rejection, the leader ignores the member's
/// messages until one acknowledges that rejection. The member has failed the rejected calls by then, so no message
/// that the leader still accepts contains them, and no later command is appended before the member knows of the gap.
struct ForwardingWindows {
    /// The meaning of a message for the leader.
    enum Arrival {
        /// It has the next commands of the member, at least one, at the end of its entries.
        case new(ArraySlice<ForwardedCall>)
        /// It was sent before the member learned of this rejection, which may have been lost.
        case overtaken(by: CommandsRejected)
        /// It follows a message that is held or lost. The member retransmits what is lost.
        case early
        /// It is a duplicate, or is invalid.
        case ignored
    }

    private struct Window {
        let run: MemberRun
        /// The serial of the last command that was appended. Commands up to it are duplicates.
        var appended: UInt64 = 0
        /// The last rejection. Its `through` rises with each one, and so identifies it.
        var rejection: CommandsRejected?
        /// The disk space that the member has reserved for its uncommitted entries. The member releases that when a
        /// call times out, although the entry may still be committed, so only this bounds the backlog (rules D15, P8).
        var reserved = Inflight()
    }

    private var term = Term.zero
    /// The windows of `term`. One stays when its member is removed, because that member may be added again.
    private var windows: [NodeID: Window] = [:]

    /// Classifies a message that the leader of `term` has received from a member.
    mutating func receive(_ message: ForwardedCommands, from sender: Member, in term: Term) -> Arrival {
        if term != self.term {
            self.term = term
            windows = [:]
        }
        // The leader of the message's term may have rejected these commands, and this one would not know (W8).
        guard message.term == term, let calls = message.calls(of: sender), let run = calls.first?.run else {
            return .ignored
        }
        if windows[sender.id].map({ $0.run < run }) ?? true {
            windows[sender.id] = Window(run: run, reserved: windows[sender.id]?.reserved ?? Inflight())
        }
        guard let window = windows[sender.id], window.run == run else { return .ignored }
        if let rejection = window.rejection, message.rejectedThrough < rejection.through {
            return .overtaken(by: rejection)
        }
        let new = calls.drop { $0.serial <= window.appended }
        if new.isEmpty { return .ignored }
        return message.after <= window.appended ? .new(new) : .early
    }

    /// Records that the new commands up to this one were appended.
    mutating func recordAppended(through call: ForwardedCall) {
        assert(windows[call.run.member.id].map { $0.run == call.run && $0.appended < call.serial } == true)
        windows[call.run.member.id]?.appended = call.serial
    }

    /// Records the disk space of a member's commands, until the entries up to `index` are committed.
    mutating func reserve(_ bytes: Int, for member: NodeID, through index: LogIndex) {
        windows[member]?.reserved.add(lastIndex: index, bytes: bytes)
    }

    /// Returns the disk space of a member's commands that are not committed.
    mutating func reservedBytes(for member: NodeID, commitIndex: LogIndex) -> Int {
        windows[member]?.reserved.acknowledge(through: commitIndex)
        return windows[member]?.reserved.bytes ?? 0
    }

    /// Rejects the new commands up to this one that were not appended, and returns the answer for their member.
    mutating func reject(through call: ForwardedCall, with error: RaftError) -> CommandsRejected {
        let id = call.run.member.id
        let rejection = CommandsRejected(
            term: term, start: call.run.start, after: windows[id]?.appended ?? 0, through: call.serial,
            code: error.code, reason: error.message)
        assert(rejection.after < rejection.through, "a command that was appended is never rejected")
        windows[id]?.rejection = rejection
        return rejection
    }

    func recount(into recount: inout Recount) {
        for (id, window) in windows.sorted(by: { $0.key < $1.key }) {
            window.reserved.recount("bytes reserved for node \(id)", into: &recount)
        }
    }
}

extension ForwardedCommands {
    /// Returns the call of each command; nil if `sender` cannot have sent such a message.
    fileprivate func calls(of sender: Member) -> [ForwardedCall]? {
        var calls: [ForwardedCall] = []
        for position in 0..<entries.count {
            guard entries.kind(at: position) == .command, let call = entries.extensions(at: position)?.forwarded,
                call.run.member == sender, call.run == calls.first?.run ?? call.run,
                call.serial > calls.last?.serial ?? 0
            else { return nil }
            calls.append(call)
        }
        return calls
    }
}

extension EntryDraft {
    /// Creates a leader's entry for a forwarded command. The leader's limits and time apply to an idempotency key, as
    /// for its own commands (rule W12).
    init(
        forwarded call: ForwardedCall, key: IdempotencyKey?, payload: [UInt8], _ engine: inout RaftEngine,
        at now: Instant
    ) {
        var extensions = EntryExtensions(forwarded: call)
        if let key {
            extensions.keyed = KeyedCall(key, engine.options.options)
            extensions.leaderTime = engine.logTime(at: now)
        }
        self.init(.command, extensions: extensions.encode(), payload: payload)
    }
}
