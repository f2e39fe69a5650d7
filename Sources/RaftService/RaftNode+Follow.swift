public import Logging

/// The schedule on which `follow` confirms that its node keeps up with the cluster.
struct FreshnessCheck {
    /// The time between two reads, and the age of the state that each accepts.
    var interval = Duration.seconds(1)
    /// The time for which reads may fail, which outlasts a failover.
    var tolerance = Duration.seconds(10)
}

/// The result of one of the tasks that `follow` waits for.
private enum FollowStep<State: Sendable, Output: Sendable>: Sendable {
    case loaded(State, RaftOutputs<Output>)
    case received([OutputEvent<Output>], from: RaftOutputs<Output>)
    case finished
}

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
    ///   machine has halted. Its code is `tooStale` if the node has been out of touch with its cluster for 10 seconds,
    ///   so that the state that you hold may be stale (rule H6).
    public func follow<State: Sendable>(
        _ load: @escaping @Sendable (Machine.Reader) throws -> State,
        isolation: isolated (any Actor)? = #isolation,
        onState: (State) async throws -> Void,
        onOutput: (Machine.Output) async throws -> Void
    ) async throws {
        try await follow(load, checking: FreshnessCheck(), isolation: isolation, onState: onState, onOutput: onOutput)
    }

    func follow<State: Sendable>(
        _ load: @escaping @Sendable (Machine.Reader) throws -> State, checking check: FreshnessCheck,
        isolation: isolated (any Actor)? = #isolation,
        onState: (State) async throws -> Void,
        onOutput: (Machine.Output) async throws -> Void
    ) async throws {
        typealias Step = FollowStep<State, Machine.Output>
        let loadState: @Sendable () async throws -> Step = {
            try await loadWhenAvailable(load).map { Step.loaded($0.value, $0.outputs) } ?? .finished
        }
        // Until the first load, the caller holds nothing that could be stale.
        let first = try await loadState()
        guard case .loaded = first else { return }
        try await withThrowingTaskGroup(of: Step.self) { group in
            defer { group.cancelAll() }
            group.addTask { first }
            group.addTask {
                try await cancelWhenGracefulShutdown { try await throwWhenStale(check) }
                return .finished
            }
            steps: while let step = try await group.next() {
                let source: RaftOutputs<Machine.Output>
                switch step {
                case .finished: return
                case .loaded(let state, let outputs):
                    source = outputs
                    try await onState(state)
                case .received(let events, let outputs):
                    source = outputs
                    for event in events {
                        if Task.isCancelled || Task.isShuttingDownGracefully { return }
                        guard case .output(let output, _) = event else {
                            group.addTask { try await loadState() }
                            continue steps
                        }
                        try await onOutput(output)
                    }
                }
                group.addTask { await source.nextBatch().map { Step.received($0, from: source) } ?? .finished }
            }
        }
    }

    /// Returns a service that follows the state as long as your server runs: see `follow`.
    ///
    /// The service never throws. It logs each error, such as `tooStale`, and reloads the state after `pause`, which
    /// doubles with each error in a row, up to a minute. It stops only at a graceful shutdown, or when its task is
    /// cancelled.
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

    /// Throws once the node has failed for too long to confirm its state. Returns when the task is cancelled.
    ///
    /// A partitioned or removed member gets no outputs, just like one whose cluster is idle. Only a read tells them
    /// apart. One with a maximum age costs nothing if another has been confirmed lately, so all callers share a round.
    private func throwWhenStale(_ check: FreshnessCheck) async throws(RaftError) {
        var confirmed = ContinuousClock.now
        while (try? await Task.sleep(for: check.interval)) != nil {
            do throws(RaftError) {
                try await read(.stale(atMost: check.interval)) { (_: Machine.Reader) in }
                confirmed = .now
            } catch {
                // A node that has stopped finishes its outputs, after the last one.
                if error.code == .stopped || error.code == .cancelled { continue }
                guard .now - confirmed >= check.tolerance else { continue }
                throw RaftError(
                    .tooStale, "the followed state may be stale, because this node cannot confirm it: \(error.message)")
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
