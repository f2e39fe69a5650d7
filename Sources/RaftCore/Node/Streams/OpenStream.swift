import Synchronization

/// A stream of a state machine of a known type, independent of the type of its parts.
package class StateMachineStream<Machine: StateMachine>: @unchecked Sendable {
    // Unchecked, because the class is open to a subclass. It holds nothing.

    /// Makes the next part, and passes it to the reader.
    /// - Returns: The trigger for the part after it; nil if the state machine was not asked, or the stream is closed.
    func makePart(from machine: Machine, in set: inout any StreamSet<Machine>, isIdle: Bool) -> StreamTrigger? {
        preconditionFailure("implemented by subclasses")
    }
}

/// The open stream of a query.
package typealias NodeStream<Machine: StateMachine> = OpenStream<Machine, Machine.Query, Machine.Answer>

/// An open stream of a state machine in this process, with callbacks. Thread-safe. Close it after use.
package final class OpenStream<Machine: StateMachine, Cursor: Sendable, Answer: Sendable>: StateMachineStream<Machine>,
    StreamReader, @unchecked Sendable
{
    // Unchecked as its superclass is: its properties are immutable and Sendable.

    package typealias Part = StreamPart<Cursor, Answer>
    /// A callback for one part. It may run on any thread, also on the state machine's queue, and must not block.
    package typealias Completion = @Sendable (Result<Part, RaftError>) -> Void
    /// Returns the next part, or nil to let the reader wait for the next batch without waking it.
    private typealias PartMaker =
        @Sendable (StreamID, Cursor, Machine, inout any StreamSet<Machine>, _ isIdle: Bool) throws -> Part?

    private struct State {
        /// The next cursor, or nil after the last part, or the error that has terminated the stream.
        var cursor: Result<Cursor?, RaftError>
        var completion: Completion?
    }

    private let hub: StreamHub
    private let id: StreamID
    private let hasCapacity: @Sendable () -> Bool
    private let nextPart: PartMaker
    private let state: Mutex<State>

    /// Opens the stream of a query. The state machine is not asked before `begin`.
    /// - Parameter hasCapacity: Called just before the state machine is asked. If it returns false, the reader gets a
    ///   part without an answer and with the same cursor instead.
    package convenience init(_ query: Cursor, in hub: StreamHub, hasCapacity: @escaping @Sendable () -> Bool = { true })
    where Cursor == Machine.Query, Answer == Machine.Answer {
        self.init(at: query, in: hub, hasCapacity: hasCapacity) { id, cursor, machine, set, isIdle in
            try set.nextPart(of: id, at: cursor, in: machine, isIdle: isIdle)
        }
    }

    /// Opens the stream of a closure's results: see ``RaftNode/observe(_:_:)``.
    package convenience init(observing body: @escaping @Sendable (Machine.Reader) throws -> Answer?, in hub: StreamHub)
    where Cursor == Void {
        self.init(at: (), in: hub, hasCapacity: { true }) { _, _, machine, _, _ in
            try machine.withReader(body).map { Part($0, next: ()) }
        }
    }

    private init(
        at cursor: Cursor, in hub: StreamHub, hasCapacity: @escaping @Sendable () -> Bool,
        _ nextPart: @escaping PartMaker
    ) {
        self.hub = hub
        self.hasCapacity = hasCapacity
        self.nextPart = nextPart
        id = hub.makeID()
        state = Mutex(State(cursor: .success(cursor)))
        super.init()
        guard !hub.add(self, as: id) else { return }
        end(RaftError(.overloaded, "this node has \(StreamHub.limit) open streams: close some, or ask another node"))
    }

    /// Lets the state machine be asked, because its state is recent enough.
    package func begin() { hub.begin(id) }

    /// Passes the next part to `completion`, as soon as there is one. A part may have no answer.
    ///
    /// After the end of the stream, and while another call waits, it calls `completion` before it returns.
    package func next(_ completion: @escaping Completion) {
        let result: Result<Part, RaftError>? = state.withLock { state in
            guard case .success(.some) = state.cursor else { return state.cursor.map { _ in Part(nil, next: nil) } }
            guard state.completion == nil else { return .failure(.secondStreamReader) }
            state.completion = completion
            return nil
        }
        if let result { completion(result) } else { hub.want(id) }
    }

    /// Has the state machine asked for the next part even if no command concerns the stream.
    package func requestProgress() { hub.requestProgress(id) }

    /// Closes the stream. A call of `next` that waits fails as `cancelled`.
    package func close() { end(.streamClosed) }

    /// Fails the stream with `error`, unless it has already finished.
    package func end(_ error: RaftError) { deliver(.failure(error)) }

    override func makePart(from machine: Machine, in set: inout any StreamSet<Machine>, isIdle: Bool) -> StreamTrigger?
    {
        guard case .success(let cursor?) = state.withLock({ $0.cursor }) else { return nil }
        guard hasCapacity() else {
            deliver(.success(Part(nil, next: cursor, trigger: .immediate)))
            return nil
        }
        do {
            guard let part = try nextPart(id, cursor, machine, &set, isIdle) else {
                hub.want(id)
                return .nextBatch
            }
            deliver(.success(part))
            return part.trigger
        } catch {
            end(RaftError(refusal: machine.declaredErrors.refusal(ofQuery: error) ?? error))
            return nil
        }
    }

    private func deliver(_ result: Result<Part, RaftError>) {
        let cursor = result.map(\.next)
        let completion = state.withLock { state in
            if case .success(.some) = state.cursor { state.cursor = cursor }
            return state.completion.take()
        }
        if case .success(.some) = cursor {} else { hub.remove(id) }
        completion?(result)
    }
}

extension RaftError {
    package static let streamClosed = RaftError(.cancelled, "the stream was cancelled")
    package static let secondStreamReader = RaftError(
        .overloaded, "another task already waits for the next answer of this stream: read it from one task")
}
