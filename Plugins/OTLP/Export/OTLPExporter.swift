import Dispatch
import NIOCore
import NIOPosix
import RaftTracing
import Synchronization

/// An exporter that sends spans to a collector, in batches, from a thread that the node does not use.
///
/// `export` only appends to a bounded queue, so no state of the collector can delay the node.
final class OTLPExporter: SpanExporter {
    /// One thread serves all exporters of the process. It is never stopped, because a DNS lookup cannot be cancelled,
    /// and would complete on an event loop that no longer runs.
    private static let threads = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    private let loop = OTLPExporter.threads.next()
    private let sender: BatchSender
    private let flushTimeout: TimeAmount
    let samplingRatio: Double?

    /// Creates an exporter. It connects when it has spans.
    /// - Throws: `OptionProblem` if a file of the options cannot be used.
    init(_ options: ExportOptions, tracer: RaftTracer) throws {
        // The files are read again later. A mistake that they already have should show now.
        _ = try options.headers.load()
        _ = try options.tls.makeHandler(for: options.endpoint)
        sender = BatchSender(options, tracer: tracer, on: loop)
        flushTimeout = options.flushTimeout
        samplingRatio = options.sampler?.ratio
    }

    deinit { loop.execute { [sender] in sender.dropAll() } }

    var droppedSpans: Int? { sender.queue.withLock { $0.dropped } }

    func export(_ span: FinishedSpan) {
        guard sender.queue.withLock({ $0.add(span, at: .now()) }) else { return }
        loop.execute { [sender] in sender.advance() }
    }

    /// Sends the queued spans now, and waits for `flushTimeout` at most. Those that are not accepted by then are
    /// dropped.
    func flush() {
        let done = DispatchSemaphore(value: 0)
        loop.execute { [sender] in sender.flush { done.signal() } }
        // The sender keeps the limit itself. This one applies if its thread is blocked, such as by a hung disk.
        _ = done.wait(timeout: .now() + .nanoseconds(Int((flushTimeout + .milliseconds(250)).nanoseconds)))
    }
}
