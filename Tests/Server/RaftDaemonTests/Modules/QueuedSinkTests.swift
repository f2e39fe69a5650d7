import Glibc
import RaftTracing
import Synchronization
import Testing

@testable import RaftDaemon

@Suite("The queue in front of a trace sink", .timeLimit(.minutes(1)))
struct QueuedSinkTests {
    /// Remembers the threads that called it.
    private final class Sink: TraceSink {
        private struct Threads {
            var record: pthread_t?
            var flush: pthread_t?
        }

        private let threads = Mutex(Threads())

        var isFlushed: Bool { threads.withLock { $0.flush != nil } }
        var isUsedByOneThread: Bool { threads.withLock { $0.flush == $0.record } }

        func record(_ event: TraceEvent) { threads.withLock { $0.record = pthread_self() } }
        func flush() { threads.withLock { $0.flush = pthread_self() } }
    }

    @Test("The sink is flushed on the thread that writes to it, so that it cannot block a shutdown")
    func flush() async throws {
        let sink = Sink()
        let queue = QueuedSink(sink, name: "test")
        queue.record(TraceEvent(level: .info, kind: .nodeStarted, message: "", time: 0))
        queue.flush()
        try await until { sink.isFlushed }
        #expect(sink.isUsedByOneThread)
    }
}
