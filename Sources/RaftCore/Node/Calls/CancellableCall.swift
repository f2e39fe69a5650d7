import Synchronization

/// The wait of a task for the result of a call. Cancelling the task detaches it, and the call continues (rule W13).
///
/// `@unchecked Sendable`: the task sets `continuation` before `state` says that it waits, and only the one thread
/// that `state` chooses reads it afterwards.
package final class CancellableCall<Value: Sendable>: @unchecked Sendable {
    private let state = CallerState()
    @exclusivity(unchecked) private var continuation: UnsafeContinuation<Result<Value, RaftError>, Never>?

    /// Starts a call, and returns its result.
    ///
    /// - Parameters:
    ///   - detached: The error if the task is cancelled after the start.
    ///   - start: Submits the call, and arranges for ``complete(with:)`` to be called exactly once. It does not run if
    ///     the task is already cancelled.
    package static func run(
        ifCancelled detached: RaftError, _ start: (CancellableCall) -> Void
    ) async throws(RaftError) -> Value {
        let call = CancellableCall()
        return try await withTaskCancellationHandler {
            await withUnsafeContinuation { continuation in
                call.continuation = continuation
                guard call.state.beginWaiting() else {
                    return continuation.resume(returning: .failure(.cancelledBeforeSending))
                }
                start(call)
            }
        } onCancel: {
            if call.state.cancel() {
                call.continuation?.resume(returning: .failure(detached))
            }
        }.get()
    }

    /// Whether the task was cancelled, so that nobody needs the result.
    var isCancelled: Bool { state.isCancelled }

    /// Passes the result to the task, or drops it if that was cancelled. Any thread may call this.
    package func complete(with result: Result<Value, RaftError>) {
        if state.complete() {
            continuation?.resume(returning: result)
        }
    }
}

/// Decides the race between the completion of a call and the cancellation of its task.
///
/// Once the task waits, exactly one of ``complete()`` and ``cancel()`` returns true, and its caller resumes the task.
/// The type needs no allocation, so a proposal can hold it.
struct CallerState: ~Copyable, Sendable {
    private static var waiting: UInt8 { 1 }
    private static var cancelled: UInt8 { 2 }
    private static var completed: UInt8 { 4 }

    private let flags = Atomic<UInt8>(0)

    var isCancelled: Bool { flags.load(ordering: .relaxed) & Self.cancelled != 0 }

    /// Records that the task waits. Returns false if it was cancelled before, and the call must not be submitted.
    func beginWaiting() -> Bool { set(Self.waiting) == 0 }

    /// Records the cancellation, and returns whether the task still waits.
    func cancel() -> Bool { set(Self.cancelled) == Self.waiting }

    /// Records the completion, and returns whether the task still waits.
    func complete() -> Bool {
        let former = set(Self.completed)
        assert(former & Self.completed == 0, "a call completes exactly once (rule W1)")
        return former == Self.waiting
    }

    /// Sets a flag, and returns the former flags.
    private func set(_ flag: UInt8) -> UInt8 { flags.bitwiseOr(flag, ordering: .acquiringAndReleasing).oldValue }
}

extension RaftError {
    /// The error for a task that was cancelled before its call was submitted.
    package static let cancelledBeforeSending = RaftError(
        .cancelled, "the call was cancelled before anything was sent", outcome: .rejected)
    /// The error for a task that was cancelled while it waited for a change.
    package static let cancelledAfterSending = RaftError(
        .cancelled, "the call was cancelled after it was sent: it may or may not be applied", outcome: .unknown)
    /// The error for a task that was cancelled while it waited for something that changes nothing.
    package static let cancelledWait = RaftError(.cancelled, "the call was cancelled", outcome: .rejected)

    /// Throws if the task is cancelled, so that it submits no call.
    package static func checkCancellation() throws(RaftError) {
        if Task.isCancelled { throw .cancelledBeforeSending }
    }
}
