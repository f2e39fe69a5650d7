/// A bounded queue in front of a thread that writes its elements, so that the caller never waits for a disk or a
/// daemon.
///
/// An element that finds the queue full is dropped and counted, as is an element that cannot be written. All methods
/// can be called from any thread.
package final class BoundedWriter<Element: Sendable>: Sendable {
    private struct Queue {
        var pending: [Element] = []
        /// The number of elements that are accepted but not written yet, including the batch that is being written.
        var unwritten = 0
        /// The number of elements that found the queue full since the last report.
        var dropped = 0
        /// The number of elements that could not be written since the last report.
        var lost = 0
        /// Whether nothing of the last batch could be written.
        var isFailing = false
        var totalDropped = 0
        /// Whether the thread is writing, or is about to. It then also writes elements that are added meanwhile.
        var isDraining = false
    }

    /// The part of the writer that its thread uses. It is a separate value so that the thread does not keep the writer
    /// alive.
    private struct Output: Sendable {
        let queue = Monitor(Queue())
        let batchSize: Int
        let write: @Sendable (ArraySlice<Element>) -> Int
        let report: @Sendable (Int) -> Void
    }

    private let output: Output
    private let capacity: Int
    private let worker: WorkerThread

    /// Starts the thread.
    ///
    /// - Parameters:
    ///   - name: The name of the thread, of which the first 15 bytes are used.
    ///   - capacity: The maximum number of elements that are not written yet.
    ///   - batchSize: The maximum number of elements in one call of `write`.
    ///   - write: Writes a batch and returns the number of elements that could not be written. Called on the thread.
    ///   - report: Receives the number of elements that were dropped since the last report. Called on the thread, after
    ///     the elements that were accepted before. While all writes fail, it is called once for the first failed batch,
    ///     and again when a write succeeds.
    package init(
        name: String, capacity: Int, batchSize: Int = 1, write: @escaping @Sendable (ArraySlice<Element>) -> Int,
        report: @escaping @Sendable (Int) -> Void
    ) {
        output = Output(batchSize: max(batchSize, 1), write: write, report: report)
        self.capacity = max(capacity, 1)
        worker = WorkerThread(name: name)
    }

    /// The number of elements that were ever dropped or could not be written.
    package var totalDropped: Int { output.queue.withLock { $0.totalDropped } }

    /// Adds an element to the queue, or drops it if the queue is full. Never blocks.
    package func add(_ element: Element) {
        let mustStart = output.queue.withLock { queue -> Bool in
            guard queue.unwritten < capacity else {
                queue.dropped += 1
                queue.totalDropped += 1
                return false
            }
            queue.pending.append(element)
            queue.unwritten += 1
            defer { queue.isDraining = true }
            return !queue.isDraining
        }
        if mustStart { worker.schedule { [output] in Self.drain(output) } }
    }

    /// Waits until all elements that were added before are written, or until the time is over.
    ///
    /// - Parameter limit: The maximum waiting time in nanoseconds.
    package func flush(within limit: UInt64) {
        let deadline = MonotonicClock.nanoseconds() + limit
        output.queue.wait { queue -> WaitStep<Void> in
            if !queue.isDraining { return .done(()) }
            let now = MonotonicClock.nanoseconds()
            return now < deadline ? .waitAtMost(deadline - now) : .done(())
        }
    }

    /// Writes batches until the queue is empty. Runs on the thread.
    private static func drain(_ output: Output) {
        while var (left, dropped) = removeAll(output.queue) {
            while !left.isEmpty {
                let batch = left.prefix(output.batchSize)
                left = left.dropFirst(batch.count)
                let lost = output.write(batch)
                dropped += output.queue.withLock { queue in
                    queue.unwritten -= batch.count
                    queue.totalDropped += lost
                    queue.lost += lost
                    let isFailing = lost == batch.count
                    defer { queue.isFailing = isFailing }
                    if queue.isFailing, isFailing { return 0 }
                    defer { queue.lost = 0 }
                    return queue.lost
                }
            }
            if dropped > 0 { output.report(dropped) }
        }
        output.queue.signal()
    }

    /// Removes and returns the pending elements and the number of dropped ones. Returns nil, and marks the queue as
    /// idle, if there are none.
    private static func removeAll(_ queue: Monitor<Queue>) -> (ArraySlice<Element>, Int)? {
        queue.withLock { queue in
            guard !queue.pending.isEmpty || queue.dropped > 0 else {
                queue.isDraining = false
                return nil
            }
            defer {
                queue.pending = []
                queue.dropped = 0
            }
            return (queue.pending[...], queue.dropped)
        }
    }
}
