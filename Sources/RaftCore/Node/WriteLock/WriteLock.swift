package import RaftMembership
import Synchronization

/// The timeouts of a ``WriteLock`` (rule P11).
public struct WriteLockOptions: Hashable, Sendable {
    /// The longest wait for the lock.
    public var waitTimeout = Duration.seconds(15)
    /// The time without activity after which the holder loses the lock, if a command or another caller waits.
    public var idleTimeout = Duration.seconds(5)
    /// The total time after which the holder loses the lock, if a command or another caller waits.
    public var holdTimeout = Duration.seconds(10)
    /// The time without activity after which the holder loses the lock in any case.
    public var uncontendedIdleTimeout = Duration.seconds(60)

    public init() {}
}

/// The exclusive right to append the next command to the leader's log (rule P11).
///
/// The state does not change while the lock is held, so the holder can read, compute and write without a conflict:
///
/// ```swift
/// let lock = try await node.acquireWriteLock()
/// defer { lock.release() }
/// let balance = try await lock.perform { try await node.query(.balance) }
/// try await lock.propose(.setBalance(balance + interest(on: balance)), writtenBytes: 0)
/// ```
///
/// All other writers wait meanwhile; reads do not. The lock expires as its ``options`` say, and with the leadership.
/// Any task may use it. Dropping the last reference releases it.
public final class WriteLock<Machine: StateMachineCodec>: Sendable {
    package typealias Propose =
        @Sendable (Machine.Command, _ writtenBytes: Int) async -> Result<Machine.Output, RaftError>

    /// The bytes that the holder's command may write to the disk of each voter; `Int.max` if no disk is measured.
    public let availableBytes: Int
    /// The size limit of the holder's encoded command: ``RaftOptions/maximumCommandBytes``.
    public let maximumCommandBytes: Int
    private let ticket: WriteLockTicket
    private let append: Propose

    package init(_ ticket: WriteLockTicket, availableBytes: Int, maximumCommandBytes: Int, propose: @escaping Propose) {
        self.ticket = ticket
        self.availableBytes = availableBytes
        self.maximumCommandBytes = maximumCommandBytes
        append = propose
    }

    deinit { release() }

    /// The timeouts of this lock. A change applies at once.
    public var options: WriteLockOptions {
        get { ticket.options }
        set { ticket.options = newValue }
    }

    /// The reason why the lock is no longer held; nil while it is.
    ///
    /// Its code is `timedOut` if it has expired, `cancelled` if it was released, or `notLeader`, `halted` or `stopped`.
    public var failure: RaftError? { ticket.failure }

    /// Runs one step of the holder's work. The holder does not count as idle meanwhile.
    /// - Throws: ``failure`` if the lock is lost before or during the step; or the error of `body`.
    nonisolated(nonsending) public func perform<Value>(_ body: () async throws -> Value) async throws -> Value {
        if let failure { throw failure }
        ticket.beginActivity()
        defer { ticket.endActivity() }
        let value = try await body()
        if let failure { throw failure }
        return value
    }

    /// Proposes the holder's one command, and releases the lock when it is applied or rejected.
    ///
    /// No other command is applied between the grant and this one. It may have the trait
    /// ``CommandTraits/needsWriteLock``. If the task is cancelled meanwhile, the command keeps the lock (rule W13).
    ///
    /// - Parameters:
    ///   - command: The command.
    ///   - writtenBytes: The additional disk space that applying the command needs at its peak.
    /// - Throws: `RaftError`: ``failure`` if the lock is lost; `diskFull` if `writtenBytes` do not fit on the disk of a
    ///   voter; or an error of ``RaftNode/propose(_:ifTermIs:)``.
    @discardableResult
    public func propose(_ command: Machine.Command, writtenBytes: Int) async throws(RaftError) -> Machine.Output {
        if let failure { throw failure }
        defer { release() }
        try RaftError.checkCancellation()
        return try await append(command, writtenBytes).get()
    }

    /// Releases the lock without a command. It has no effect once a command is proposed, or when it is repeated.
    public func release() { ticket.release() }

    /// Waits until the lock is no longer held, and returns ``failure``. Cancelling the task does not end the wait.
    @discardableResult
    public func waitUntilReleased() async -> RaftError { await ticket.waitUntilEnded() }

