package import RaftMembership
package import RaftTracing
import Synchronization

/// A call that waits for the outcome of one command. Completes exactly once, as committed, rejected or unknown
/// (rule W1).
@usableFromInline
package class Proposal: @unchecked Sendable {
    // Unchecked, because only the driver's queue uses `sessionEntry`. The other properties are immutable, and
    // each subclass says why its own are safe.

    /// The properties that most proposals leave at their defaults. A small object is much cheaper to allocate.
    private final class Details {
        let traits: CommandTraits
        let requiredTerm: Term?
        let session: SessionRequest?
        let trace: TraceContext?
        let isRemote: Bool
        @exclusivity(unchecked) var sessionEntry: EntryDraft?

        init(
            traits: CommandTraits, requiredTerm: Term?, session: SessionRequest?, trace: TraceContext?, isRemote: Bool
        ) {
            self.traits = traits
            self.requiredTerm = requiredTerm
            self.session = session
            self.trace = trace
            self.isRemote = isRemote
        }
    }

    package final let payload: [UInt8]
    private let details: Details?
    final var traits: CommandTraits { details?.traits ?? CommandTraits() }
    /// The version of the state machine that the command needs (rule C9).
    final var version: Int { traits.version }
    /// The only term in which the command may be appended; nil for any term.
    package final var requiredTerm: Term? { details?.requiredTerm }
    /// The request to a client session, or the idempotency key; nil for a command without either.
    package final var session: SessionRequest? { details?.session }
    /// The entry for `session`, once the driver has added the leader's time.
    final var sessionEntry: EntryDraft? {
        get { details?.sessionEntry }
        set { details?.sessionEntry = newValue }
    }
    /// The trace that the proposal belongs to; nil if it is not traced.
    package final var trace: TraceContext? { details?.trace }
    /// Whether a remote client proposes the command. Such a client goes to the leader itself, or the daemon relays its
    /// request (rule W11).
    final var isRemote: Bool { details?.isRemote ?? false }
    /// Whether the proposal is for the state machine, and not only for the framework.
    final var isCommand: Bool {
        switch session {
        case nil, .call, .key: true
        case .open, .close, .digest, .scrub, .retest, .library: false
        }
    }
    /// Whether the proposal asks the members for digests of their states.
    final var isComparison: Bool {
        switch session {
        case .digest, .scrub, .retest: true
        default: false
        }
    }
    /// The batch that the proposal belongs to; nil for a single command.
    var batch: ProposalGroup? { nil }
    /// Whether the command may go to the leader if this node does not lead (rule W6).
    final var isForwardable: Bool {
        switch session {
        case nil, .key: !isRemote && requiredTerm == nil
        default: false
        }
    }
    final var idempotencyKey: IdempotencyKey? { if case .key(let key) = session { key } else { nil } }

    /// Whether the proposal is a command with no session, required term or trait that `Admission.decide` reads.
    final var isPlain: Bool {
        guard details != nil else { return true }
        guard case nil = session else { return false }
        return requiredTerm == nil && version <= 1 && !traits.needsWriteLock && !traits.freesSpace
    }

    /// The disk space to reserve if the proposal is a command. A deletion must pass when nothing else fits, so it needs
    /// none, unless it declares that it grows the state first (rule D15).
    final var diskBytes: Int {
        guard details != nil else { return payload.count }
        let growth = min(max(0, traits.maximumGrowth), 1 << 40)
        return growth > 0 || !traits.freesSpace ? payload.count + growth : 0
    }

    /// The facts by which the proposal is admitted.
    @inline(__always)
    final var request: Admission.Request {
        Admission.Request(
            route: .local, size: entrySize, traits: traits, isCommand: isCommand, isComparison: isComparison,
            isForwardable: isForwardable, requiredTerm: requiredTerm, diskBytes: isCommand ? diskBytes : 0)
    }

    package init(
        payload: [UInt8], traits: CommandTraits = CommandTraits(), requiredTerm: Term? = nil,
        session: SessionRequest? = nil,
        trace: TraceContext? = nil, isRemote: Bool = false
    ) {
        self.payload = payload
        if case nil = session, case nil = trace, requiredTerm == nil, !isRemote, traits == CommandTraits() {
            details = nil
        } else {
            details = Details(
                traits: traits, requiredTerm: requiredTerm, session: session, trace: trace, isRemote: isRemote)
        }
    }

    /// Fails the call with an error.
    package func fail(_ error: RaftError) { preconditionFailure("implemented by TypedProposal") }
}

extension Proposal: ProposedEntry {
    package var entrySize: Int { sessionEntry?.entrySize ?? payload.entrySize }
    package var draft: EntryDraft { sessionEntry ?? payload.draft }

    package func append(to builder: inout EntryBatchBuilder, term: Term) {
        if let sessionEntry { return sessionEntry.append(to: &builder, term: term) }
        payload.append(to: &builder, term: term)
    }
}

/// A proposal that completes with the state machine's output.
@usableFromInline
package class TypedProposal<Output: Sendable>: Proposal, @unchecked Sendable {
    // Unchecked as its superclass is: it holds nothing of its own.

    /// Completes the call with an output, and the index of the command in the log.
    package func succeed(_ output: Output, at index: LogIndex) { preconditionFailure("implemented by subclasses") }
}

/// A proposal that resumes a task, unless that was cancelled (rule W13).
///
/// It does the work of a `CancellableCall` itself, which saves the path of a write an allocation.
@usableFromInline
final class TaskProposal<Output: Sendable>: TypedProposal<Output>, @unchecked Sendable {
    // Unchecked, because the task sets `continuation` before `caller` says that it waits, and only the one thread that
    // `caller` chooses reads it afterwards.
    private let caller = CallerState()
    @exclusivity(unchecked) private var continuation: UnsafeContinuation<Output, any Error>?

