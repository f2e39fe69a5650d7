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

    /// Configurations as they are appended and committed, and their changes for each member (§6).
    ///
    /// Begins with the configuration that is committed now, and ends with the node. At most 256 events wait for a slow
    /// reader. Then the oldest are dropped, and ``MembershipEvent/missed`` of the next event has their number.
    public var membershipEvents: some AsyncSequence<MembershipEvent, Never> & Sendable {
        events(\.missed) { .membership($0) }
    }

    /// The snapshots that this node takes, sends and installs, and the resulting removals from its log (§7).
    ///
    /// Begins with the newest snapshot, and ends with the node. At most 256 events wait for a slow reader. Then the
    /// oldest are dropped, and ``SnapshotEvent/missed`` of the next event has their number.
    public var snapshotEvents: some AsyncSequence<SnapshotEvent, Never> & Sendable {
        events(\.missed) { .snapshots($0) }
    }

    private func events<Event>(
        _ missed: any WritableKeyPath<Event, Int> & Sendable,
        _ watcher: (AsyncStream<NumberedEvent<Event>>.Continuation) -> Watcher
    ) -> RaftEvents<Event> {
        let (stream, continuation) = AsyncStream.makeStream(
            of: NumberedEvent<Event>.self, bufferingPolicy: .bufferingNewest(RaftEvents<Event>.capacity))
        let id = watch(watcher(continuation))
        continuation.onTermination = { [driver] _ in driver.post(.unsubscribe(id)) }
        return RaftEvents(stream, missed: missed)
    }

    private func watch(_ watcher: Watcher) -> UInt64 {
        let id = driver.environment.random()
        post(.watch(watcher, id)) { _ in watcher.finish() }
        return id
    }
}
