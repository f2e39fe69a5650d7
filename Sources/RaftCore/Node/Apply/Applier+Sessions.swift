import RaftMembership
import RaftTracing

/// The position of a command in the session of a client, or of a member that has forwarded it.
enum CommandInSession {
    case client(SessionCall)
    case member(ForwardedCall)
    /// The first attempt with an idempotency key, which a member may have forwarded.
    indirect case keyed(KeyedCall, fingerprint: UInt64, forwarded: ForwardedCall?)
}

// Client sessions (D§6.3, rule W4). Like the state machine, they are replicated state that only log entries change.
extension Applier {
    /// Applies an entry that may have extensions: the log's time, a key for random values, or a session call.
    func applyExtended(_ position: Int, of batch: EntryBatch, _ waiters: inout WaiterQueue) throws {
        guard batch.hasExtensions(at: position), let extensions = batch.extensions(at: position) else {
            return try applyEntry(position, of: batch, &waiters)
        }
        let index = batch.firstIndex + position
        var expired = extensions.leaderTime.map { state.sessions.advance(to: $0) } ?? 0
        defer { sessionsChanged(expired, at: index) }
        if let key = extensions.randomKey {
            state.sessions.randomKey = key
        }
        let kind = batch.kind(at: position)
        let isInSession = extensions.call != nil || extensions.forwarded != nil || extensions.keyed != nil
        guard kind == .session || kind == .command && isInSession else {
            return try applyEntry(position, of: batch, &waiters)
        }
        if let call = extensions.forwarded {
            return try applyForwarded(call, keyed: extensions.keyed, at: position, of: batch, &waiters)
        }
        let proposal = removeProposal(position, of: batch, &waiters)
        if kind == .command, let keyed = extensions.keyed {
            return try applyKeyed(keyed, forwarded: nil, at: position, of: batch, proposal)
        }
        guard let call = extensions.call else {
            advance(to: index)
            let order = batch.controlCommand(at: position)
            if case .library(let change) = order { return try changeLibrary(change, at: index, proposal) }
            expired += carryOut(order, at: index, proposal)
            state.applied = index
            guard let comparison = order?.comparison else { return }
            try requireCommit(for: .digest(comparison))
            beginDigest(at: batch.id(at: position), for: comparison)
            return
        }
        switch state.sessions.begin(call) {
        case .execute: try execute(position, of: batch, proposal, of: .client(call))
        case .repeated(let result):
            advance(to: index)
            state.applied = index
            if let proposal { answer(proposal, result) }
        case .refused(let why):
            advance(to: index)
            state.applied = index
            failAfterCommit(proposal, Self.error(for: why, call))
        }
    }

    /// Applies a command that a member has forwarded, unless it was applied before (rule W6). If this node is that
    /// member, its caller gets the output (rule W7).
    private func applyForwarded(
        _ call: ForwardedCall, keyed: KeyedCall?, at position: Int, of batch: EntryBatch, _ waiters: inout WaiterQueue
    ) throws {
        let index = batch.firstIndex + position
        // No proposal waits for this entry. One may wait for an entry that this one has replaced.
        _ = removeProposal(position, of: batch, &waiters)
        if let own = state.ownRun, call.run.provesRollback(of: own) { reportRollback(provenBy: call.run) }
        let proposal = removeForwarded(call.serial, of: call.run)
        switch state.sessions.members.begin(call) {
        case .execute:
            if batch.kind(at: position) == .session,
                case .reject(let code, let why) = batch.controlCommand(at: position)
            {
                advance(to: index)
                state.applied = index
                // A duplicate of the command must not be applied after its caller was rejected (rule W8).
                keep(.rejected(code, why), of: .member(call))
                return failAfterCommit(proposal, RaftError(code, why, outcome: .rejected))
            }
            if let keyed { return try applyKeyed(keyed, forwarded: call, at: position, of: batch, proposal) }
            try execute(position, of: batch, proposal, of: .member(call))
        case .repeated(let result):
            advance(to: index)
            state.applied = index
            if let proposal { answer(proposal, result) }
        case .refused:
            advance(to: index)
            state.applied = index
            guard let proposal else { return }
            let error = RaftError(.unknown, "the session of this node is closed")
            afterCommit { [tally] in tally.fail(proposal, error) }
        }
    }

    /// Tells the driver, once, that the replicated state knows a process of this node which its data does not.
    @inline(never)
    func reportRollback(provenBy run: MemberRun) {
        state.ownRun = nil
        report(.laterRunFound(run))
    }

    /// Applies a command unless its idempotency key is known, or does not fit (rule W12).
    @inline(never)
    private func applyKeyed(
        _ call: KeyedCall, forwarded: ForwardedCall?, at position: Int, of batch: EntryBatch, _ proposal: Proposal?
    ) throws {
        let fingerprint = batch.withPayload(at: position, release.fingerprint)
        guard var result = state.sessions.keys.answer(to: call, fingerprint: fingerprint) else {
            return try execute(
                position, of: batch, proposal, of: .keyed(call, fingerprint: fingerprint, forwarded: forwarded))
        }
        let index = batch.firstIndex + position
        advance(to: index)
        state.applied = index
        if let forwarded {
            // A duplicate of this entry must not be applied after its caller was rejected (rule W8).
            result.serial = forwarded.serial
            state.sessions.members.record(result, of: forwarded, limit: state.sessions.limits.resultBytes)
        }
        if let proposal { answer(proposal, result) }
    }

    /// Tells the engine that the entries up to `index` are applied, and which time of the log the state has reached.
    func reportApplied(through index: LogIndex) { report(.input(.applied(through: index, time: gauge.time))) }

