import RaftClient
import RaftCore
import RaftKeyValue
import RaftProcesses

// The cases of the table. Each checks that the node has done the work, so that a fault cannot look like speed.
extension FilledNode {
    func rangeWithCount() async throws -> TableRow {
        let request = RangeRequest(.prefix(Array(Self.prefix.utf8)), limit: 1)
        var times: [Duration] = []
        for _ in 0..<200 {
            let start = ContinuousClock.now
            let result = try await store.range(request)
            times.append(start.duration(to: .now))
            try require(result.count == keys && result.items.count == 1, "a range has counted \(result.count) keys")
        }
        times.sort()
        return TableRow(
            "a range with limit 1, with the count of all keys", times[times.count / 2].inMilliseconds, unit: "ms",
            goal: .atMost(1), details: [("slowest_ms", times[times.count - 1].inMilliseconds)])
    }

    func readAll(clients: Int) async throws -> TableRow {
        let start = ContinuousClock.now
        let growth = try await growth {
            try await withThrowingDiscardingTaskGroup { group in
                for _ in 0..<clients {
                    group.addTask {
                        var count = 0
                        for try await page in try connect().store.pages(prefix: Self.prefix) {
                            count += page.items.count
                        }
                        try require(count == keys, "a client has read \(count) keys")
                    }
                }
            }
        }
        return TableRow(
            "\(clients) clients read everything at once", growth, unit: "MB more", goal: .atMost(100),
            details: [("duration_ms", start.duration(to: .now).inMilliseconds)])
    }

    /// Returns the megabytes that writes need while watchers of all keys, each with its own connection, do not read.
    func growth(slowWatchers count: Int, writes: Int) async throws -> Double {
        var watches: [KeyValueWatch.Updates.AsyncIterator] = []
        let growth = try await growth {
            let request = WatchRequest(.prefix(Array(Self.prefix.utf8)), withPrevious: true)
            for _ in 0..<count { watches.append(try await connect().store.begin(request)) }
            try await write(writes)
            try await waitUntilIdle()
        }
        if var watch = watches.last {
            var events = 0
            while events < writes, let update = try await watch.next() { events += update.events.count }
            try require(events == writes, "a slow watcher has got \(events) events")
        }
        return growth
    }

    /// Replaces all values, and compacts the old ones while a client puts.
    func compaction(seconds: Double) async throws -> TableRow {
        try await write(keys)
        try await waitUntilIdle()
        let usual = try await slowestPut(seconds: seconds) { true }
        let before = try await store.status()
        async let compacted: Void = store.compact(to: before.revision)
        var freed = 0
        let slowest = try await slowestPut(seconds: seconds) {
            freed = before.historyBytes - (try await store.status().historyBytes)
            return freed > before.historyBytes / 2
        }
        try await compacted
        return TableRow(
            "slowest put while the history is compacted", slowest.inMilliseconds, unit: "ms", goal: .atMost(50),
            details: [
                ("without_compaction_ms", usual.inMilliseconds), ("history_mb", Double(before.historyBytes) / 1e6),
            ]
        )
    }

    /// Puts a key again and again, until `isDone` and then for `seconds` more, and returns the longest latency.
    private func slowestPut(seconds: Double, after isDone: () async throws -> Bool) async throws -> Duration {
        let store = try connect().store
        // The first put also connects, and opens a session.
        try await store.put("probe", "")
        let probe = Task {
            var slowest = Duration.zero
            repeat {
                let start = ContinuousClock.now
                // A task of its own, so that the last put is not cancelled.
                _ = try await Task { try await store.put("probe", "") }.value
                slowest = max(slowest, start.duration(to: .now))
            } while !Task.isCancelled
            return slowest
        }
        defer { probe.cancel() }
        try await poll("the history is compacted", pause: .milliseconds(1)) { try await isDone() ? true : nil }
        try await Task.sleep(for: .seconds(seconds))
        probe.cancel()
        return try await probe.value
    }

