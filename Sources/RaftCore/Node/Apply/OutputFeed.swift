import DequeModule
import RaftMembership
import ServiceLifecycle
import Synchronization

/// Broadcasts the outputs of a state machine to any number of readers. Thread-safe.
///
/// All readers share one bounded buffer of batches, so a command costs the same with one reader and with a thousand. A
/// batch is freed when every reader has consumed it. While the feed keeps a *history*, for readers that resume, batches
/// stay until the buffer is full.
package final class OutputFeed<Output: Sendable>: Sendable {
    private typealias Batch = [OutputEvent<Output>]

    private struct State {
        var batches: Deque<(events: Batch, bytes: Int, unread: Int)> = []
        /// The number of the first batch in the buffer.
        var first = 0
        /// The number of events in the buffer, and the size of those that are bytes.
        var count = 0
        var bytes = 0
        var readers = 0
        var lastWait = 0
        /// The readers that have taken all batches. They are resumed in this order.
        var waiting: [(id: Int, continuation: CheckedContinuation<Void, Never>)] = []
        var isFinished = false
        /// The start of the history; nil if none is kept. The batches from that number on have every output after that
        /// index, and no gap. The number is in `first...end`.
        var history: (batch: Int, after: LogIndex)?

        var isRead: Bool { readers > 0 || history != nil }
        var end: Int { first + batches.count }
        var isOverfull: Bool { count > OutputFeed.capacity || bytes > OutputFeed.capacityBytes }

        /// Marks batches as taken by one reader, and frees what is not needed any more or does not fit.
        mutating func release(_ numbers: Range<Int>) {
            for number in numbers.clamped(to: first..<end) { batches[number - first].unread -= 1 }
            while let oldest = batches.first {
                let isInHistory = history?.batch == first
                guard oldest.unread == 0 && !isInHistory || isOverfull && batches.count > 1 else { return }
                if isInHistory, let history, let last = oldest.events.last?.index {
                    self.history = (first + 1, max(history.after, last))
                }
                count -= oldest.events.count
                bytes -= oldest.bytes
                batches.removeFirst()
                first += 1
            }
        }
    }

    /// The number of outputs by which a reader may be behind.
    package static var capacity: Int { 16_384 }
    /// The size of the outputs by which a reader may be behind, if they are bytes as in a daemon.
    package static var capacityBytes: Int { 16 << 20 }

    private let state = Mutex(State())
    private let isRead = Atomic<Bool>(false)
    /// The outputs since the last `publish`. Only the owner of the state machine uses them, from one thread at a time.
    @exclusivity(unchecked) nonisolated(unsafe) private var collected: Batch = []
    @exclusivity(unchecked) nonisolated(unsafe) private var collectedBytes = 0

    package init() {}

    // MARK: Writing

    package var hasReaders: Bool { isRead.load(ordering: .relaxed) }

    /// Whether the collected outputs are so large that they should be published before more are made.
    package var hasFullBatch: Bool { collectedBytes >= Self.capacityBytes / 4 }

    package func collect(_ output: Output, at index: LogIndex) {
        collected.append(.output(output, at: index))
        // A cast with `as?` would cost more than the rest of this function.
        if Output.self == [UInt8].self { collectedBytes += unsafeBitCast(output, to: [UInt8].self).count }
    }

    /// Forgets the collected outputs, because their batch is rolled back.
    package func discard() {
        collected = []
        collectedBytes = 0
    }

    /// Passes the collected outputs to the readers.
    package func publish() {
        guard !collected.isEmpty else { return }
        let batch = collected
        let bytes = collectedBytes
        discard()
        wake { state in
            state.batches.append((batch, bytes, state.readers))
            state.count += batch.count
            state.bytes += bytes
            // A gap is the last event of its batch.
            if case .gap? = batch.last {
                state.history = nil
                isRead.store(state.isRead, ordering: .relaxed)
            }
            state.release(0..<0)
        }
    }

    /// Tells the readers that the state has changed without outputs.
    package func publishGap() {
        collected.append(.gap)
        publish()
    }

    /// Finishes the sequences of all readers, after the outputs that they have not consumed yet.
    package func finish() { wake { $0.isFinished = true } }

    private func wake(after change: (inout State) -> Void) {
        let waiting = state.withLock { state in
            change(&state)
            defer { state.waiting = [] }
            return state.waiting
        }
        for reader in waiting { reader.continuation.resume() }
    }

    // MARK: Reading

    /// Returns the sequence of the outputs that are published from now on.
    package func subscribe() -> RaftOutputs<Output> {
        state.withLock { Reader(self, at: $0.end, in: &$0) }.outputs
    }

    /// Returns the sequence of the outputs after `index`; nil unless the history has all that were published.
    private func subscribe(after index: LogIndex) -> RaftOutputs<Output>? {
        let reader = state.withLock { state -> Reader? in
            guard let history = state.history, index >= history.after else { return nil }
            let seen = (history.batch..<state.end).last { number in
                state.batches[number - state.first].events.last?.index.map { $0 <= index } ?? false
            }
            return Reader(self, at: seen.map { $0 + 1 } ?? history.batch, in: &state)
        }
        return reader?.outputs.dropping(through: index)
    }

    /// `@unchecked Sendable`: the feed's lock protects `position` and `interruptedWait`.
    private final class Reader: @unchecked Sendable {
        private let feed: OutputFeed
        /// The number of the next batch.
        private var position: Int
        /// The id of the last wait that a cancellation or a graceful shutdown has interrupted.
        private var interruptedWait: Int?

        init(_ feed: OutputFeed, at position: Int, in state: inout State) {
            self.feed = feed
            self.position = position
            for number in position..<state.end { state.batches[number - state.first].unread += 1 }
            state.readers += 1
            feed.isRead.store(true, ordering: .relaxed)
        }

        deinit {
            feed.state.withLock { state in
                state.release(position..<state.end)
                state.readers -= 1
                feed.isRead.store(state.isRead, ordering: .relaxed)
            }
        }

        var outputs: RaftOutputs<Output> {
            RaftOutputs(
                nextBatch: { await self.next() }, beginHistory: { self.beginHistory(after: $0) },
                replay: { [feed] in feed.subscribe(after: $0) })
        }

        /// Begins the history with the batches that this reader has not taken, unless there is one already.
        /// - Parameter index: An index after which this reader gets every output, or else a gap.
        private func beginHistory(after index: LogIndex) {
            feed.state.withLock { state in
                guard state.history == nil, position >= state.first,
                    state.batches[(position - state.first)...].allSatisfy({ $0.events.last?.index != nil })
                else { return }
                state.history = (position, index)
            }
        }

        /// Returns the next batch; nil after the last one, or when the task is cancelled or shut down gracefully.
        func next() async -> Batch? {
            while !Task.isCancelled, !Task.isShuttingDownGracefully {
                let (batch, isFinished, id) = feed.state.withLock { state in
                    state.lastWait += 1
                    return (removeBatch(from: &state), state.isFinished, state.lastWait)
                }
                if batch != nil || isFinished { return batch }
                await wait(as: id)
            }
            return nil
        }

        private func removeBatch(from state: inout State) -> Batch? {
            guard position < state.end else { return nil }
            // After a gap the reader reads the state again, which has the effects of all batches in the buffer.
            let isLate = position < state.first
            let batch = isLate ? [.gap] : state.batches[position - state.first].events
            let taken = position..<(isLate ? state.end : position + 1)
            position = taken.upperBound
            state.release(taken)
            return batch
        }

        private func wait(as id: Int) async {
            // The handler may run before the reader waits. It also runs under the lock that
            // `Task.isShuttingDownGracefully` takes, so that property must not be read under the feed's lock.
            await withTaskCancellationOrGracefulShutdownHandler {
                await withCheckedContinuation { continuation in
                    let waits = feed.state.withLock { state in
                        guard position == state.end, !state.isFinished, interruptedWait != id else { return false }
                        state.waiting.append((id, continuation))
                        return true
                    }
                    if !waits { continuation.resume() }
                }
            } onCancelOrGracefulShutdown: { [self] in
                let cancelled = feed.state.withLock { state in
                    interruptedWait = id
                    return state.waiting.firstIndex { $0.id == id }.map { state.waiting.remove(at: $0) }
                }
                cancelled?.continuation.resume()
            }
        }
    }
}
