import RaftCore
import RaftMembership

/// The state machine of a ``TestCluster``, and the code that applies commands to it. The cluster's lock protects it.
struct TestClusterState<Machine: StateMachine> {
    typealias Outcome = Result<Machine.Output, RaftError>

    /// A command that was proposed.
    struct Call: Sendable {
        var command: [UInt8]
        /// The result that the caller got.
        var result: Outcome
    }

    /// The error of a stored state machine at the command with this position in its batch.
    private struct FailedCommand: Error {
        let position: Int
        let cause: any Error
    }

    static var closed: RaftError { RaftError(.stopped, "this TestCluster is closed", outcome: .rejected) }
    static var notLeader: RaftError { RaftError(.notLeader, "node 2 is the leader", leader: LeaderHint(id: 2)) }

    private(set) var machine: Machine
    private(set) var applied: LogIndex = 0
    private(set) var version: Int
    private(set) var time = Duration.zero
    private(set) var calls: [Call] = []
    /// The first attempt for each idempotency key.
    private var keys: [IdempotencyKey: (fingerprint: UInt64, index: LogIndex, time: Duration, result: Outcome)] = [:]
    private(set) var isClosed = false
    /// The holder of the write lock, and the requests behind it. Tickets that have been released do not count.
    var lockTickets: [WriteLockTicket] = []
    /// The error that the test has set.
    var injectedFailure: RaftError? { didSet { if let failure { streams?.endAll(failure) } } }
    var leadership = RaftLeadership(term: 1, leader: LeaderHint(id: 1), role: .leader)
    var leadershipReaders: [AsyncStream<RaftLeadership>.Continuation] = []
    let outputs = OutputFeed<Machine.Output>()
    /// Nil until the first stream opens.
    var streams: StreamHub?
    /// The state on disk; nil for a state machine in memory.
    private(set) var store: StateStore?
    /// The reason why nothing is applied any more.
    private var finalFailure: RaftError? { didSet { if let failure { streams?.endAll(failure) } } }

    var failure: RaftError? { finalFailure ?? injectedFailure }

    var lockHolder: WriteLockTicket? { lockTickets.first { $0.failure == nil } }

    mutating func endWriteLock(_ error: RaftError) {
        for ticket in exchange(&lockTickets, with: []) { ticket.end(error) }
    }

    /// The state machine for reads and streams: a copy of the last commit, if a state on disk makes copies.
    var readable: Machine { finalFailure == nil ? store?.copy(of: machine) ?? machine : machine }

    init(machine: Machine, version: Int) {
        self.machine = machine
        self.version = version
        do {
            store = try machine.stored.map(StateStore.init(opening:))
            if let store { try resume(from: store) }
        } catch {
            store?.close()
            finalFailure = RaftError(.stopped, "the state machine cannot be opened: \(error)", outcome: .rejected)
        }
    }

    private mutating func resume(from store: StateStore) throws {
        let last = store.committed
        applied = last.last.index
        time = .nanoseconds(last.sessions.time)
        guard last.version <= Machine.version else {
            throw StorageError(.tooNew, "its state has version \(last.version), and it knows only \(Machine.version)")
        }
        version = max(version, last.version)
        guard applied == .zero || last.version < version else { return }
        // A cluster begins, and raises its version, with an entry without a command. A database makes its tables there.
        advanceToNextEntry()
        try commit(to: store)
    }

    mutating func raiseVersion(to next: Int) throws(RaftError) {
        if let failure { throw failure }
        guard next > version else { return }
        guard next <= store?.usableVersion() ?? Machine.version else {
            let reasons = (store?.problems ?? []).map { ": \($0.message)" }.joined()
            throw RaftError(.notSupported, "the state machine cannot use version \(next)\(reasons)")
        }
        version = next
        advanceToNextEntry()
        guard let store else { return }
        do { try commit(to: store) } catch {
            applied = store.rollback().last.index
            throw halt(because: error)
        }
        streams?.batchApplied(to: readable)
    }

    private mutating func halt(because cause: any Error) -> RaftError {
        let reason = "the state machine has halted before entry \(applied.next): \(cause)"
        let halt = RaftError(.halted, reason, outcome: .rejected)
        finalFailure = halt
        // As in a node, readers of outputs then read the state again, and learn of the halt from the error.
        outputs.publishGap()
        return halt
    }

