import ServiceLifecycle
import Synchronization

/// A stream of answers to a query: the current one, and another after each relevant change. ``Replicated/stream(_:_:)``
/// returns it.
///
/// ```swift
/// for try await total in counter.stream("total") { print(total) }
/// ```
///
/// The stream opens when its first answer is awaited. It closes when it is released, or when the task that waits for it
/// is cancelled, which then gets the error `cancelled`. Read it from one task at a time.
///
/// In a `ServiceGroup`, the stream finishes without an error when the service that reads it is shut down gracefully.
///
/// The stream applies backpressure: an answer is computed only when the reader is ready for it. A slow reader costs no
/// memory and delays no other reader.
public final class RaftStream<Answer: Sendable>: AsyncSequence, Sendable {
    /// The producer side of a stream. Its functions are thread-safe.
    package struct Source: Sendable {
        /// Returns the next answer, or nil at the end.
        package var next: @Sendable () async -> Result<Answer?, RaftError>
        package var requestProgress: @Sendable () -> Void
        /// Closes the stream, and cancels a pending call of `next`.
        package var close: @Sendable () -> Void

        package init(
            next: @escaping @Sendable () async -> Result<Answer?, RaftError>,
            requestProgress: @escaping @Sendable () -> Void, close: @escaping @Sendable () -> Void
        ) {
            self.next = next
            self.requestProgress = requestProgress
            self.close = close
        }
    }

    private enum Phase {
        case unopened(@Sendable () -> Source)
        case open(Source)
        /// An error is rethrown at each call, so that no reader mistakes it for the end of the stream.
        case ended(RaftError?)
    }

    private let phase: Mutex<Phase>

    package init(open: @escaping @Sendable () -> Source) { phase = Mutex(.unopened(open)) }

    /// Creates a stream that throws `error`.
    package init(failingWith error: RaftError) { phase = Mutex(.ended(error)) }

    deinit { end(nil) }

    /// Asks the state machine for an answer even though no relevant change has occurred.
    ///
    /// A ``StreamSet`` decides whether it answers. Any task may call this.
    public func requestProgress() {
        if case .open(let source) = phase.withLock({ $0 }) { source.requestProgress() }
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(stream: self) }

    /// The iterator of a stream. All iterators of one stream share its position.
    public struct AsyncIterator: AsyncIteratorProtocol, Sendable {
        let stream: RaftStream

        public mutating func next() async throws(RaftError) -> Answer? { try await stream.nextUntilShutdown().get() }

        public mutating func next(isolation actor: isolated (any Actor)?) async throws(RaftError) -> Answer? {
            try await stream.nextUntilShutdown().get()
        }
    }

    /// A group stops the node after the services that use it, so a reader that waited for the node would block it.
    private func nextUntilShutdown() async -> Result<Answer?, RaftError> {
        let result = await withGracefulShutdownHandler {
            await next()
        } onGracefulShutdown: {
            self.end(nil)
        }
        // A source that is closed fails the call that waits for it.
        if case .failure = result, case .ended(nil) = phase.withLock({ $0 }) { return .success(nil) }
        return result
    }

    private func next() async -> Result<Answer?, RaftError> {
        if Task.isCancelled { end(.streamClosed) }
        let current = phase.withLock { phase in
            if case .unopened(let open) = phase { phase = .open(open()) }
            return phase
        }
        guard case .open(let source) = current else {
            if case .ended(let error?) = current { return .failure(error) }
            return .success(nil)
        }
        let result = await withTaskCancellationHandler(operation: source.next) { end(.streamClosed) }
        switch result {
        case .success(let answer): if answer == nil { end(nil) }
        case .failure(let error): end(error)
        }
        return result
    }

    private func end(_ error: RaftError?) {
        let former = phase.withLock { phase in
            if case .ended = phase { return phase }
            defer { phase = .ended(error) }
            return phase
        }
        if case .open(let source) = former { source.close() }
    }

    /// Returns a stream with the results of `transform`, which runs in the reader's task.
    func mapAnswers<Value>(
        _ transform: @escaping @Sendable (Answer) -> Result<Value, RaftError>
    ) -> RaftStream<Value> {
        RaftStream<Value> { [self] in
            RaftStream<Value>.Source(
                next: { await self.next().flatMap { $0.map { transform($0).map(Optional.some) } ?? .success(nil) } },
                requestProgress: { self.requestProgress() }, close: { self.end(.streamClosed) })
        }
    }
}

extension RaftStream.Source {
    /// Creates the source for a stream of this process.
    package init<Machine, Cursor>(_ stream: OpenStream<Machine, Cursor, Answer>) {
        self.init(
            next: {
                while true {
                    let result = await withCheckedContinuation { continuation in
                        stream.next { continuation.resume(returning: $0) }
                    }
                    if case .success(let part) = result, part.answer == nil, part.next != nil { continue }
                    return result.map(\.answer)
                }
            }, requestProgress: { stream.requestProgress() }, close: { stream.close() })
    }
}
