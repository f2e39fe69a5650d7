import RaftPlatform
import Synchronization

/// A report that is made once for all callers that wait for it, on a separate thread. A thousand calls at the same time
/// cause only two reports, so they cost the node and its driver little.
package final class SharedReport<Source: Sendable, Report: Sendable>: Sendable {
    package typealias Completion = @Sendable (Report) -> Void

    private struct State {
        /// The callers of the next report. Their number is limited, because each client may have only a few such
        /// requests pending.
        var waiting: [Completion] = []
        var isBeingMade = false
    }

    private let worker: WorkerThread
    private let ask: @Sendable (@escaping @Sendable (Source) -> Void) -> Void
    private let make: @Sendable (Source) -> Report
    private let state = Mutex(State())

    /// Creates a report that is made on `worker`.
    /// - Parameters:
    ///   - ask: Collects the data for the report, on any thread.
    ///   - make: Makes the report, on the worker.
    init(
        on worker: WorkerThread, ask: @escaping @Sendable (@escaping @Sendable (Source) -> Void) -> Void,
        make: @escaping @Sendable (Source) -> Report
    ) {
        self.worker = worker
        self.ask = ask
        self.make = make
    }

    /// Gets a report with data that was collected after this call. The completion runs on the worker.
    package func get(_ completion: @escaping Completion) {
        let isFirst = state.withLock { state in
            state.waiting.append(completion)
            defer { state.isBeingMade = true }
            return !state.isBeingMade
        }
        if isFirst { begin() }
    }

    /// Returns a report with data that was collected after this call.
    package func get() async -> Report {
        await withCheckedContinuation { continuation in get { continuation.resume(returning: $0) } }
    }

    private func begin() {
        // Later callers get the next report, because a client must see the effects of its earlier requests.
        let waiting = state.withLock { state in
            let waiting = state.waiting
            state.waiting = []
            state.isBeingMade = !waiting.isEmpty
            return waiting
        }
        guard !waiting.isEmpty else { return }
        ask { [self] source in
            worker.run { [self] in
                let report = make(source)
                for completion in waiting { completion(report) }
                begin()
            }
        }
    }
}

extension WorkerThread {
    /// Runs `job` on this thread, or immediately if the thread was stopped.
    fileprivate func run(_ job: @escaping @Sendable () -> Void) {
        if !schedule(job) { job() }
    }
}
