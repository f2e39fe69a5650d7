import RaftCore
import RaftMembership
import RaftTesting

// Clients with sessions (D§6.3). They repeat an operation until its outcome is known, and it counts once in the
// history (rule W4).
extension ClientPool {
    struct Session {
        var opened: OpenedSession?
        var serials = SessionSerials(SessionLimits())
        var pending: Pending?
        /// A random source of its own, so that the choices of other clients do not change.
        var random: SeededRandom
        /// Whether the session exists only here, and its serials are sent as idempotency keys (rule W12).
        var usesKeys = false
    }

    /// An operation with all its attempts.
    struct Pending {
        var operation: Work.Operation
        var payload: [UInt8]
        var serial: UInt64
        var invoked: UInt64
        /// Whether an attempt may have been applied.
        var isUnknown = false
        /// Whether it was answered. Another attempt may follow all the same, as if the answer had been lost.
        var isAnswered = false
    }

    /// Returns a session for some of the clients.
    static func session(of client: Int, _ plan: SimulationPlan) -> Session? {
        var random = SeededRandom(seed: plan.seed, of: .session, client)
        if plan.cluster.has(.idempotency), client != 1 {
            let own = OpenedSession(id: SessionID(index: 1, nonce: UInt64(client)), limits: SessionLimits())
            return Session(opened: own, random: random, usesKeys: true)
        }
        return random.chance(400) ? Session(random: random) : nil
    }

    /// Makes the next attempt of a client with a session. Returns false if the client has to begin an operation
    /// first.
    func attempt(_ client: Int, on process: SimulatedProcess, _ raft: SimulatedCluster<Work.Machine>.Node) -> Bool {
        guard let session = clients[client].session else { return false }
        let number = calls.count
        if session.opened == nil {
            calls.append(
                Call(client: client, operation: nil, invoked: cluster.now, mustSee: .zero, process: process))
            clients[client].waitsFor = number
            raft.openSession { [unowned self, witness = CallWitness(at: process)] in
                witness.recordAnswer()
                opened(number, $0)
            }
        } else if let pending = session.pending {
            send(pending, as: number, for: client, on: process, raft)
        } else {
            return false
        }
        wait(for: number)
        return true
    }

    /// Begins an operation in the client's session, if it has one.
    func begin(
        _ operation: Work.Operation, payload: [UInt8], for client: Int, on process: SimulatedProcess,
        _ raft: SimulatedCluster<Work.Machine>.Node
    ) -> Bool {
        guard let serial = clients[client].session?.serials.reserveSerial() else { return false }
        let pending = Pending(operation: operation, payload: payload, serial: serial, invoked: cluster.now)
        clients[client].session?.pending = pending
        let number = calls.count
        send(pending, as: number, for: client, on: process, raft)
        wait(for: number)
        return true
    }

    private func send(
        _ pending: Pending, as number: Int, for client: Int, on process: SimulatedProcess,
        _ raft: SimulatedCluster<Work.Machine>.Node
    ) {
        guard let session = clients[client].session, let opened = session.opened else { return }
        var call = Call(
            client: client, operation: pending.operation, invoked: pending.invoked, mustSee: .zero, process: process)
        call.payload = pending.payload
        call.session = SessionCall(
            session: opened.id, serial: pending.serial, lowestUnanswered: session.serials.lowestUnanswered)
        calls.append(call)
        clients[client].waitsFor = number
        guard let sessionCall = call.session else { return }
        let request: SessionRequest = session.usesKeys ? .key(sessionCall.key) : .call(sessionCall)
        propose(number, as: request, isRemote: !session.usesKeys || clients[client].random.chance(200), on: raft)
        guard session.usesKeys else { return }
        if pending.isUnknown || pending.isAnswered { core.world.coverage.add(.keyRetried) }
        // The next attempt goes to any member.
        clients[client].target = nil
    }

    private func opened(_ number: Int, _ result: Result<OpenedSession, RaftError>) {
        guard end(number) else { return }
        switch result {
        case .success(let opened):
            core.world.coverage.add(.sessionOpened)
            core.properties.answered(at: opened.id.index, on: calls[number].process)
            guard !calls[number].isSettled else { return }
            calls[number].isSettled = true
            let client = calls[number].client
            clients[client].session?.opened = opened
            clients[client].session?.serials = SessionSerials(opened.limits)
            clients[client].target = calls[number].process.node.index
            goOn(number)
        case .failure(let error): reject(number, error)
        }
    }

