import Synchronization

/// Connects a state machine to the readers of its streams.
///
/// Readers call it from any thread. The owner of the state machine calls `batchApplied` after each batch of commands,
/// and `serve` when the hub has requested a time slice. Both run between two batches, so a stream cannot miss a change.
/// An on-disk state without copies is served only in time slices, which run on another thread.
package final class StreamHub: Sendable {
    /// The maximum number of open streams.
    package static let limit = 100_000
    /// The number of parts, and the time in nanoseconds, after which commands continue although more streams are due.
    private static let timeSlice: (parts: Int, time: UInt64) = (128, 500_000)

    private struct State: ~Copyable {
        var table = StreamTable()
        var lastID: StreamID = 0
        var isTimeSliceRequested = false
        var isServing = false
        /// Whether the state has changed since streams were last served.
        var hasChanged = false
        /// The `LockedSet` of the state machine; nil until streams are first served.
        var set: (any AnyObject & Sendable)?
    }

    /// The state machine's set, with a lock of its own, so that readers do not wait while a part is made.
    private final class LockedSet<Machine: StateMachine>: Sendable {
        let streams: Mutex<any StreamSet<Machine>>

        init(of machine: Machine) { streams = Mutex(machine.makeOwnOrDefaultStreamSet()) }
    }

    private let state = Mutex(State())
    // Copies of the table's state, which each batch and each iteration of the driver read without the lock.
    private let openCount = Atomic<Int>(0)
    private let isInUse = Atomic<Bool>(false)
    private let usesReaders: Bool
    private let clock: (@Sendable () -> UInt64)?
    private let requestTimeSlice: @Sendable (StreamHub) -> Void

    /// - Parameters:
    ///   - usesReaders: Whether only a reader's thread may read the state.
    ///   - clock: Returns the time in nanoseconds. Without it, a time slice lasts until no stream is due.
    ///   - requestTimeSlice: Has `serve` called soon.
    package init(
        usesReaders: Bool = false, clock: (@Sendable () -> UInt64)? = nil,
        requestTimeSlice: @escaping @Sendable (StreamHub) -> Void
    ) {
        self.usesReaders = usesReaders
        self.clock = clock
        self.requestTimeSlice = requestTimeSlice
    }

    /// The number of open streams.
    package var count: Int { openCount.load(ordering: .relaxed) }

    /// Changes the state, and requests a time slice if that has made one necessary.
    private func change<Value: Sendable>(_ body: (inout State) -> Value) -> Value {
        let (value, needsTimeSlice) = state.withLock { state in
            let value = body(&state)
            openCount.store(state.table.count, ordering: .relaxed)
            isInUse.store(state.table.count > 0 || state.table.hasClosed, ordering: .relaxed)
            let needsTimeSlice =
                (state.table.hasDue || state.hasChanged) && !state.isTimeSliceRequested && !state.isServing
            if needsTimeSlice { state.isTimeSliceRequested = true }
            return (value, needsTimeSlice)
        }
        if needsTimeSlice { requestTimeSlice(self) }
        return value
    }

    // MARK: Readers

    func makeID() -> StreamID {
        state.withLock { state in
            state.lastID += 1
            return state.lastID
        }
    }

    /// Adds a stream, or returns false if too many are open.
    func add(_ stream: any StreamReader, as id: StreamID) -> Bool {
        change { state in
            guard state.table.count < Self.limit else { return false }
            state.table.add(stream, as: id)
            return true
        }
    }

    func begin(_ id: StreamID) { change { $0.table.begin(id) } }
    func want(_ id: StreamID) { change { $0.table.want(id) } }
    func requestProgress(_ id: StreamID) { change { $0.table.wake(id, for: .progress) } }
    func remove(_ id: StreamID) { change { $0.table.remove(id) } }

    // MARK: The owner of the state machine

    /// Whether the hub has work after a batch. If not, the owner need not call `batchApplied`.
    package var isActive: Bool { isInUse.load(ordering: .relaxed) }

    /// Serves the streams after a batch of commands, or after a snapshot has replaced the state.
    @inline(never)
    package func batchApplied(to machine: some StateMachine) {
        guard !usesReaders else { return change { $0.hasChanged = true } }
        makeParts(from: machine) { $0.hasChanged = true }
    }

    /// Serves the streams in the time slice that the hub has requested.
    package func serve(_ machine: some StateMachine) { makeParts(from: machine) { $0.isTimeSliceRequested = false } }

    /// Wakes the streams that have something new, and makes a part for each one that is due, while there is time.
    private func makeParts<Machine: StateMachine>(from machine: Machine, after prepare: (inout State) -> Void) {
        let (locked, closed) = state.withLock { state in
            prepare(&state)
            state.isServing = true
            if exchange(&state.hasChanged, with: false) { state.table.wakeAfterBatch() }
            let locked = state.set ?? LockedSet(of: machine)
            state.set = locked
            // More than a time slice can open, but not all at once, which could take too long.
            return (locked, state.table.popClosed(atMost: 2 * Self.timeSlice.parts))
        }
        // Safe, here and below: a hub has only one state machine. A checked cast would look up the type at run time.
        unsafeDowncast(locked, to: LockedSet<Machine>.self).streams.withLock { set in
            for id in closed { set.close(id) }
            let woken = set.advance(to: machine)
            if !woken.isEmpty { state.withLock { for id in woken { $0.table.wake(id, for: .triggered) } } }
            let start = clock?() ?? 0
            var parts = 0
            while let (id, stream, reason) = popDue() {
                let trigger = unsafeDowncast(stream as AnyObject, to: StateMachineStream<Machine>.self)
                    .makePart(from: machine, in: &set, isIdle: reason == .progress)
                state.withLock { state in
                    if let trigger {
                        state.table.setTrigger(trigger, of: id)
                    } else {
                        state.table.wake(id, for: reason)
                    }
                }
                parts += 1
                guard let clock, parts == Self.timeSlice.parts || clock() >= start + Self.timeSlice.time else {
                    continue
                }
                return change { $0.isServing = false }
            }
        }
    }

    /// Returns the next stream that is due, or ends the time slice.
    private func popDue() -> (id: StreamID, stream: any StreamReader, reason: StreamTable.Reason)? {
        change { state in
            let due = state.table.popDue()
            state.isServing = due != nil
            return due
        }
    }

    /// Closes all streams with `error`. New ones may be opened afterwards.
    package func endAll(_ error: RaftError) {
        let streams = change { state in
            state.isTimeSliceRequested = false
            state.hasChanged = false
            return state.table.removeAll()
        }
        for stream in streams { stream.end(error) }
    }
}

/// A stream, independent of the type of its state machine.
protocol StreamReader: AnyObject, Sendable {
    func end(_ error: RaftError)
}
