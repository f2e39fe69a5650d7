import RaftMembership
import RaftTracing
import Synchronization

/// The flags of a submitted command. They are not nested, because a generic type would be looked up at each use.
private enum SubmissionFlag {
    static var completed: UInt8 { 1 }
    /// Somebody waits for the signal. Otherwise the completion needs no lock.
    static var watched: UInt8 { 2 }
}

/// A proposal that keeps its outcome for tasks that ask later.
@usableFromInline
final class SubmittedProposal<Output: Sendable>: TypedProposal<Output>, @unchecked Sendable {
    // Unchecked, because the outcome is written once, before `flags` publishes it, and read after that.
    private let flags = Atomic<UInt8>(0)
    /// The signal for the tasks that wait; nil as long as none needs it. It is set before the flag `watched`.
    private let signal = Mutex<Termination?>(nil)
    /// Ends the span of the call; nil if it is not traced. It is set before the proposal is posted.
    @exclusivity(unchecked) private var endSpan: (@Sendable (RaftError?) -> Void)?
    @exclusivity(unchecked) private var failure: (any Error)?
    /// The output. As an `Output?` its type would be looked up at each use, and a pointer would cost an allocation.
    @exclusivity(unchecked) @usableFromInline private(set) var erasedOutput: any Sendable = ()
    /// It holds the window and not the mailbox, whose reference count the driver changes on another core. Each
    /// initialiser sets it.
    @exclusivity(unchecked) private var window: SubmissionWindow?

    @usableFromInline
    convenience init(_ payload: [UInt8], traits: CommandTraits, in window: SubmissionWindow) {
        self.init(payload: payload, traits: traits, requiredTerm: nil)
        self.window = window
    }

    /// Creates a proposal within a span, which continues the task's trace.
    convenience init(_ payload: [UInt8], traits: CommandTraits, in window: SubmissionWindow, tracer: RaftTracer) {
        let span = tracer.startSpan(.propose, in: tracer.currentTrace)
        self.init(payload: payload, traits: traits, trace: span?.context)
        self.window = window
        if let span {
            endSpan = { tracer.end(span, with: $0) }
        }
    }

    /// Posts the command, unless it must wait or its task is cancelled.
    @usableFromInline
    func post(ifReadyFor window: SubmissionWindow) -> Bool {
        window.isOpen && !Task.isCancelled && post(to: window) == nil
    }

    /// Posts the command if the window has capacity.
    /// - Returns: Nil if it was posted, or else the signal after which there is capacity.
    func post(to window: SubmissionWindow) -> Termination? {
        if let signal = window.admit(bytes: entrySize, endingAt: { end }) { return signal }
        window.mailbox.post(proposal: self, by: .pipeline)
        return nil
    }

    @usableFromInline var isCompleted: Bool { flags.load(ordering: .acquiring) & SubmissionFlag.completed != 0 }

    /// Throws the error of a proposal that has completed. Otherwise it has an `output`.
    @usableFromInline
    func checkSuccess() throws(RaftError) {
        if let failure { throw failure as? RaftError ?? RaftError(.failed, "\(failure)") }
    }

    /// The output of a proposal that has succeeded.
    @inlinable
    var output: Output {
        // Safe: only `succeed` stores a value, always of type `Output`, and callers come after `checkSuccess`.
        func open<Stored>(_ stored: Stored) -> Output { unsafeBitCast(stored, to: Output.self) }
        return open(erasedOutput)
    }

    /// Waits for the completion, or throws `cancelled`. A gathering ends, since the task submits nothing more.
    @usableFromInline
    func wait() async throws(RaftError) {
        window?.mailbox.endGathering()
        do { _ = try await end?.waitUnlessCancelled() } catch { throw .cancelledAfterSending }
    }

    /// The signal of the completion; nil after it.
    private var end: Termination? {
        let end = signal.withLock { signal in
            signal = signal ?? Termination()
            return signal
        }
        return set(SubmissionFlag.watched) & SubmissionFlag.completed == 0 ? end : nil
    }

    override func succeed(_ output: Output, at index: LogIndex) {
        erasedOutput = output
        endSpan?(nil)
        complete()
    }

    override func fail(_ error: RaftError) {
        failure = error
        endSpan?(error)
        complete()
    }

    private func complete() {
        let former = set(SubmissionFlag.completed)
        assert(former & SubmissionFlag.completed == 0, "a call completes exactly once (rule W1)")
        if former & SubmissionFlag.watched != 0 {
            signal.withLock { $0 }?.end(nil)
        }
    }

    /// Sets a flag, and returns the former flags.
    private func set(_ flag: UInt8) -> UInt8 { flags.bitwiseOr(flag, ordering: .acquiringAndReleasing).oldValue }
}
