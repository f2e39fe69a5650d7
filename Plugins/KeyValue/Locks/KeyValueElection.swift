import RaftCore

extension KeyValueStore {
    /// Returns the election with this name. It owns all keys that begin with the name and a slash, as in etcd.
    public func election(_ name: some KeyValueBytes) -> KeyValueElection {
        KeyValueElection(store: self, prefix: LockHolder.prefix(of: name.keyValueBytes))
    }
}

/// A lock whose holder publishes a value, such as its address, which others can read and follow.
///
/// It elects one of your programs, and does not concern the leader of the Raft cluster. The oldest candidate leads.
public struct KeyValueElection: Sendable {
    let store: KeyValueStore
    let prefix: [UInt8]

    /// One candidate's tenure as the leader.
    public struct Leadership: Sendable {
        let store: KeyValueStore
        let lock: KeyValueLock

        /// The fencing token. Each leader has a higher one.
        public var token: Revision { lock.token }

        /// The condition that this candidate still leads. A transaction with it cannot be applied for a former leader.
        public var isCurrent: KeyValueComparison { lock.isCurrent }

        /// Publishes another value.
        /// - Throws: ``KeyValueError/Code/lockLost`` if this candidate no longer leads.
        public func proclaim(_ value: some KeyValueBytes) async throws {
            let put = KeyValueOperation.put(lock.key, value, lease: lock.lease)
            guard try await store.transaction(if: [isCurrent], then: [put]).succeeded else {
                throw KeyValueError(.lockLost, "the candidate with token \(token) no longer leads; campaign again")
            }
        }
    }

    /// Waits to be elected, runs `work` as the leader, and resigns when it returns.
    ///
    /// The other parameters, cancellation and errors are as for
    /// ``KeyValueStore/withLock(_:timeToLive:timeout:onRenewal:_:)``.
    /// - Parameter value: The value that others see while this candidate leads.
    public func campaign<Value: Sendable>(
        _ value: some KeyValueBytes, timeToLive: Duration = .seconds(10), timeout: Duration? = nil,
        _ work: @escaping @Sendable (Leadership) async throws -> Value
    ) async throws -> Value {
        let holder = LockHolder(
            prefix: prefix, value: value.keyValueBytes, timeToLive: timeToLive, timeout: timeout, seed: .seed)
        let driver = LockDriver(holder, store: store) { token, lease in
            try await work(Leadership(store: store, lock: KeyValueLock(prefix: prefix, lease: lease, token: token)))
        }
        return try await driver.run()
    }

    /// Returns the item of the leader, or nil if there is no candidate. Its `createRevision` is the leader's token.
    public func leader() async throws -> KeyValueItem? { try await oldest().items.first }

    /// Returns the item of the leader now, and again for each new leader and each new value. Nil means no leader.
    public func observe() -> Leaders { Leaders(election: self) }

    private func oldest(at revision: Revision = 0) async throws -> RangeResult {
        try await store.page(RangeRequest(.prefix(prefix), revision: revision, limit: 1, sortTarget: .createRevision))
    }

    /// The leaders of an election and their values. A loop that falls behind a compaction goes on with the current one.
    public struct Leaders: AsyncSequence, Sendable {
        let election: KeyValueElection

        public func makeAsyncIterator() -> AsyncIterator {
            // A stale read could lead back to a former leader.
            let store = election.store.reading(.linearizable)
            return AsyncIterator(election: KeyValueElection(store: store, prefix: election.prefix))
        }

        /// An iterator over the leaders and their values.
        public struct AsyncIterator: AsyncIteratorProtocol {
            let election: KeyValueElection
            var events: KeyValueWatch.AsyncIterator?
            var leader: KeyValueItem?
            /// The revision at which `leader` was last read.
            var revision: Revision = 0

            public mutating func next() async throws -> KeyValueItem?? {
                guard events != nil else {
                    try await begin()
                    return .some(leader)
                }
                let former = leader
                while leader == former {
                    do {
                        guard let event = try await events?.next() else { return .none }
                        try await follow(event)
                    } catch KeyValueError.Code.compacted {
                        try await begin()
                    }
                }
                return .some(leader)
            }

            private mutating func begin() async throws {
                let result = try await election.oldest()
                leader = result.items.first
                revision = result.revision
                events = election.store.watch(prefix: election.prefix, from: revision + 1).makeAsyncIterator()
            }

            private mutating func follow(_ event: KeyValueEvent) async throws {
                guard event.revision > revision, leader == nil || event.item.key == leader?.key else { return }
                switch event.kind {
                case .put: leader = event.item
                case .delete:
                    leader = try await election.oldest(at: event.revision).items.first
                    revision = event.revision
                }
            }
        }
    }
}
