public import Logging

extension RaftNode {
    /// Follows this node's state: loads it, delivers the output of each later command, and reloads it after a gap.
    ///
    /// Each command is either in the loaded state or among the outputs after it, never in both. The load is a
    /// linearizable read, which is retried while the cluster is not formed, has no leader, or is overloaded.
    ///
    /// Returns at a graceful shutdown, when the task is cancelled, or when the node is shut down.
    ///
    /// - Parameters:
    ///   - load: Returns the part of the state that you need, as the closure of a read does.
    ///   - isolation: The caller's actor, whose state `onState` and `onOutput` may use.
    ///   - onState: Receives each result of `load`, which replaces all earlier states and outputs.
    ///   - onOutput: Receives the outputs in log order. If it is slow, it causes a gap, and delays no command.
    /// - Throws: The error of a closure. `RaftError` if the state cannot be read, for example because the state
    ///   machine has halted.
    public func follow<State: Sendable>(
        _ load: @escaping @Sendable (Machine.Reader) throws -> State,
        isolation: isolated (any Actor)? = #isolation,
        onState: (State) async throws -> Void,
        onOutput: (Machine.Output) async throws -> Void
    ) async throws {
        loading: while let (state, outputs) = try await loadWhenAvailable(load) {
            try await onState(state)
            for await event in outputs.cancelOnGracefulShutdown() {
                guard case .output(let output, _) = event else { continue loading }
                try await onOutput(output)
            }
            return
        }
    }

    /// Returns a service that follows the state as long as your server runs: see `follow`.
    ///
    /// The service never throws. It logs an error, and reloads the state after `pause`, which doubles with each error
    /// in a row, up to a minute. It stops only at a graceful shutdown, or when its task is cancelled.
    public func following<State: Sendable>(
        _ load: @escaping @Sendable (Machine.Reader) throws -> State,
        retryingAfter pause: Duration = .seconds(1), logger: Logger = Logger(label: "raft"),
        onState: @escaping @Sendable (State) async throws -> Void,
        onOutput: @escaping @Sendable (Machine.Output) async throws -> Void
    ) -> any Service {
        BackgroundService {
            await retry("following the state", after: pause, logger: logger) {
                try await follow(load, onState: onState, onOutput: onOutput)
            }
        }
    }

    /// Retries a read until the cluster can answer it. Returns nil if the task, the server or the node stops first.
    private func loadWhenAvailable<State: Sendable>(
        _ load: @escaping @Sendable (Machine.Reader) throws -> State
    ) async throws -> (value: State, outputs: RaftOutputs<Machine.Output>)? {
        try await cancelWhenGracefulShutdown {
            while !Task.isCancelled {
                do {
                    return try await readWithOutputs { (reader: Machine.Reader) throws -> State in
                        do { return try load(reader) } catch let error as RaftError { throw LoadFailure(cause: error) }
                    }
                } catch let failure as LoadFailure {
                    throw failure.cause
                } catch let error as RaftError {
                    switch error.code {
                    case .stopped, .cancelled: return nil
                    case .notFormed, .notLeader, .unconfirmed, .overloaded:
                        try? await Task.sleep(for: .milliseconds(100))
                    default: throw error
                    }
                }
            }
            return nil
        }
    }
}

/// A `RaftError` that the caller's closure has thrown. It says nothing about this node, so the read is not repeated.
private struct LoadFailure: Error {
    let cause: RaftError
}
