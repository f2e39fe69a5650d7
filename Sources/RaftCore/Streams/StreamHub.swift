import Synchronization

/// The meeting point of a state machine and the readers of its streams.
///
/// Readers call it from any thread. The owner of the state machine reports each command, and calls `serve` between two
/// commands. A stream is asked and begins to wait within one such call, so it cannot miss a change. A state on disk is
/// served on another thread instead, and calls `stateReplaced` after each commit.
package final class StreamHub: Sendable {
    /// The maximum number of open streams.
    package static let limit = 100_000
    /// The maximum number of parts in one call of `serve`.
    private static let partsInTurn = 128

    private struct State: ~Copyable {
        var table = StreamTable<any StreamReader>()
        var lastID: StreamID = 0
        var isTurnRequested = false
        /// The number of calls of `stateReplaced`.
        var replacements = 0
    }

    private let state = Mutex(State())
    // Copies of the table's state, which each command and each turn of the driver read without the lock.
    private let openCount = Atomic<Int>(0)
    private let isWaiting = Atomic<Bool>(false)
    /// The state machine's `streamPosition` before the next command. It is kept only while streams wait.
    private let position = Atomic<Int64>(0)
    private let requestTurn: @Sendable (StreamHub) -> Void

    /// - Parameter requestTurn: Has `serve` called soon. It must not call it itself.
    package init(requestTurn: @escaping @Sendable (StreamHub) -> Void) { self.requestTurn = requestTurn }

    /// The number of open streams.
    package var count: Int { openCount.load(ordering: .relaxed) }

    /// Changes the table, and requests a turn if that has made a stream due.
    private func change<Value: Sendable>(_ body: (inout State) -> Value) -> Value {
        let (value, needsTurn) = state.withLock { state in
            let value = body(&state)
            openCount.store(state.table.count, ordering: .relaxed)
            isWaiting.store(state.table.hasWaiting, ordering: .relaxed)
            let needsTurn = state.table.hasDue && !state.isTurnRequested
            if needsTurn { state.isTurnRequested = true }
            return (value, needsTurn)
        }
        if needsTurn { requestTurn(self) }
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
    func add(_ reader: any StreamReader, as id: StreamID) -> Bool {
        change { state in
            guard state.table.count < Self.limit else { return false }
            state.table.add(reader, as: id)
            return true
        }
    }

    func begin(_ id: StreamID) { change { $0.table.begin(id) } }
    func want(_ id: StreamID) { change { $0.table.want(id) } }
    func requestProgress(_ id: StreamID) { change { $0.table.requestProgress(id) } }
    func remove(_ id: StreamID) { _ = change { $0.table.remove(id) } }

    // MARK: The owner of the state machine

    /// Whether a stream waits for a command. If not, the owner need not call `applied`.
    package var hasWaiting: Bool { isWaiting.load(ordering: .relaxed) }

    /// Wakes the streams that the last command of `machine` concerns.
    @inline(never)
    package func applied(to machine: some StateMachine) {
        let before = position.load(ordering: .relaxed)
        position.store(machine.streamPosition, ordering: .relaxed)
        let keys = machine.changedKeys(after: before)
        change { $0.table.wake(concernedBy: keys, as: .changed(after: before)) }
    }

    /// Wakes all streams, because a snapshot or a commit has replaced the state. Nothing concerned them before.
    package func stateReplaced() {
        let before = position.load(ordering: .relaxed)
        change { state in
            state.replacements += 1
            state.table.wake(concernedBy: nil, as: .changed(after: before))
        }
    }

    /// Asks `machine` for a part of each stream that is due, and requests another turn if some are left.
    /// - Parameters:
    ///   - isStored: Whether the state is on disk. A commit is then visible before this hub learns of it, so the hub
    ///     cannot promise that nothing has concerned a stream.
    ///   - hasTime: Called after each part. Commands wait while this function runs, unless the state is on disk.
    package func serve<Machine: StateMachine>(
        _ machine: Machine, isStored: Bool = false, while hasTime: () -> Bool = { true }
    ) {
        if !isStored { position.store(machine.streamPosition, ordering: .relaxed) }
        for _ in 0..<Self.partsInTurn {
            let (due, replacements) = state.withLock { ($0.table.takeDue(), $0.replacements) }
            guard let (id, reader, wakeUp) = due else { break }
            // Safe: a hub has only streams of its own state machine. A checked cast would look up the type at run time.
            let stream = unsafeDowncast(reader as AnyObject, to: NodeStream<Machine>.self)
            stream.ask(machine, after: isStored ? .unknown : wakeUp) { wait in
                change { state in
                    guard let wait else { return state.table.putBack(id, wakeUp) }
                    state.table.finish(id, waitingFor: wait)
                    // The answer may be from before a commit that found this stream not waiting yet.
                    if state.replacements != replacements { state.table.wake(concernedBy: nil, as: .unknown) }
                }
            }
            guard hasTime() else { break }
        }
        change { $0.isTurnRequested = false }
    }

    /// Ends all streams with `error`. New ones may be opened afterwards.
    package func endAll(_ error: RaftError) {
        let readers = change { state in
            state.isTurnRequested = false
            return state.table.removeAll()
        }
        for reader in readers { reader.end(error) }
    }
}

/// A stream, independent of the type of its state machine.
protocol StreamReader: AnyObject, Sendable {
    func end(_ error: RaftError)
}
