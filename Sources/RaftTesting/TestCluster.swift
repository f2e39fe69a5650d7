public import RaftCore
public import RaftMembership
import RaftPlatform
import Synchronization

/// A replicated state machine in the test process, for tests of gateways and other services.
///
/// It applies every command at once, like a healthy cluster. Set ``failure`` to see how a service handles errors.
/// Its time stands still until you call ``advance(by:)``.
///
/// ```swift
/// let counter = TestCluster(Counter())
/// let service = MyService(counter)
/// counter.failure = RaftError(.notLeader, "there is no leader")
/// ```
///
/// An error of `apply` that is no refusal halts the state machine, as in a node. Later calls fail with `halted`.
///
/// A stored state machine is opened, and continues with its index and its time. Each batch of commands is one
/// transaction, and reads, outputs and streams see it only after the commit. If the disk stays full or locked, the
/// batch is rolled back and rejected with `diskFull`.
public final class TestCluster<Machine: StateMachine>: RaftNode {
    private let state: Mutex<TestClusterState<Machine>>
    /// The threads that call a stored state machine, which may block. Nil for a state machine in memory.
    /// One that makes copies needs no readers.
    private let threads: (writer: WorkerThread, readers: ReaderPool?)?
    /// Called before each result is returned.
    private let delay: @Sendable () async -> Void
    /// The task of the last submitted command, which the next one follows.
    private let lastSubmitted = Mutex<Task<Result<Machine.Output, RaftError>, Never>?>(nil)
    /// Whether only reads of any age succeed, as on a member that is cut off from the others.
    let isPartitioned = Atomic(false)
    /// The number of reads that have failed for that reason.
    let rejectedReads = Atomic(0)

    /// Creates a cluster whose state machine has this state.
    ///
    /// If a stored state machine cannot be opened, ``failure`` has the reason.
    /// - Parameters:
    ///   - machine: The state machine.
    ///   - version: The version that the cluster uses, unless an on-disk state has a later one. With an older version
    ///     than the state machine knows, it runs as during a rolling upgrade, until ``raiseVersion(to:)``.
    public convenience init(_ machine: Machine, version: Int = Machine.version) {
        self.init(machine, version: version) {}
    }

    init(_ machine: Machine, version: Int = Machine.version, delay: @escaping @Sendable () async -> Void) {
        precondition((1...Machine.version).contains(version), "the state machine does not know version \(version)")
        let first = TestClusterState(machine: machine, version: version)
        clock.advance(to: first.time)
        state = Mutex(first)
        threads = machine.stored.map { _ in
            // Each read that waits has a task, so the test bounds their number.
            let readers = first.store?.makesCopies == true ? nil : ReaderPool(limit: .max) { ReaderThread() }
            return (WorkerThread(name: "raft-machine"), readers)
        }
        self.delay = delay
    }

    /// Closes a stored state machine, and finishes streams and outputs. Later calls fail with `stopped`.
    ///
    /// Releasing the last reference has the same effect. Call this before you open the same files again.
    public func close() {
        state.withLock { $0.close() }
        threads?.readers?.stop()
    }

    deinit { close() }

    /// The current state of the state machine.
    public var machine: Machine { state.withLock { $0.machine } }

    /// The error of every call from now on, and of the open streams. Nil, the default, for none.
    ///
    /// If its outcome is `unknown`, commands are still applied. If it is `rejected`, they are not. The error of a
    /// cluster that is closed or has halted cannot be changed.
    public var failure: RaftError? {
        get { state.withLock { $0.failure } }
        set { state.withLock { $0.injectedFailure = newValue } }
    }

    /// Whether this node is the leader. Default: true. Each change begins a new term.
    ///
    /// Commands are applied in either case, except those of ``propose(_:ifTermIs:)``.
    public var isLeading: Bool {
        get { state.withLock { $0.leadership.role == .leader } }
        set {
            state.withLock { state in
                guard newValue != (state.leadership.role == .leader) else { return }
                state.leadership = RaftLeadership(
                    term: Term(state.leadership.term.rawValue + 1), leader: LeaderHint(id: newValue ? 1 : 2),
                    role: newValue ? .leader : .follower)
                for reader in state.leadershipReaders { reader.yield(state.leadership) }
                state.endWriteLock(TestClusterState<Machine>.notLeader)
            }
        }
    }

