public import Logging

/// The schedule on which `follow` confirms that its node keeps up with the cluster.
struct FreshnessCheck {
    /// The time between two reads, and the age of the state that each accepts.
    var interval = Duration.seconds(1)
    /// The time for which reads may fail, which outlasts a failover.
    var tolerance = Duration.seconds(10)
}

/// The parts in which the callers of `follow` differ.
struct FollowOptions<Output: Sendable>: Sendable {
    /// Whether the node keeps its latest outputs, for readers that resume.
    var keepsHistory = true
    var isIncluded: @Sendable (Output) -> Bool = { _ in true }
    var check = FreshnessCheck()
    /// The number of excluded outputs in a row after which a reader gets a new position. It is a small part of the
    /// history, so that the rest covers the time for which the reader is disconnected.
    var progressInterval: Int { OutputFeed<Output>.capacity / 16 }
}

/// The result of one of the tasks that `follow` waits for.
private enum FollowStep<State: Sendable, Output: Sendable>: Sendable {
    /// The outputs to wait for next, and what to deliver before: a state that was loaded, or events that were received.
    case outputs(RaftOutputs<Output>, of: ClusterID, state: State? = nil, events: [OutputEvent<Output>] = [])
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
        try await follow(load, after: nil, FollowOptions(keepsHistory: false), isolation: isolation) { event, _ in
            switch event {
            case .state(let state): try await onState(state)
            case .output(let output): try await onOutput(output)
            case .progress: break
            }
        }
    }

    /// Follows this node's state from a position, and gives each event its position, so that a reader can resume.
    ///
    /// A reader that passes the position of its last event, to any member, gets exactly the outputs after it. If this
    /// node does not have them all, or the position is of another cluster, the first event is the state instead.
    ///
    /// From the first such call on, the node keeps its latest 16,384 outputs in memory; with `withRaft` or in a daemon,
    /// at most 16 MiB of them. It loses them at a restart, and when it installs a snapshot.
    ///
    /// Returns and throws as ``follow(_:isolation:onState:onOutput:)`` does.
    ///
    /// - Parameters:
    ///   - load: Returns the part of the state that you need. It is not called while the reader needs no state.
    ///   - position: The position of the last event that the reader has; nil if it has none.
    ///   - isIncluded: Returns whether the reader wants an output.
    ///   - isolation: The caller's actor, whose state `onEvent` may use.
    ///   - onEvent: Receives the events in log order. If it is slow, it causes a gap, and delays no command.
    public func follow<State: Sendable>(
        _ load: @escaping @Sendable (Machine.Reader) throws -> State, after position: FollowPosition? = nil,
        where isIncluded: @escaping @Sendable (Machine.Output) -> Bool = { _ in true },
        isolation: isolated (any Actor)? = #isolation,
        onEvent: (FollowEvent<State, Machine.Output>, FollowPosition) async throws -> Void
    ) async throws {
        try await follow(
            load, after: position, FollowOptions(isIncluded: isIncluded), isolation: isolation, onEvent: onEvent)
    }

    func follow<State: Sendable>(
        _ load: @escaping @Sendable (Machine.Reader) throws -> State, after position: FollowPosition?,
        _ options: FollowOptions<Machine.Output>, isolation: isolated (any Actor)? = #isolation,
        onEvent: (FollowEvent<State, Machine.Output>, FollowPosition) async throws -> Void
    ) async throws {
        typealias Step = FollowStep<State, Machine.Output>
        let checkFreshness: @Sendable () async throws -> Step = {
            try await cancelWhenGracefulShutdown { try await throwWhenStale(options.check) }
            return .finished
        }
        try await withThrowingTaskGroup(of: Step.self) { group in
            defer { group.cancelAll() }
            // A caller without a position holds nothing that could be stale, until the first load.
            var isChecking = position != nil
            if isChecking {
                group.addTask { try await checkFreshness() }
            }
            group.addTask { try await begin(load, after: position, keepsHistory: options.keepsHistory) }
            var excluded = 0
            steps: while let step = try await group.next() {
                guard case .outputs(let source, let cluster, let state, let events) = step else { return }
                if let state {
                    if !isChecking {
                        isChecking = true
                        group.addTask { try await checkFreshness() }
                    }
                    try await onEvent(.state(state), FollowPosition(cluster: cluster, index: source.start))
                }
                for event in events {
                    if Task.isCancelled || Task.isShuttingDownGracefully { return }
                    guard case .output(let output, let index) = event else {
                        group.addTask { try await begin(load, after: nil, keepsHistory: options.keepsHistory) }
                        continue steps
                    }
                    let isIncluded = options.isIncluded(output)
                    excluded = isIncluded ? 0 : excluded + 1
                    guard isIncluded || excluded.isMultiple(of: options.progressInterval) else { continue }
                    let position = FollowPosition(cluster: cluster, index: index)
                    try await onEvent(isIncluded ? .output(output) : .progress, position)
                }
                group.addTask {
                    await source.nextBatch().map { Step.outputs(source, of: cluster, events: $0) } ?? .finished
                }
            }
        }
    }

    /// Returns the outputs after `position` if this node has them all, and otherwise the state and the later outputs.
    private func begin<State: Sendable>(
        _ load: @escaping @Sendable (Machine.Reader) throws -> State, after position: FollowPosition?,
        keepsHistory: Bool
    ) async throws -> FollowStep<State, Machine.Output> {
        if let position {
            // The position may come from a member that is ahead. After this read, this node has applied it too.
            guard let present = try await loadWhenAvailable({ _ in })?.outputs else { return .finished }
            present.keepHistory()
            if await status().cluster == position.cluster, let outputs = present.resumed(after: position.index) {
                return .outputs(outputs, of: position.cluster)
            }
        }
        // A node that has answered a read belongs to a cluster.
        guard let (state, outputs) = try await loadWhenAvailable(load), let cluster = await status().cluster else {
            return .finished
        }
        if keepsHistory {
            outputs.keepHistory()
        }
        return .outputs(outputs, of: cluster, state: .some(state))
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
