import NIOCore
import NIOHTTP1
import RaftTracing
import Synchronization

/// The state machine that sends the queue to the collector: one request at a time, with retries and backoff.
///
/// It uses callbacks, not a task, because a flush blocks a thread of Swift's cooperative pool, which may be the only
/// one. It is `Sendable` because `queue` has a lock, and everything else is used only on the event loop.
final class BatchSender: @unchecked Sendable {
    private enum State {
        /// There is nothing to send.
        case idle
        /// A batch is not full yet. The timer fires when its first span has waited long enough.
        case collecting(Scheduled<Void>)
        /// A request with the first spans of the queue is in flight. Only its outcome or `dropAll` may remove them.
        case sending
        /// A request has failed, and the timer retries it. `isThrottled` says that the collector asked for the delay.
        case backingOff(Scheduled<Void>, isThrottled: Bool)
    }

    /// The flushes in progress, which complete together.
    private struct Flush {
        /// The value that `SpanQueue.removed` has once all their spans have left the queue.
        var end = 0
        var completions: [() -> Void] = []
        let timer: Scheduled<Void>
    }

    let queue: Mutex<SpanQueue>
    private let options: ExportOptions
    private let loop: any EventLoop
    private var reporter: ExportReporter
    private var state = State.idle
    private var connection: CollectorConnection?
    private var backoff: Backoff
    private var pendingFlush: Flush?
    /// Whether a flush has failed, and no request was answered since. A stopping node flushes more than once, and
    /// must wait for a hung collector only the first time.
    private var hasFlushFailed = false

    init(_ options: ExportOptions, tracer: RaftTracer, on loop: any EventLoop) {
        queue = Mutex(
            SpanQueue(
                capacity: .init(spans: options.queueSpans, bytes: 16 << 20),
                batch: .init(spans: options.batchSpans, bytes: 1 << 20)))
        self.options = options
        self.loop = loop
        reporter = ExportReporter(tracer: tracer, endpoint: options.endpoint)
        backoff = Backoff(options.backoff)
    }

    /// Sends the next batch if it is due, or sets a timer for it. Does nothing during a request or a backoff.
    func advance() {
        switch state {
        case .sending, .backingOff: return
        case .collecting(let timer): timer.cancel()
        case .idle: break
        }
        state = .idle
        let now = NIODeadline.now()
        let (oldest, isFull, removed, dropped) = queue.withLock { queue in
            // The clock begins when the host starts, and cannot express an earlier time.
            if now.uptimeNanoseconds > options.maximumAge.nanoseconds {
                queue.dropSpans(addedBefore: now - options.maximumAge)
            }
            return (queue.oldest, queue.hasFullBatch, queue.removed, queue.dropped)
        }
        reporter.reportDrops(total: dropped, at: now)
        if let pendingFlush, removed >= pendingFlush.end {
            completeFlush()
        }
        guard let oldest else { return }
        let due = oldest + options.batchDelay
        if isFull || due <= now || pendingFlush != nil {
            send(queue.withLock { $0.firstBatch() })
        } else {
            state = .collecting(loop.scheduleTask(deadline: due) { self.advance() })
        }
    }

    // MARK: Requests

    private func send(_ spans: [FinishedSpan]) {
        assert(!spans.isEmpty)
        state = .sending
        let headers: HTTPHeaders
        do {
            headers = try options.headers.load()
        } catch {
            return handle(.retryable(reason: "\(error)"), spans: spans.count)
        }
        let connection = connection.flatMap { $0.isClosed ? nil : $0 } ?? CollectorConnection(options, on: loop)
        self.connection = connection
        let body = ExportRequest.encode(spans, resource: options.resource)
        connection.post(body, headers: headers) { [count = spans.count] in
            // Otherwise `dropAll` has cancelled the request.
            guard self.connection === connection else { return }
            switch $0 {
            case .success(let response): self.handle(response.outcome(spans: count, secrets: headers), spans: count)
            case .failure(let failure): self.handle(.retryable(reason: failure.reason), spans: count)
            }
        }
    }

    private func handle(_ outcome: ExportOutcome, spans: Int) {
        state = .idle
        var lost = 0
        switch outcome {
        case .accepted: break
        case .rejected(let count, let reason):
            reporter.reportFailure(reason, at: .now())
            lost = count
        case .retryable(let reason, let delay):
            reporter.reportFailure(reason, at: .now())
            return retry(notBefore: delay)
        }
        backoff.reset()
        hasFlushFailed = false
        queue.withLock { $0.removeFirst(spans, lost: lost) }
        advance()
    }

    private func retry(notBefore requested: TimeAmount?) {
        // A stopping node does not wait for a collector to come back.
        guard pendingFlush == nil else { return failFlush() }
        let delay = max(backoff.next(), min(requested ?? .zero, options.maximumAge))
        let timer = loop.scheduleTask(in: delay) {
            self.state = .idle
            self.advance()
        }
        state = .backingOff(timer, isThrottled: requested != nil)
    }

    // MARK: Flushes

    /// Sends all queued spans now. Calls `completion` when they have left the queue: answered, or dropped after a
    /// failure or `flushTimeout`.
    func flush(completion: @escaping () -> Void) {
        var flush = pendingFlush ?? Flush(timer: loop.scheduleTask(in: options.flushTimeout) { self.expireFlush() })
        flush.end = queue.withLock { $0.removed + $0.count }
        flush.completions.append(completion)
        pendingFlush = flush
        guard !hasFlushFailed else { return failFlush() }
        // The collector may have recovered, so it gets a last attempt, unless it has asked for the delay.
        if case .backingOff(let timer, isThrottled: false) = state {
            timer.cancel()
            state = .idle
        }
        advance()
    }

    private func expireFlush() {
        reporter.reportFailure("the spans were not accepted within tracing.otlp.flushTimeout", at: .now())
        failFlush()
    }

    private func failFlush() {
        hasFlushFailed = true
        dropAll()
        completeFlush()
    }

    private func completeFlush() {
        guard let flush = pendingFlush else { return }
        pendingFlush = nil
        flush.timer.cancel()
        // The process may exit next, so the report cannot wait for the rate limit.
        reporter.reportDropsNow(total: queue.withLock { $0.dropped })
        for completion in flush.completions {
            completion()
        }
    }

    /// Drops all spans, cancels the request or the timer, and closes the connection.
    func dropAll() {
        switch state {
        case .collecting(let timer), .backingOff(let timer, _): timer.cancel()
        case .idle, .sending: break
        }
        state = .idle
        let cancelled = connection
        connection = nil
        cancelled?.close(because: "the request was cancelled")
        queue.withLock { $0.removeFirst($0.count, lost: $0.count) }
    }
}

/// Exponential backoff with jitter, so that the nodes of a cluster do not retry together.
struct Backoff {
    private let bounds: ClosedRange<TimeAmount>
    private var current: TimeAmount

    init(_ bounds: ClosedRange<TimeAmount>) {
        self.bounds = bounds
        current = bounds.lowerBound
    }

    /// Returns between half and all of the current delay, and doubles that up to its bound.
    mutating func next() -> TimeAmount {
        let delay = current.nanoseconds
        current = min(current * 2, bounds.upperBound)
        return .nanoseconds(.random(in: delay / 2...delay))
    }

    mutating func reset() { current = bounds.lowerBound }
}
