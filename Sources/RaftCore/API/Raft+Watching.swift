public import RaftMembership
import ServiceLifecycle
import Synchronization

/// A flag that is set when a wait times out, and read after the stream has finished.
private final class Overdue: Sendable {
    let flag = Atomic<Bool>(false)
}

extension Raft: RaftNode {
    // MARK: Outputs and time

    public var outputs: RaftOutputs<Machine.Output> {
        unsafeDowncast(driver.applyQueue.outputs, to: OutputFeed<Machine.Output>.self).subscribe()
    }

    public func logTime() async throws(RaftError) -> Duration {
        try await CancellableCall<Duration>.run(ifCancelled: .cancelledWait) { call in
            logTime { call.complete(with: $0) }
        }
    }

    /// Callback variant of ``logTime()``. The callback runs on the driver's queue and must not block.
    package func logTime(completion: @escaping @Sendable (Result<Duration, RaftError>) -> Void) {
        host.mailbox.post(.logTime(completion))
    }

    // MARK: Status and metrics

    /// Returns the current status of the node.
    public func status() async -> RaftStatus {
        await withCheckedContinuation { continuation in status { continuation.resume(returning: $0) } }
    }

    /// Callback variant of ``status()``. The callback runs on the driver's queue and must not block.
    package func status(completion: @escaping @Sendable (RaftStatus) -> Void) {
        if !host.mailbox.post(.status(completion)), let last = driver.observer.finalMetrics { completion(last.status) }
    }

    /// A stream of the node's status: the current value, and then each change.
    ///
    /// A slow reader gets the latest value and may skip intermediate ones. The stream finishes when the node stops, and
    /// at a graceful shutdown of the service that reads it.
    public var statusUpdates: AsyncStream<RaftStatus> {
        let (stream, continuation) = AsyncStream.makeStream(of: RaftStatus.self, bufferingPolicy: .bufferingNewest(1))
        subscribe(continuation) { .status($0) }
        return stream.finishingAtGracefulShutdown(continuation)
    }

    /// A stream of the cluster's leadership: the current value, and then each change.
    ///
    /// A slow reader gets the latest value and may skip intermediate ones. The stream finishes when the node stops, and
    /// at a graceful shutdown of the service that reads it.
    ///
    /// ```swift
    /// for await leadership in raft.leadership { print("term \(leadership.term): \(leadership.role)") }
    /// ```
    public var leadership: AsyncStream<RaftLeadership> {
        let (stream, continuation) = AsyncStream.makeStream(
            of: RaftLeadership.self, bufferingPolicy: .bufferingNewest(1))
        subscribe(continuation) { .leadership($0) }
        return stream.finishingAtGracefulShutdown(continuation)
    }

    /// Waits until the state machine halts for a reason other than corruption. Returns nil if the node stops or the
    /// task is cancelled first. This adds less overhead to writes than waiting on the status.
    package func waitForHalt() async -> RaftStatus.Halt? {
        let (stream, continuation) = AsyncStream.makeStream(
            of: RaftStatus.Halt.self, bufferingPolicy: .bufferingNewest(1))
        subscribe(continuation) { .halt($0) }
        defer { continuation.finish() }
        return await stream.first { _ in true }
    }

    private func subscribe<State>(
        _ continuation: AsyncStream<State>.Continuation, as subscriber: (AsyncStream<State>.Continuation) -> Subscriber
    ) {
        let id = host.mailbox.makeID()
        continuation.onTermination = { [host] _ in host.mailbox.post(.unsubscribe(id: id)) }
        host.mailbox.post(.subscribe(subscriber(continuation), id: id))
    }

    /// Returns the node's metrics since startup. After the node has stopped, returns the final values.
    public func metrics() async -> RaftMetrics {
        await withCheckedContinuation { continuation in metrics { continuation.resume(returning: $0) } }
    }

    /// Callback variant of ``metrics()``. The callback runs on the driver's or the state machine's queue, and must not
    /// block.
    package func metrics(completion: @escaping @Sendable (RaftMetrics) -> Void) {
        if !host.mailbox.post(.metrics(completion)), let last = driver.observer.finalMetrics { completion(last) }
    }

    // MARK: Waiting

    /// Waits until `condition` holds, and returns the first status that satisfies it, which may be the current one.
    ///
    /// Every change of the node is checked, without polling. Very short states may be missed.
    ///
    /// - Parameter timeout: The time limit, by the node's own clock; nil to wait indefinitely.
    /// - Throws: `RaftError` of code `timedOut`, `cancelled`, or `stopped` when the node stops first. It says what was
    ///   waited for and what was seen last. A wait for a leader throws code `removed` on a node that was removed from
    ///   the cluster.
    @discardableResult
    public func wait(for condition: RaftCondition, atMost timeout: Duration? = nil) async throws(RaftError)
        -> RaftStatus
    {
        if Task.isCancelled { throw RaftError(.cancelled, "the wait for \(condition) was cancelled") }
        let (stream, continuation) = AsyncStream.makeStream(of: RaftStatus.self, bufferingPolicy: .bufferingNewest(1))
        subscribe(continuation) { .status($0) }
        let serialQueue = host.environment.driverQueue
        let isOverdue = Overdue()
        let alarm = ClosureJob {
            isOverdue.flag.store(true, ordering: .relaxed)
            continuation.finish()
        }
        if let timeout { serialQueue.schedule(alarm, at: host.environment.now() + timeout.nanoseconds) }
        defer {
            continuation.finish()
            if timeout != nil { serialQueue.schedule(alarm, at: .distantFuture) }
        }
        var last: RaftStatus?
        for await status in stream {
            // A removed node may still know the former leader.
            if condition.isForMembers, status.role == .removed {
                throw RaftError(
                    .removed,
                    "waited for \(condition), but this node was removed from the cluster: ask a member, or have the "
                        + "leader add this node again; last status: \(status)")
            }
            if condition.holds(status) { return status }
            last = status
            // A node that stopped after an error never reaches the condition.
            if status.failure != nil { break }
        }
        let seen = last.map { "; last status: \($0)" } ?? ""
        if Task.isCancelled { throw RaftError(.cancelled, "the wait for \(condition) was cancelled\(seen)") }
        if let failure = last?.failure {
            throw RaftError(
                .stopped, "waited for \(condition), but this node stopped after an error: \(failure)\(seen)")
        }
        guard let timeout, isOverdue.flag.load(ordering: .relaxed) else {
            throw RaftError(.stopped, "waited for \(condition), but the node was shut down\(seen)")
        }
        throw RaftError(.timedOut, "waited \(timeout) for \(condition)\(seen)")
    }

    /// Returns the id of the leader as soon as this node knows one.
    ///
    /// - Throws: as `wait(for:atMost:)`.
    @discardableResult
    public func waitForLeader(atMost timeout: Duration? = nil) async throws(RaftError) -> NodeID {
        guard let leader = try await wait(for: .leader, atMost: timeout).leader else { throw .shutDown }
        return leader.id
    }
}

extension AsyncStream where Element: Sendable {
    /// Returns a stream that also finishes at a graceful shutdown of its reader. A server stops its node last, so a
    /// service that read until then would never stop.
    package func finishingAtGracefulShutdown(_ continuation: Continuation) -> AsyncStream {
        AsyncStream(unfolding: {
            await withGracefulShutdownHandler {
                await first { _ in true }
            } onGracefulShutdown: {
                continuation.finish()
            }
        })
    }
}
