// Streams in addition to `statusUpdates`. They never block the node, and cost nothing without a reader.
extension Raft {
    // MARK: Watching

    /// The leader, now and after every change.
    ///
    /// A slow reader gets the latest state and misses some before. The stream ends with the node.
    ///
    /// ```swift
    /// for await leadership in raft.leadership { print("term \(leadership.term): \(leadership.role)") }
    /// ```
    public var leadership: AsyncStream<RaftLeadership> {
        let (stream, continuation) = AsyncStream.makeStream(
            of: RaftLeadership.self, bufferingPolicy: .bufferingNewest(1))
        let id = watch(.leadership(continuation))
        continuation.onTermination = { [driver] _ in driver.post(.unsubscribe(id)) }
        return stream
    }

    private func watch(_ watcher: Watcher) -> UInt64 {
        let id = driver.environment.random()
        post(.watch(watcher, id)) { _ in watcher.finish() }
        return id
    }
}