    /// Advances the log's time to the timestamp of the entry at `index` (rule K3).
    func advanceTime(to time: UInt64, at index: LogIndex) {
        sessionsChanged(state.replicated.sessions.advance(to: time), at: index)
    }

    func sessionsChanged(_ expired: Int, at index: LogIndex) {
        gauge.show(
            sessions: state.replicated.sessions.count, keyBytes: state.replicated.sessions.keys.memory,
            time: state.replicated.sessions.time)
        guard expired > 0 else { return }
        tracer.info(
            .sessionExpired, "\(expired) client sessions expired at entry \(index)",
            fields: [.count(expired), .index(index.rawValue)])
    }

    func recount(into recount: inout Recount) { state.sessions.recount(into: &recount) }

    /// Opens or closes a client session.
    /// - Returns: the number of sessions that were evicted.
    private func carryOut(_ order: ControlCommand?, at index: LogIndex, _ proposal: Proposal?) -> Int {
        var expired = 0
        let session: SessionID
        switch order {
        case .open(let nonce, let limits):
            expired = state.sessions.open(at: index, nonce: nonce, limits)
            session = SessionID(index: index, nonce: nonce)
            guard state.sessions.isOpen(session) else {
                let message = "\(state.sessions.count) client sessions are in use already: retry later"
                failAfterCommit(proposal, RaftError(.overloaded, message))
                return expired
            }
            tracer.debug(.sessionOpened, "client session \(session) is open", fields: [.index(index.rawValue)])
        case .close(let id):
            state.sessions.close(id)
            session = id
        case .digest, .scrub, .retest:
            if let proposal = proposal as? TypedProposal<Void> { succeedAfterCommit(proposal, (), at: index) }
            return 0
        case .library, .reject, nil:
            // Not reachable: the caller handles these, and the log accepts only entries that can be decoded.
            failAfterCommit(proposal, RaftError(.refused, "entry \(index) has an unknown session operation"))
            return 0
        }
        let opened = OpenedSession(id: session, limits: state.sessions.limits)
        if let proposal = proposal as? TypedProposal<OpenedSession> { succeedAfterCommit(proposal, opened, at: index) }
        return expired
    }

    /// Has a digest of the current state computed (rule C16).
    @inline(never)
    func beginDigest(at entry: LogID, for kind: ComparisonKind) {
        digests?.begin(at: entry, version: state.version, kind: kind) { try machine.snapshot() }
    }

    /// Answers a retried command with the result of the first attempt.
    func answer(_ proposal: Proposal, _ result: SessionResult) {
        switch result.outcome {
        case .output(let bytes):
            do {
                let output = try bytes.withUnsafeBytes { try Machine.decodeOutput($0) }
                succeed(proposal, output, at: result.index)
            } catch {
                let message = "the command was applied, and its output cannot be read: \(error)"
                failAfterCommit(proposal, RaftError(.outputLost, message))
            }
        case .refused(let why, let value):
            var error = RaftError(.refused, why)
            error.refusalValue = value
            failAfterCommit(proposal, error)
        case .lost(let why):
            failAfterCommit(
                proposal, RaftError(.outputLost, "the command was applied, and its output could not be kept: \(why)"))
        case .keysFull:
            let message =
                "the memory for idempotency keys is full: retry when some have expired, or raise "
                + "`idempotencyKeyBytes` or lower `idempotencyKeyTimeout` on all nodes"
            failAfterCommit(proposal, RaftError(.overloaded, message))
        case .keyReused: failAfterCommit(proposal, .keyReused(firstAt: result.index))
        case .rejected(let code, let why): failAfterCommit(proposal, RaftError(code, why, outcome: .rejected))
        }
    }

    /// Stores the output of a command, to answer retries of the same command.
    func keep(_ output: Machine.Output, of call: CommandInSession) {
        do {
            keep(.output(try Machine.encoded(output: output)), of: call)
        } catch {
            keep(.lost(String("\(error)".prefix(Self.longestReason))), of: call)
        }
    }

    func keep(_ refusal: CommandRefused, of call: CommandInSession) {
        if let reason = refusal.outputFailure {
            keep(.lost(String(reason.prefix(Self.longestReason))), of: call)
        } else {
            keep(.refused(String(refusal.description.prefix(Self.longestReason)), value: refusal.value), of: call)
        }
    }

    private func keep(_ outcome: SessionResult.Outcome, of call: CommandInSession) {
        switch call {
        case .client(let call):
            state.sessions.record(SessionResult(serial: call.serial, index: state.applied, outcome: outcome), of: call)
        case .member(let call):
            state.sessions.members.record(
                SessionResult(serial: call.serial, index: state.applied, outcome: outcome), of: call,
                limit: state.sessions.limits.resultBytes)
        case .keyed(let call, let fingerprint, let forwarded):
            let result = SessionResult(serial: 1, index: state.applied, outcome: outcome)
            state.sessions.record(result, of: call, fingerprint: fingerprint)
            if let forwarded { keep(outcome, of: .member(forwarded)) }
        }
    }

    private static var longestReason: Int { 1000 }

    private static func error(for refusal: SessionRefusal, _ call: SessionCall) -> RaftError {
        switch refusal {
        case .expired:
            RaftError(
                .sessionExpired, "session \(call.session) is closed or expired: nothing was executed; open another")
        case .answered:
            RaftError(
                .sessionExpired,
                "command \(call.serial) of session \(call.session) was answered before: it is not executed again")
        case .full:
            RaftError(
                .overloaded,
                "session \(call.session) has reached its limit of stored results: wait for answers to earlier commands")
        }
    }
}