    /// Handles the answer to an attempt.
    func settleAttempt(_ number: Int, _ answer: Work.Answer) {
        let client = calls[number].client
        guard var session = clients[client].session, let pending = session.pending,
            calls[number].session?.serial == pending.serial
        else { return }
        if !pending.isAnswered {
            completed += 1
            history.append(
                WorkloadRecord(
                    client: client, operation: pending.operation, answer: answer, invoked: pending.invoked,
                    returned: cluster.now))
        }
        if !pending.isAnswered, session.random.chance(150) {
            session.pending?.isAnswered = true
        } else {
            session.serials.end(pending.serial)
            session.pending = nil
        }
        clients[client].session = session
    }

    /// Handles an attempt without an answer, which may have been applied. Sometimes the client gives up on the
    /// operation.
    func attemptIsUnknown(_ number: Int) {
        let client = calls[number].client
        guard var session = clients[client].session, session.pending != nil, calls[number].session != nil else {
            return
        }
        session.pending?.isUnknown = true
        let givesUp = session.random.chance(100)
        clients[client].session = session
        if givesUp { giveUpOperation(of: client) }
    }

    /// Handles an attempt that was not applied.
    func attemptWasRejected(_ number: Int, _ error: RaftError) {
        let client = calls[number].client
        guard var session = clients[client].session, let pending = session.pending, calls[number].session != nil
        else { return }
        if error.code == .sessionExpired {
            core.world.coverage.add(.sessionExpired)
            giveUpOperation(of: client)
            clients[client].session?.opened = nil
            return
        }
        let givesUp = session.random.chance(300)
        clients[client].session = session
        // An operation of which every attempt was rejected did not take effect.
        if !pending.isUnknown, givesUp { giveUpOperation(of: client) }
    }

    /// Handles a refusal, which the session keeps as the outcome of all attempts. None of them has taken effect.
    /// An idempotency key does not keep it, so a delayed attempt may still be applied (rule C17).
    func attemptWasRefused(_ number: Int) {
        let client = calls[number].client
        guard !calls[number].isSettled, calls[number].session != nil else { return }
        if clients[client].session?.usesKeys == false { clients[client].session?.pending?.isUnknown = false }
        giveUpOperation(of: client)
    }

    private func giveUpOperation(of client: Int) {
        guard let pending = clients[client].session?.pending else { return }
        clients[client].session?.serials.end(pending.serial)
        clients[client].session?.pending = nil
        recordUnknown(pending, client)
    }

    private func recordUnknown(_ pending: Pending, _ client: Int) {
        guard pending.isUnknown, !pending.isAnswered else { return }
        unknown += 1
        history.append(
            WorkloadRecord(
                client: client, operation: pending.operation, answer: nil, invoked: pending.invoked, returned: nil))
    }

    /// Records the operations that the end of the run interrupted, and those that outlived their idempotency keys.
    func closeHistory() {
        for client in clients.indices {
            if let pending = clients[client].session?.pending { recordUnknown(pending, client) }
        }
        // A retry after the expiry of its key is a new command (rule W12), so each execution may have taken effect.
        var outlived = core.properties.sessions.outlivedKeys
        core.world.coverage.add(.keyExpired, outlived.count)
        for call in calls where !outlived.isEmpty {
            guard let operation = call.operation, let key = call.session?.key, outlived.remove(key) != nil else {
                continue
            }
            let record = WorkloadRecord<Work.Operation, Work.Answer>(
                client: call.client, operation: operation, answer: nil, invoked: call.invoked, returned: nil)
            history += repeatElement(record, count: core.properties.sessions.executions[key, default: 0])
        }
    }

    /// Checks that the answer is that of the first applied attempt: same command, same output.
    func checkFirst(_ call: SessionCall, _ output: Work.Machine.Output, at index: LogIndex) {
        let entry = core.properties.committedEntry(at: index)?.extensions(at: 0)
        guard
            entry?.call?.session == call.session && entry?.call?.serial == call.serial || entry?.keyed?.key == call.key
        else {
            core.world.fail("W4", "command \(call.serial) of session \(call.session) gets the answer of entry \(index)")
            return
        }
        guard let known = core.properties.outputs[index] else { return }
        if let bytes = try? Work.Machine.encoded(output: output), bytes != known {
            core.world.fail("W4", "a repeated command gets another answer than the first attempt, at \(index)")
        }
    }
}

extension SessionCall {
    /// The idempotency key for this command of a client.
    fileprivate var key: IdempotencyKey {
        guard let key = try? IdempotencyKey("\(session)/\(serial)") else { preconditionFailure("the key is short") }
        return key
    }
}
