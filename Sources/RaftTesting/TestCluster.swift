public import RaftCore
public import RaftMembership
import Synchronization

/// A replicated state machine in the test process, for tests of gateways and other services.
///
/// It applies every command at once, like a healthy cluster. Set ``failure`` to see how a service handles errors. A
/// durable state machine continues where its database is, and `makeDurable` is called after each batch of commands.
///
/// ```swift
/// let counter = TestCluster(Counter())
/// let service = MyService(counter)
/// counter.failure = RaftError(.notLeader, "there is no leader")
/// ```
public final class TestCluster<Machine: StateMachine>: Replicated {
    /// A command that was proposed.
    struct Call: Sendable {
        var command: [UInt8]
        /// The result that the caller got.
        var result: Result<Machine.Output, RaftError>
    }

    private struct State {
        var machine: Machine
        var applied: LogIndex = 0
        var failure: RaftError?
        var calls: [Call] = []
        /// Whether the state machine keeps its state on disk.
        var isDurable = false

        init(machine: Machine) {
            self.machine = machine
            do {
                guard let stored = try (machine as? any DurableStateMachine)?.recoverDurableState() else { return }
                (isDurable, applied) = (true, stored.applied)
            } catch {
                failure = RaftError(.stopped, "the state machine could not read its state: \(error)")
            }
        }

        /// Applies the commands as one batch, and makes it durable as a node does (rule C5).
        mutating func apply(batch commands: [Machine.Command]) -> [Result<Machine.Output, RaftError>] {
            let before = applied
            let results = commands.map { apply($0) }
            guard isDurable, applied > before else { return results }
            do {
                // A real node refuses the database of this cluster.
                try machine.makeDurableIfPossible(
                    DurableState(applied: applied, cluster: ClusterID(high: 0, low: 1), version: Machine.version))
                return results
            } catch {
                let reason = "the state machine could not write its state at entry \(applied): \(error)"
                failure = RaftError(.stopped, reason)
                return results.map { _ in .failure(RaftError(.failed, reason)) }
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
                machine.advance(to: EntryPosition(index: applied, version: Machine.version))
                do {
                    result = .success(try machine.apply(command))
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

    /// The error of every call from now on. Nil, the default, for none.
    ///
    /// If its outcome is `unknown`, commands are applied all the same. If it is `rejected`, they are not.
    public var failure: RaftError? {
        get { state.withLock { $0.failure } }
        set { state.withLock { $0.failure = newValue } }
    }

    /// The commands that were proposed so far, in order.
    var calls: [Call] { state.withLock { $0.calls } }

    public func propose(_ command: Machine.Command) async throws(RaftError) -> Machine.Output {
        try await propose(batch: [command])[0].get()
    }

    public func propose(
        batch commands: [Machine.Command]
    ) async throws(RaftError) -> [Result<Machine.Output, RaftError>] {
        let results = state.withLock { $0.apply(batch: commands) }
        await delay()
        return results
    }

    public func query(_ query: Machine.Query, _ guarantee: ReadGuarantee) async throws(RaftError) -> Machine.Answer {
        let (machine, failure) = state.withLock { ($0.machine, $0.failure) }
        await delay()
        if let failure { throw failure }
        do { return try machine.answer(query) } catch { throw RaftError(refusal: error) }
    }

    public func waitForApplied(after index: LogIndex) async throws(RaftError) -> LogIndex {
        while true {
            let (applied, failure) = state.withLock { ($0.applied, $0.failure) }
            if let failure { throw failure }
            if applied > index { return applied }
            do {
                try await Task.sleep(for: .milliseconds(1))
            } catch {
                throw RaftError(.cancelled, "the task that waited was cancelled")
            }
        }
    }
}
