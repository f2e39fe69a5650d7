import Synchronization

/// An open stream of a state machine in this process, with callbacks. Any thread may use it. Close it after use.
package final class NodeStream<Machine: StateMachine>: StreamReader {
    package typealias Part = StreamPart<Machine.Query, Machine.Answer>
    /// A callback for one part. It may run on any thread, also on the state machine's queue, and must not block.
    package typealias Completion = @Sendable (Result<Part, RaftError>) -> Void

    private struct State {
        /// The next query, or nil after the last part, or the error that has ended the stream.
        var cursor: Result<Machine.Query?, RaftError>
        var completion: Completion?
    }

    private let hub: StreamHub
    private let id: StreamID
    private let hasRoom: @Sendable () -> Bool
    private let state: Mutex<State>

    /// Opens a stream. The state machine is not asked before `begin`.
    /// - Parameter hasRoom: Called just before the state machine is asked. If it returns false, the reader gets a part
    ///   without an answer and with the same cursor instead.
    package init(_ query: Machine.Query, in hub: StreamHub, hasRoom: @escaping @Sendable () -> Bool = { true }) {
        self.hub = hub
        self.hasRoom = hasRoom
        id = hub.makeID()
        state = Mutex(State(cursor: .success(query)))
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

    /// Ends the stream. A call of `next` that waits fails as `cancelled`.
    package func close() { end(.streamClosed) }

    /// Ends the stream with `error`, unless it has ended.
    package func end(_ error: RaftError) { deliver(.failure(error)) }

    /// Asks the state machine, and passes its part to the reader.
    /// - Parameter record: Called before the reader can want another part, unless the stream ends. It gets the wait of
    ///   the part, or nil if the state machine was not asked.
    func ask(_ machine: Machine, after wakeUp: StreamWakeUp, record: (StreamWait?) -> Void) {
        guard case .success(let cursor?) = state.withLock({ $0.cursor }) else { return }
        guard hasRoom() else {
            record(nil)
            return deliver(.success(Part(nil, next: cursor, waitingFor: .nothing)))
        }
        do {
            let part = try machine.stream(cursor, after: wakeUp)
            if part.next != nil { record(part.wait) }
            deliver(.success(part))
        } catch {
            end(RaftError(refusal: error))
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