    mutating func close() {
        isClosed = true
        finalFailure = Self.closed
        endWriteLock(Self.closed)
        outputs.finish()
        store?.close()
        for reader in leadershipReaders { reader.finish() }
        leadershipReaders = []
    }

    // MARK: Applying

    /// Applies the commands of a caller as one batch.
    /// - Parameter requiredTerm: The term in which this node must lead; nil if it need not lead.
    mutating func propose(_ commands: [Machine.Command], requiredTerm: Term?, hasLock: Bool = false) -> [Outcome] {
        guard !hasLock, let heavy = machine.stored as? any HeavyCommandStateMachine else {
            return admitAndApply(commands, requiredTerm: requiredTerm, hasLock: hasLock)
        }
        return commands.map { command in
            let result = admitAndApply([command], requiredTerm: requiredTerm, hasLock: false)[0]
            guard case .failure(RaftError(refusal: CommandRefused.heavy)) = result else { return result }
            do {
                let payload = try heavy.prepare(encoded: Machine.payload(of: command), availableBytes: .max).payload
                let prepared = try payload.withUnsafeBytes(Machine.decodeCommand)
                return admitAndApply([prepared], requiredTerm: requiredTerm, hasLock: true)[0]
            } catch {
                return .failure(error as? RaftError ?? RaftError(refusal: error))
            }
        }
    }

    private mutating func admitAndApply(_ commands: [Machine.Command], requiredTerm: Term?, hasLock: Bool) -> [Outcome]
    {
        let encoded = commands.map { command -> Result<[UInt8], RaftError> in
            guard hasLock || !Machine.traits(of: command).needsWriteLock else { return .failure(.needsWriteLock) }
            return admit(command, requiredTerm: requiredTerm)
        }
        var results = apply(zip(commands, encoded).compactMap { (try? $1.get()) == nil ? nil : $0 })[...]
        return encoded.map { bytes in
            switch bytes {
            case .success(let bytes):
                let result = results.removeFirst()
                calls.append(Call(command: bytes, result: result))
                return result
            case .failure(let error): return .failure(error)
            }
        }
    }

    /// Applies a command unless its key is known (rule W12).
    mutating func propose(_ command: Machine.Command, key: IdempotencyKey) -> Outcome {
        guard finalFailure == nil, injectedFailure?.outcome != .rejected, let bytes = try? Machine.encoded(command)
        else {
            return propose([command], requiredTerm: nil)[0]
        }
        let fingerprint = bytes.withUnsafeBytes(Machine.fingerprint)
        if let first = keys[key], time <= first.time + RaftOptions().idempotencyKeyTimeout {
            if let injectedFailure { return .failure(injectedFailure) }
            return first.fingerprint == fingerprint ? first.result : .failure(.keyReused(firstAt: first.index))
        }
        // The caller gets the injected error, and its retry the real result.
        let injected = injectedFailure.take()
        let before = applied
        let result = propose([command], requiredTerm: nil)[0]
        if applied > before { keys[key] = (fingerprint, applied, time, result) }
        injectedFailure = injected
        return injected.map { .failure($0) } ?? result
    }

    /// Returns the encoded command, or the reason why it does not reach the log (rule C9).
    private func admit(_ command: Machine.Command, requiredTerm: Term?) -> Result<[UInt8], RaftError> {
        if let requiredTerm, finalFailure == nil {
            guard requiredTerm == leadership.term else {
                return .failure(.termChanged(from: requiredTerm, to: leadership.term))
            }
            guard leadership.role == .leader else { return .failure(Self.notLeader) }
        }
        let needed = Machine.traits(of: command).version
        guard needed <= version else {
            let reason = "the command needs version \(needed) of the state machine, and the cluster uses \(version)"
            return .failure(RaftError(.notSupported, reason))
        }
        return Result { () throws(RaftError) in
            let payload = try Machine.payload(of: command)
            try Machine.requireDecodable(payload)
            return payload
        }
    }