    @usableFromInline
    convenience init(_ payload: [UInt8], traits: CommandTraits) {
        self.init(payload: payload, traits: traits, requiredTerm: nil)
    }

    /// Posts the proposal, and returns its output. It is compiled with its caller, which knows the output's type.
    @inlinable @inline(__always)
    func run(in mailbox: Mailbox) async throws -> Output {
        try await withTaskCancellationHandler {
            try await withUnsafeThrowingContinuation { post(to: mailbox, resuming: $0) }
        } onCancel: {
            detachCaller()
        }
    }

    /// Posts the proposal for a task that waits. If that is already cancelled, resumes it instead.
    @usableFromInline
    func post(to mailbox: Mailbox, resuming continuation: UnsafeContinuation<Output, any Error>) {
        self.continuation = continuation
        guard caller.beginWaiting() else { return continuation.resume(throwing: RaftError.cancelledBeforeSending) }
        mailbox.post(proposal: self, by: .task)
    }

    /// Resumes the task at once, because it was cancelled. The proposal itself continues.
    @usableFromInline
    func detachCaller() {
        if caller.cancel() {
            continuation?.resume(throwing: RaftError.cancelledAfterSending)
        }
    }

    override func succeed(_ output: Output, at index: LogIndex) {
        if caller.complete() {
            continuation.unsafelyUnwrapped.resume(returning: output)
        }
    }

    override func fail(_ error: RaftError) {
        if caller.complete() {
            continuation?.resume(throwing: error)
        }
    }
}

/// A proposal that calls a closure with the output and the log index of its command, on the queue where they became
/// known.
package final class CallbackProposal<Output: Sendable>: TypedProposal<Output>, @unchecked Sendable {
    // Unchecked as its superclass is: the completion is immutable and Sendable.
    package typealias Completion = @Sendable (Result<(output: Output, index: LogIndex), RaftError>) -> Void
    private let completion: Completion

    package init(
        payload: [UInt8], traits: CommandTraits = CommandTraits(), requiredTerm: Term? = nil,
        session: SessionRequest? = nil,
        trace: TraceContext? = nil, isRemote: Bool = false, completion: @escaping Completion
    ) {
        self.completion = completion
        super.init(
            payload: payload, traits: traits, requiredTerm: requiredTerm, session: session, trace: trace,
            isRemote: isRemote)
    }

    package override func succeed(_ output: Output, at index: LogIndex) { completion(.success((output, index))) }
    package override func fail(_ error: RaftError) { completion(.failure(error)) }
}

/// A counter of commands that were proposed together and have not completed, and the owner of their outputs' memory.
///
/// Each of its proposals retains it, so that memory outlives a caller that was cancelled (rule W13).
package final class ProposalGroup: Sendable {
    private let left: Atomic<Int>
    private let completion: @Sendable () -> Void
    /// Only `deinit` uses this pointer.
    nonisolated(unsafe) private let outputs: UnsafeMutableRawPointer?

    /// - Parameters:
    ///   - outputs: Memory that the group deallocates.
    ///   - completion: called once, when all commands have completed; immediately if `count` is 0.
    package init(count: Int, outputs: UnsafeMutableRawPointer? = nil, completion: @escaping @Sendable () -> Void) {
        left = Atomic(count)
        self.outputs = outputs
        self.completion = completion
        if count == 0 { completion() }
    }

    deinit { outputs?.deallocate() }

    func endOne() {
        if left.wrappingSubtract(1, ordering: .acquiringAndReleasing).newValue == 0 { completion() }
    }
}

/// A proposal in a group. It keeps its outcome until all proposals of the group have completed.
package final class GroupedProposal<Output: Sendable>: TypedProposal<Output>, @unchecked Sendable {
    // Unchecked, because the outcome is written once, before this proposal counts as completed, and read after all
    // have. The group's counter orders the two.
    private let group: ProposalGroup
    override var batch: ProposalGroup? { group }
    /// The memory that gets the output. A property of a type such as `Result<Output, RaftError>` would be looked up at
    /// run time three times for each command.
    private let output: UnsafeMutablePointer<Output>
    /// Whether `output` is initialised.
    @exclusivity(unchecked) private var hasOutput = false
    /// The reason why the proposal has failed. If it has completed without one, it has an output.
    @exclusivity(unchecked) package private(set) var error: RaftError?

    /// - Parameter output: Memory without a value, which must stay as long as `group`.
    package init(
        payload: [UInt8], traits: CommandTraits, requiredTerm: Term?, trace: TraceContext?, group: ProposalGroup,
        output: UnsafeMutablePointer<Output>
    ) {
        self.group = group
        self.output = output
        super.init(payload: payload, traits: traits, requiredTerm: requiredTerm, trace: trace)
    }

    deinit {
        // The caller was cancelled, and has not taken the output.
        if hasOutput {
            output.deinitialize(count: 1)
        }
    }

    /// Removes and returns the output. Call it once, after the whole group has completed.
    func takeOutput() -> Output {
        assert(hasOutput)
        hasOutput = false
        return output.move()
    }

    package override func succeed(_ output: Output, at index: LogIndex) {
        self.output.initialize(to: output)
        hasOutput = true
        group.endOne()
    }

    package override func fail(_ error: RaftError) {
        self.error = error
        group.endOne()
    }
}