    /// The version of the state machine that the cluster uses. Commands that need a later one fail with `notSupported`.
    public var version: Int { state.withLock { $0.version } }

    /// Activates a later version, as a cluster does when all members are upgraded (rule C10).
    /// - Throws: `notSupported` if the state machine cannot use that version; the cluster then continues as before.
    ///   `halted` if a stored state machine fails to change its state.
    public func raiseVersion(to version: Int = Machine.version) throws(RaftError) {
        try state.withLock { state throws(RaftError) in try state.raiseVersion(to: version) }
    }

    /// Moves the log's time forward. Each timer that becomes due is applied at its deadline, unless ``failure`` is set.
    public func advance(by duration: Duration) {
        let time = state.withLock { state in
            state.runTimers(until: state.time + max(duration, .zero))
            return state.time
        }
        clock.advance(to: time)
    }

    /// The log's time as a clock, for code under test that sleeps or measures time.
    public let clock = TestClock()

    public var outputs: RaftOutputs<Machine.Output> { state.withLock { $0.outputs.subscribe() } }

    public var leadership: AsyncStream<RaftLeadership> {
        let (stream, reader) = AsyncStream.makeStream(of: RaftLeadership.self, bufferingPolicy: .bufferingNewest(1))
        state.withLock { state in
            reader.yield(state.leadership)
            if state.isClosed { reader.finish() } else { state.leadershipReaders.append(reader) }
        }
        return stream.finishingAtGracefulShutdown(reader)
    }

    /// Returns the status of node 1 in a cluster of the voters 1 and 2. Node 2 leads whenever node 1 does not.
    public func status() -> RaftStatus {
        let (leadership, applied, failure) = state.withLock { ($0.leadership, $0.applied, $0.failure) }
        let members = [1, 2].map { Membership.Record(member: Member(id: $0, incarnation: 1), addresses: []) }
        var status = RaftStatus(
            member: members[0].member, clusterName: "test", role: leadership.role, term: leadership.term)
        status.cluster = ClusterID(high: 0, low: 1)
        status.leader = leadership.leader
        status.commitIndex = applied
        status.appliedIndex = applied
        status.flushedIndex = applied
        status.lastIndex = applied
        // The members are valid.
        status.membership = (try? Membership(members: members, voters: [1, 2])) ?? Membership()
        status.membership.versions.machine = version
        status.isMembershipCommitted = true
        status.isDiskFull = failure?.code == .diskFull
        return status
    }

    /// Transfers leadership to node 2, which makes ``isLeading`` false.
    @discardableResult
    public func transferLeadership(to target: NodeID? = nil) throws(RaftError) -> NodeID {
        if let failure { throw failure }
        guard isLeading else { throw TestClusterState<Machine>.notLeader }
        let target = target ?? 2
        guard target == 1 || target == 2 else { throw RaftError(.transferFailed, "node \(target) is not a voter") }
        isLeading = target == 1
        return target
    }

    /// Throws `snapshotFailed`, as a node does whose storage keeps no snapshots.
    public func backup(_ guarantee: ReadGuarantee) throws(RaftError) -> RaftBackup {
        throw failure ?? RaftError(.snapshotFailed, "a TestCluster keeps no snapshots: test backups with a Raft node")
    }

    public func logTime() -> Duration { state.withLock { $0.time } }