    /// Gives each lease a key. One command renews them all, so that they have the same deadline.
    func leases(_ count: Int) async throws -> TableRow {
        let cluster = try connect().makeSession().machine(KeyValueMachine.self)
        let timeToLive = Duration.seconds(2) + .microseconds(100) * count
        let leases = (1...count).map { LeaseID(rawValue: Int64($0)) }
        var end = ContinuousClock.now
        for first in stride(from: 0, to: count, by: 250) {
            try await withThrowingDiscardingTaskGroup { group in
                for lease in leases[first...].prefix(250) {
                    group.addTask {
                        _ = try await cluster.propose(.grant(lease, timeToLive: timeToLive))
                        _ = try await cluster.propose(.put(key: Array("lease-\(lease)".utf8), value: [], lease: lease))
                    }
                }
            }
            // No lease may end before this time, so the delay from here on is an upper bound.
            end = .now + timeToLive
            _ = try await cluster.propose(.keepAlive(Array(leases.prefix(first + 250))))
        }
        try require(try await store.status().keys == keys + count, "leases have expired before the last was granted")
        var first: ContinuousClock.Instant?
        try await poll("all leases have expired", within: timeToLive + .seconds(120), pause: .milliseconds(2)) {
            let status = try await store.status()
            if status.leases < count, first == nil { first = .now }
            return status.leases == 0 && status.keys == keys ? true : nil
        }
        return TableRow(
            "\(Double(count).grouped) leases end together", end.duration(to: .now).inMilliseconds, unit: "ms late",
            goal: .atMost(1000), details: [("first_ms", end.duration(to: first ?? .now).inMilliseconds)])
    }

    /// Compares the puts of 64 clients with and without watches. Half of these wait for a key, and half for a prefix.
    func idleWatches(_ count: Int, seconds: Double) async throws -> TableRow {
        var puts = (with: 0.0, without: 0.0)
        // The first puts replace large values, which is other work.
        _ = try await put(clients: 64, seconds: seconds / 2)
        // In this order, a node that gets slower or faster favours neither side.
        for hasWatches in [false, true, true, false] {
            let done = try await withIdleWatches(hasWatches ? count : 0) {
                try await waitUntilIdle()
                return Double(try await put(clients: 64, seconds: seconds).count) / seconds / 2
            }
            if hasWatches { puts.with += done } else { puts.without += done }
        }
        return TableRow(
            "\(Double(count).grouped) idle watches of other keys", puts.with / puts.without, unit: "× the writes",
            goal: .atLeast(0.9), details: [("with_watches_puts_s", puts.with), ("without_puts_s", puts.without)])
    }

    private func withIdleWatches(_ count: Int, _ body: () async throws -> Double) async throws -> Double {
        let clients = try (0..<10).map { _ in try connect() }
        let stores = clients.map(\.store)
        let result = try await withThrowingTaskGroup(of: Void.self) { group in
            for number in 0..<count {
                // Each lies between two keys that are written.
                let key = Load.key(number % Self.parameters.keys) + Array("/\(number)/".utf8)
                nonisolated(unsafe) var watch = try await stores[number % stores.count].begin(
                    WatchRequest(number % 2 == 0 ? .key(key) : .prefix(key)))
                group.addTask {
                    // Safe: only this task uses the iterator from here on.
                    let update = try? await watch.next()
                    try require(Task.isCancelled, "an idle watch has ended, or has got \(String(describing: update))")
                }
            }
            let result = try await body()
            group.cancelAll()
            try await group.waitForAll()
            return result
        }
        for client in clients { await client.close() }
        return result
    }

    private func require(_ holds: Bool, _ failure: @autoclosure () -> String) throws(BenchError) {
        if !holds { throw BenchError(failure()) }
    }
}

extension RaftClient {
    var store: KeyValueStore { KeyValueStore(makeSession().machine(KeyValueMachine.self)) }
}

extension KeyValueStore {
    /// Returns a watch that the node has created.
    fileprivate func begin(_ request: WatchRequest) async throws -> KeyValueWatch.Updates.AsyncIterator {
        var updates = watch(request).updates.makeAsyncIterator()
        _ = try await updates.next()
        return updates
    }
}

extension Duration {
    fileprivate var inMilliseconds: Double { self / .milliseconds(1) }
}
