import DequeModule

/// The queries of one client connection that this node relays to the leader, or has yet to relay.
///
/// All clients of a member share its connection to the leader, which so cannot schedule them fairly. Each client
/// therefore has only a few queries there, and its other ones wait here.
struct RelayedQueries {
    struct Query {
        let id: UInt64
        /// Relays the query, or answers it if that is not possible.
        let start: () -> Void
    }

    /// The numbers of the queries that are relayed and not answered.
    private var running: [UInt64] = []
    private var waiting: Deque<Query> = []

    /// Counts a query as running, or queues it if `limit` queries run already.
    /// - Returns: Whether the caller must start it now.
    mutating func admit(_ query: Query, limit: Int) -> Bool {
        guard running.count < limit else {
            waiting.append(query)
            return false
        }
        running.append(query.id)
        return true
    }

    /// Records that a request is answered, which need not be one of these queries.
    @inline(__always)
    mutating func complete(_ id: UInt64) {
        guard !running.isEmpty else { return }
        running.removeAll { $0 == id }
    }

    /// Removes the oldest waiting query, if fewer than `limit` queries run.
    mutating func popWaiting(limit: Int = .max) -> Query? {
        waiting.isEmpty || running.count >= limit ? nil : waiting.removeFirst()
    }
}