    @_disfavoredOverload
    public func read<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @escaping @Sendable (Machine.Reader) throws -> Value
    ) async throws -> Value {
        if isPartitioned.load(ordering: .relaxed), guarantee != .stale {
            rejectedReads.add(1, ordering: .relaxed)
            throw RaftError(.notLeader, "no leader is known")
        }
        return try await use { try $0.withReader(body) }.get()
    }

    public func readWithOutputs<Value: Sendable>(
        _ body: @escaping @Sendable (Machine.Reader) throws -> Value
    ) async throws -> (value: Value, outputs: RaftOutputs<Machine.Output>) {
        let (machine, store, outputs) = state.withLock {
            ($0.readable, $0.store, $0.outputs.subscribe().dropping(through: $0.applied))
        }
        guard let store, !store.makesCopies else {
            return (try await use { _ in try machine.withReader(body) }.get(), outputs)
        }
        return try await outputs.after {
            try await use { machine in try store.read { try machine.withReader(after: $0, body) } }.get()
        }
    }

    /// Runs `body` with a copy on this task, or else on a reader's thread (rule C13).
    private func use<Value: Sendable>(
        _ body: @escaping @Sendable (Machine) throws -> Value
    ) async throws(RaftError) -> Result<Value, any Error> {
        try RaftError.checkCancellation()
        let (machine, failure) = state.withLock { ($0.readable, $0.failure) }
        await delay()
        if let failure { throw failure }
        guard let readers = threads?.readers else { return Result { try body(machine) } }
        return try await QueryCancellation.followingTask { cancellation throws(RaftError) in
            let result: Result<Value, any Error>? = await withCheckedContinuation { continuation in
                let runs = readers.run {
                    continuation.resume(returning: Result { try cancellation.run { try body(machine) } })
                }
                if !runs { continuation.resume(returning: nil) }
            }
            guard let result else { throw TestClusterState<Machine>.closed }
            return result
        }
    }

    /// The commands that were proposed so far, in order.
    var calls: [TestClusterState<Machine>.Call] { state.withLock { $0.calls } }

    public func propose(_ command: Machine.Command) async throws(RaftError) -> Machine.Output {
        try await propose(batch: [command])[0].get()
    }

    public func propose(_ command: Machine.Command, ifTermIs term: Term) async throws(RaftError) -> Machine.Output {
        try await propose([command], requiredTerm: term)[0].get()
    }

    public func propose(
        batch commands: [Machine.Command]
    ) async throws(RaftError) -> [Result<Machine.Output, RaftError>] {
        try await propose(commands, requiredTerm: nil)
    }

    /// Proposes a command once for each key. Keys expire as with the default options, and their number is not limited.
    public func propose(_ command: Machine.Command, idempotencyKey: String?) async throws(RaftError) -> Machine.Output {
        guard let idempotencyKey else { return try await propose(command) }
        let key = try IdempotencyKey(idempotencyKey)
        return try await write { $0.propose(command, key: key) }.get()
    }

    private func propose(
        _ commands: [Machine.Command], requiredTerm: Term?
    ) async throws(RaftError) -> [Result<Machine.Output, RaftError>] {
        try await write { $0.propose(commands, requiredTerm: requiredTerm) }
    }

    /// Applies a command before it returns, unless the write lock is held. Commands then wait in their order.
    public func submit(_ command: Machine.Command) async throws(RaftError) -> PendingOutput<Machine.Output> {
        try RaftError.checkCancellation()
        _ = try Machine.payload(of: command)
        let task = lastSubmitted.withLock { last in
            let task = Task { [earlier = last] () -> Result<Machine.Output, RaftError> in
                _ = await earlier?.value
                do throws(RaftError) { return .success(try await self.propose(command)) } catch {
                    return .failure(error)
                }
            }
            last = task
            return task
        }
        guard state.withLock({ $0.lockHolder != nil }) else {
            let result = await task.value
            return PendingOutput { () throws(RaftError) in try result.get() }
        }
        return PendingOutput { () async throws(RaftError) in
            try await CancellableCall<Machine.Output>.run(ifCancelled: .cancelledAfterSending) { call in
                Task { call.complete(with: await task.value) }
            }
        }
    }

    /// Waits for the write lock. Here it never expires, and disk space is unlimited.
    public func acquireWriteLock(_ options: WriteLockOptions) async throws(RaftError) -> WriteLock<Machine> {
        try RaftError.checkCancellation()
        let ticket = WriteLockTicket(options)
        let earlier = try state.withLock { state throws(RaftError) in
            if let failure = state.failure, failure.outcome == .rejected { throw failure }
            guard state.leadership.role == .leader else { throw TestClusterState<Machine>.notLeader }
            state.lockTickets.removeAll { $0.failure != nil }
            defer { state.lockTickets.append(ticket) }
            return state.lockTickets
        }
        do throws(RaftError) {
            for other in earlier { try await other.waitUntilEndedUnlessCancelled() }
        } catch {
            ticket.release()
            throw error
        }
        if let failure = ticket.failure { throw failure }
        let limit = RaftOptions().maximumCommandBytes
        return WriteLock(ticket, availableBytes: .max, maximumCommandBytes: limit) { [self] command, _ in
            await run { state in
                ticket.failure.map { .failure($0) } ?? state.propose([command], requiredTerm: nil, hasLock: true)[0]
            }
        }
    }

    /// Runs `body` as soon as the write lock is free.
    private func write<Value: Sendable>(
        _ body: @escaping @Sendable (inout TestClusterState<Machine>) -> Value
    ) async throws(RaftError) -> Value {
        try RaftError.checkCancellation()
        while true {
            do throws(RaftError) {
                while let holder = state.withLock({ $0.lockHolder }) {
                    try await holder.waitUntilEndedUnlessCancelled()
                }
            } catch {
                // As in a node, the command continues without its caller (rule W13).
                Task { _ = try? await write(body) }
                throw .cancelledAfterSending
            }
            if let value = await run({ $0.lockHolder == nil ? Optional(body(&$0)) : nil }) { return value }
        }
    }

    /// Runs `body` on the thread that changes the state machine, and then the timers that are due.
    private func run<Value: Sendable>(
        _ body: @escaping @Sendable (inout TestClusterState<Machine>) -> Value
    ) async -> Value {
        let apply = { @Sendable [self] in
            state.withLock { state in
                defer { state.runTimers(until: state.time) }
                return body(&state)
            }
        }
        let value: Value
        if let writer = threads?.writer {
            value = await withCheckedContinuation { done in writer.schedule { done.resume(returning: apply()) } }
        } else {
            value = apply()
        }
        await delay()
        return value
    }

    public func query(_ query: Machine.Query, _ guarantee: ReadGuarantee) async throws(RaftError) -> Machine.Answer {
        let answer = try await use { try $0.answerOrRefuse(query) }
        do { return try answer.get() } catch { throw RaftError(refusal: error) }
    }

    public func stream(_ query: Machine.Query, _ guarantee: ReadGuarantee) -> RaftStream<Machine.Answer> {
        makeStream { NodeStream<Machine>(query, in: $0) }
    }

    public func observe<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @escaping @Sendable (Machine.Reader) throws -> Value?
    ) -> RaftStream<Value> {
        makeStream { OpenStream(observing: body, in: $0) }
    }

    private func makeStream<Cursor, Answer>(
        _ open: @escaping @Sendable (StreamHub) -> OpenStream<Machine, Cursor, Answer>
    ) -> RaftStream<Answer> {
        RaftStream { [self] in
            let stream = state.withLock { state in
                let hub = state.streams ?? makeStreamHub(for: state.machine)
                state.streams = hub
                let stream = open(hub)
                if let failure = state.failure { stream.end(failure) } else { stream.begin() }
                return stream
            }
            var source = RaftStream.Source(stream)
            // The hub does not keep this cluster alive, so the stream does.
            source.close = { withExtendedLifetime(self) { stream.close() } }
            return source
        }
    }

    private func makeStreamHub(for machine: Machine) -> StreamHub {
        if let readers = threads?.readers {
            // The pool rejects work only after `close`, which has ended the streams.
            return StreamHub(usesReaders: true) { hub in _ = readers.run { hub.serve(machine) } }
        }
        // A turn without a clock leaves no stream due. So only readers request one, and they do not hold the lock.
        return StreamHub { [weak self] hub in
            self?.state.withLock { state in
                if let failure = state.failure { hub.endAll(failure) } else { hub.serve(state.readable) }
            }
        }
    }
}

/// A thread for the reads of a stored state machine.
private struct ReaderThread: SerialQueue {
    private let thread = WorkerThread(name: "raft-read")

    func schedule(_ job: any Job) { thread.schedule { job.run() } }
    func stop() { thread.stop() }
}