    /// Returns the same lock for the commands of another codec.
    func converted<Other>(propose: @escaping WriteLock<Other>.Propose) -> WriteLock<Other> {
        WriteLock<Other>(
            ticket, availableBytes: availableBytes, maximumCommandBytes: maximumCommandBytes, propose: propose)
    }
}

/// One request for the write lock, from its arrival until the lock is released. Any thread may use it.
package final class WriteLockTicket: Sendable {
    /// The facts that the holder learns with the grant.
    package struct Grant: Sendable {
        package let term: Term
        package let availableBytes: Int
    }

    package typealias Completion = @Sendable (Result<Grant, RaftError>) -> Void

    private struct State {
        var options: WriteLockOptions
        /// The callback for the grant; nil once it was called.
        var completion: Completion?
        /// The number of the holder's steps that are running.
        var activities = 0
        /// The time of the grant, or at which the last step returned.
        var lastActive = Instant.origin
        /// Whether the holder's command is under way. Only its completion releases the lock then.
        var hasCommand = false
        var failure: RaftError?
    }

    /// The signal for work under the lock. It is cancelled when the ticket ends.
    let cancellation = QueryCancellation()
    private let state: Mutex<State>
    private let termination = Termination()
    private let clock: @Sendable () -> UInt64
    private let wake: @Sendable () -> Void

    /// - Parameters:
    ///   - clock: The node's clock, in nanoseconds.
    ///   - wake: Has the node look at this ticket again.
    ///   - completion: Called once, with the grant or with the reason why there is none. It must not block.
    package init(
        _ options: WriteLockOptions, clock: @escaping @Sendable () -> UInt64 = { 0 },
        wake: @escaping @Sendable () -> Void = {}, completion: @escaping Completion = { _ in }
    ) {
        state = Mutex(State(options: options, completion: completion))
        self.clock = clock
        self.wake = wake
    }

    var options: WriteLockOptions {
        get { state.withLock { $0.options } }
        set {
            state.withLock { $0.options = newValue }
            wake()
        }
    }

    /// The reason why the ticket has ended; nil while it waits or holds the lock.
    package var failure: RaftError? { state.withLock { $0.failure } }

    /// The time since which the holder has been idle; nil during a step.
    var idleSince: Instant? { state.withLock { $0.activities > 0 ? nil : $0.lastActive } }

    package func beginActivity() { state.withLock { $0.activities += 1 } }

    package func endActivity() {
        let now = Instant(nanoseconds: clock())
        state.withLock { state in
            state.activities -= 1
            state.lastActive = now
        }
    }

    func grant(_ grant: Grant, at now: Instant) {
        let completion = state.withLock { state in
            state.lastActive = now
            return state.completion.take()
        }
        completion?(.success(grant))
    }

    /// Passes the lock to the holder's command, so that a holder who is cancelled does not take it away (rule W13).
    func beginCommand() { state.withLock { $0.hasCommand = true } }

    /// Releases the lock, because the holder's command has completed.
    func endCommand() {
        state.withLock { $0.hasCommand = false }
        release()
    }

    /// Releases the lock, or gives up the wait for it.
    package func release() {
        guard !state.withLock({ $0.hasCommand }) else { return }
        if end(.writeLockReleased) { wake() }
    }

    /// Records why the lock is not held. Only the first call has an effect, and returns true.
    @discardableResult
    package func end(_ failure: RaftError) -> Bool {
        let (isFirst, completion) = state.withLock { state -> (Bool, Completion?) in
            guard state.failure == nil else { return (false, nil) }
            state.failure = failure
            return (true, state.completion.take())
        }
        guard isFirst else { return false }
        cancellation.cancel()
        termination.end(failure)
        completion?(.failure(failure))
        return true
    }

    func waitUntilEnded() async -> RaftError { await termination.wait() ?? .writeLockReleased }

    /// Waits until the ticket has ended, or throws `cancelled`.
    package func waitUntilEndedUnlessCancelled() async throws(RaftError) {
        _ = try await termination.waitUnlessCancelled()
    }
}

extension RaftError {
    static let writeLockReleased = RaftError(.cancelled, "the write lock was released")

    package static let needsWriteLock = RaftError(
        .refused, "command rejected: only the holder of the leader's write lock may propose it", outcome: .rejected)
}