    /// Applies the command of each timer that is due until `end`, at its deadline (rule K4).
    mutating func runTimers(until end: Duration) {
        defer { time = end }
        var last: (deadline: Duration, repeats: Int)?
        while failure == nil, lockHolder == nil, let timer = machine.nextTimer, timer.deadline <= end {
            last = (timer.deadline, last?.deadline == timer.deadline ? (last?.repeats ?? 0) + 1 : 0)
            // A node slows such a timer down.
            if last?.repeats == 100 { return }
            time = max(time, timer.deadline)
            _ = apply([timer.command])
        }
    }

    private mutating func apply(_ commands: [Machine.Command]) -> [Outcome] {
        let failure = failure
        if let failure, failure.outcome == .rejected { return commands.map { _ in .failure(failure) } }
        defer {
            outputs.publish()
            if let streams, streams.isActive, finalFailure == nil { streams.batchApplied(to: readable) }
        }
        let results: [Outcome]
        if let store {
            results = applyAndCommit(commands, to: store)
        } else {
            results = applyInMemory(commands)
        }
        return failure.map { failure in results.map { _ in .failure(failure) } } ?? results
    }

    /// Applies the commands up to the first that halts the state machine (rule C11).
    private mutating func applyInMemory(_ commands: [Machine.Command]) -> [Outcome] {
        var results: [Outcome] = []
        do {
            for command in commands { results.append(try execute(command)) }
            return results
        } catch {
            applied = applied.previous
            // In a node, the remaining commands are committed, and a corrected program would apply them.
            let unknown = RaftError(.unknown, halt(because: error).message)
            return results + commands[results.count...].map { _ in .failure(unknown) }
        }
    }

    /// Applies a command, and returns its output or its refusal.
    /// - Throws: any other error of the state machine.
    private mutating func execute(_ command: Machine.Command) throws -> Outcome {
        let entry = nextEntry()
        let outcome = try machine.outcome(of: command, at: entry)
        if outputs.hasReaders, case .success(let output) = outcome { outputs.collect(output, at: applied) }
        return outcome.mapError { RaftError(refusal: $0) }
    }

    /// Applies an entry without a command.
    private mutating func advanceToNextEntry() {
        let entry = nextEntry()
        machine.advance(to: entry)
    }

    /// Counts one more entry as applied, and returns its position.
    private mutating func nextEntry() -> EntryPosition {
        applied = applied.next
        return EntryPosition(index: applied, time: time, version: version)
    }

    // MARK: A state on disk

    /// Applies the commands in one transaction, and undoes it at an error, as a node does (rule C13).
    /// - Parameter attempts: How often the batch is tried while the disk is full or locked.
    private mutating func applyAndCommit(
        _ commands: [Machine.Command], to store: StateStore, attempts: Int = 5
    ) -> [Outcome] {
        guard !commands.isEmpty else { return [] }
        do {
            let results = try commands.enumerated().map { position, command -> Outcome in
                do {
                    return try execute(command)
                } catch let error where !error.isTemporary {
                    throw FailedCommand(position: position, cause: error)
                }
            }
            try commit(to: store)
            return results
        } catch {
            applied = store.rollback().last.index
            outputs.discard()
            if error.isTemporary {
                if attempts > 1 { return applyAndCommit(commands, to: store, attempts: attempts - 1) }
                let rejection = RaftError(.diskFull, "the state cannot be written: \(error)", outcome: .rejected)
                return commands.map { _ in .failure(rejection) }
            }
            // The failed command may have done half of its work. Those before it are applied again, without it.
            let failed = error as? FailedCommand ?? FailedCommand(position: 0, cause: error)
            let results = applyAndCommit(Array(commands[..<failed.position]), to: store)
            if let finalFailure { return results + commands[failed.position...].map { _ in .failure(finalFailure) } }
            if failed.cause is TransactionLost, failed.position > 0 {
                return results + applyAndCommit(Array(commands[failed.position...]), to: store)
            }
            let halt = halt(because: failed.cause)
            return results + commands[failed.position...].map { _ in .failure(halt) }
        }
    }

    private func commit(to store: StateStore) throws {
        var state = store.committed
        // A real node rejects the database of this cluster.
        state.last = LogID(term: 1, index: applied)
        state.cluster = ClusterID(high: 0, low: 1)
        state.version = version
        _ = state.sessions.advance(to: UInt64(clamping: time.attoseconds / 1_000_000_000))
        try store.commit(&state)
    }
}
