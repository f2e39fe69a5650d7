public import RaftCore
public import RaftMembership
import Synchronization

/// A replicated state machine in the test process, for tests of gateways and other services.
///
/// It applies every command at once, like a healthy cluster. Set ``failure`` to see how a service handles errors.
/// Its time stands still until you call ``advance(by:)``. A
/// stored state machine is opened, continues where its database is, and commits after each batch of commands.
///
/// ```swift
/// let counter = TestCluster(Counter())
/// let service = MyService(counter)
/// counter.failure = RaftError(.notLeader, "there is no leader")
/// ```
public final class TestCluster<Machine: StateMachine>: RaftNode {
    /// A command that was proposed.
    struct Call: Sendable {
        var command: [UInt8]
        /// The result that the caller got.
        var result: Result<Machine.Output, RaftError>
    }

    private struct State {
        var machine: Machine
        var applied: LogIndex = 0
        var failure: RaftError? { didSet { if let failure { streams?.endAll(failure) } } }
        var calls: [Call] = []
        /// The state on disk; nil for a state machine in memory.
        var store: StateStore?
        var time = Duration.zero
        var leadership = RaftLeadership(term: 1, leader: LeaderHint(id: 1), role: .leader)
        var leadershipReaders: [AsyncStream<RaftLeadership>.Continuation] = []
        let outputs = OutputFeed<Machine.Output>()
        /// Nil until the first stream opens.
        var streams: StreamHub?

        init(machine: Machine) {
            self.machine = machine
            do {
                store = try machine.stored.map(StateStore.init(opening:))
                applied = store?.committed.last.index ?? applied
            } catch {
                failure = RaftError(.stopped, "the state machine could not read its state: \(error)")
            }
        }

        /// Applies the commands as one batch, and makes it durable as a node does (rule C5).
        mutating func apply(batch commands: [Machine.Command]) -> [Result<Machine.Output, RaftError>] {
            let before = applied
            let results = commands.map { apply($0) }
            defer { outputs.publish() }
            guard let store, applied > before else { return results }
            do {
                // A real node refuses the database of this cluster.
                var state = FrameworkState()
                (state.last, state.cluster) = (LogID(term: 1, index: applied), ClusterID(high: 0, low: 1))
                state.version = Machine.version
                try store.commit(&state)
                return results
            } catch {
                let reason = "the state machine could not write its state at entry \(applied): \(error)"
                failure = RaftError(.stopped, reason)
                return results.map { _ in .failure(RaftError(.failed, reason)) }
            }
        }

        /// Applies the command of each timer that is due until `end`, at its deadline (rule K4).
        mutating func runTimers(until end: Duration) {
            defer { time = end }
            var last: (deadline: Duration, repeats: Int)?
            while Machine.usesTime, failure == nil, let timer = machine.nextTimer, timer.deadline <= end {
                last = (timer.deadline, last?.deadline == timer.deadline ? (last?.repeats ?? 0) + 1 : 0)
                // A node slows such a timer down.
                if last?.repeats == 100 { return }
                time = max(time, timer.deadline)
                let count = calls.count
                _ = apply(batch: [timer.command])
                calls.removeLast(calls.count - count)
            }
        }

        mutating func apply(_ command: Machine.Command) -> Result<Machine.Output, RaftError> {
            let bytes: [UInt8]
            do {
                bytes = try Machine.encoded(command)
            } catch {
                return .failure(RaftError(.refused, "the command cannot be encoded: \(error)", outcome: .rejected))
            }
            var result: Result<Machine.Output, RaftError>
            if let failure, failure.outcome == .rejected {
                result = .failure(failure)
            } else {
                applied = applied.next
                machine.advance(
                    to: EntryPosition(index: applied, time: Machine.usesTime ? time : .zero, version: Machine.version))
                do {
                    let output = try machine.apply(command)
                    if outputs.hasReaders { outputs.collect(output, at: applied) }
                    if let streams, streams.hasWaiting { streams.applied(to: machine) }
                    result = .success(output)
                } catch {
                    result = .failure(RaftError(refusal: error))
                }
                if let failure { result = .failure(failure) }
            }
            calls.append(Call(command: bytes, result: result))
            return result
        }
    }

    private let state: Mutex<State>
    /// Called before each result is returned.
    private let delay: @Sendable () async -> Void

    /// Creates a cluster whose state machine has this state.
    public convenience init(_ machine: Machine) { self.init(machine) {} }

    init(_ machine: Machine, delay: @escaping @Sendable () async -> Void) {
        state = Mutex(State(machine: machine))
        self.delay = delay
    }

    /// The present state of the state machine.
    public var machine: Machine { state.withLock { $0.machine } }

    /// The error of every call from now on, and of the open streams. Nil, the default, for none.
    ///
    /// If its outcome is `unknown`, commands are applied all the same. If it is `rejected`, they are not.
    public var failure: RaftError? {
        get { state.withLock { $0.failure } }
        set { state.withLock { $0.failure = newValue } }
    }

    /// Whether this node leads. Default: true. Each change begins a new term; commands are applied in either case.
    public var isLeading: Bool {
        get { state.withLock { $0.leadership.role == .leader } }
        set {
            state.withLock { state in
                guard newValue != (state.leadership.role == .leader) else { return }
                state.leadership = RaftLeadership(
                    term: Term(state.leadership.term.rawValue + 1), leader: LeaderHint(id: newValue ? 1 : 2),
                    role: newValue ? .leader : .follower)
                for reader in state.leadershipReaders { reader.yield(state.leadership) }
            }
        }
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

    deinit {
        state.withLock { state in
            state.outputs.finish()
            state.store?.close()
            for reader in state.leadershipReaders { reader.finish() }
        }
    }

    public var outputs: RaftOutputs<Machine.Output> { state.withLock { $0.outputs.subscribe() } }

    public var leadership: AsyncStream<RaftLeadership> {
        AsyncStream(bufferingPolicy: .bufferingNewest(1)) { reader in
            state.withLock { state in
                reader.yield(state.leadership)
                state.leadershipReaders.append(reader)
            }
        }
    }

    /// Returns the status of node 1 in a cluster of the voters 1 and 2. Node 2 leads whenever node 1 does not.
    public func status() -> RaftStatus {
        let (leadership, applied, failure) = state.withLock { ($0.leadership, $0.applied, $0.failure) }
        let members = [1, 2].map { Membership.Record(member: Member(id: $0, incarnation: 1), addresses: []) }
        var status = RaftStatus(
            member: members[0].member, clusterName: "test", role: leadership.role, term: leadership.term)
        status.cluster = ClusterID(high: 0, low: 1)
        status.leader = leadership.leader
        (status.commitIndex, status.appliedIndex) = (applied, applied)
        (status.flushedIndex, status.lastIndex) = (applied, applied)
        // The members are valid.
        status.membership = (try? Membership(members: members, voters: [1, 2])) ?? Membership()
        status.isMembershipCommitted = true
        status.isDiskFull = failure?.code == .diskFull
        return status
    }

    /// Hands leadership over to node 2, which makes ``isLeading`` false.
    @discardableResult
    public func transferLeadership(to target: NodeID? = nil) throws(RaftError) -> NodeID {
        if let failure { throw failure }
        guard isLeading else { throw RaftError(.notLeader, "node 2 is the leader", leader: LeaderHint(id: 2)) }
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

    public func read<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @escaping @Sendable (Machine.Reader) throws -> Value
    ) async throws -> Value {
        try await presentMachine().withReader(body)
    }

    private func presentMachine() async throws(RaftError) -> Machine {
        let (machine, failure) = state.withLock { ($0.machine, $0.failure) }
        await delay()
        if let failure { throw failure }
        return machine
    }

    /// The commands that were proposed so far, in order.
    var calls: [Call] { state.withLock { $0.calls } }

    public func propose(_ command: Machine.Command) async throws(RaftError) -> Machine.Output {
        try await propose(batch: [command])[0].get()
    }

    public func propose(
        batch commands: [Machine.Command]
    ) async throws(RaftError) -> [Result<Machine.Output, RaftError>] {
        let results = state.withLock { state in
            defer { state.runTimers(until: state.time) }
            return state.apply(batch: commands)
        }
        await delay()
        return results
    }

    public func query(_ query: Machine.Query, _ guarantee: ReadGuarantee) async throws(RaftError) -> Machine.Answer {
        let machine = try await presentMachine()
        do { return try machine.answer(query) } catch { throw RaftError(refusal: error) }
    }

    public func stream(_ query: Machine.Query, _ guarantee: ReadGuarantee) -> RaftStream<Machine.Answer> {
        RaftStream { [self] in
            let stream = state.withLock { state in
                let hub = state.streams ?? makeStreamHub()
                state.streams = hub
                let stream = NodeStream<Machine>(query, in: hub)
                if let failure = state.failure { stream.end(failure) } else { stream.begin() }
                return stream
            }
            var source = RaftStream.Source(stream)
            // The hub does not keep this cluster alive, so the stream does.
            source.close = { withExtendedLifetime(self) { stream.close() } }
            return source
        }
    }

    private func makeStreamHub() -> StreamHub {
        StreamHub { [weak self] hub in
            guard let self else { return }
            Task { self.state.withLock { hub.serve($0.machine) } }
        }
    }
}
