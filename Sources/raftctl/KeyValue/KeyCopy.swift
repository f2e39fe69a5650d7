import RaftKeyValue

/// Writes items to a store in batches, each of which is one transaction.
struct KeyCopy {
    struct Counts: Equatable {
        /// The number of keys in the source.
        var total = 0
        var written = 0
        /// The keys that were skipped because the destination has them, and because they have a lease.
        var existing = 0
        var leased = 0

        var done: Int { written + existing + leased }
    }

    private let store: KeyValueStore
    private let overwrites: Bool
    private let includesLeased: Bool
    private let isDryRun: Bool
    /// The bounds of a batch. A single item may be larger.
    private let maximumCount: Int
    private let maximumBytes: Int

    init(to store: KeyValueStore, limits: KeyValueLimits, overwrites: Bool, includesLeased: Bool, isDryRun: Bool) {
        self.store = store
        self.overwrites = overwrites
        self.includesLeased = includesLeased
        self.isDryRun = isDryRun
        // A nested transaction has the operations that its parent leaves.
        maximumCount = min(max(1, limits.operations - 1), 300)
        maximumBytes = min(limits.requestBytes / 2, 512 << 10)
    }

    /// Copies all pages.
    /// - Parameters:
    ///   - readsFirst: Whether to read all pages into memory before the first write.
    ///   - counts: The progress, which is valid after an error too.
    ///   - onBatch: Gets the progress after each batch, and the keys that it has written.
    func run(
        _ pages: KeyValuePages, readsFirst: Bool, counts: inout Counts, onBatch: (Counts, [[UInt8]]) throws -> Void
    ) async throws {
        var held: [RangeResult] = []
        for try await page in pages {
            if readsFirst { held.append(page) } else { try await copy(page) }
        }
        for page in held { try await copy(page) }

        func copy(_ page: RangeResult) async throws {
            // Only the first page counts all keys.
            counts.total = max(counts.total, page.count)
            var rest = page.items.filter { includesLeased || $0.lease == nil }[...]
            counts.leased += page.items.count - rest.count
            while !rest.isEmpty {
                let batch = firstBatch(of: rest)
                rest = rest.dropFirst(batch.count)
                let keys = zip(batch, try await write(batch)).filter(\.1).map(\.0.key)
                counts.written += keys.count
                counts.existing += batch.count - keys.count
                try onBatch(counts, keys)
            }
        }
    }

    private func firstBatch(of items: ArraySlice<KeyValueItem>) -> ArraySlice<KeyValueItem> {
        var bytes = 0
        let fitting = items.prefix(maximumCount).prefix { item in
            bytes += 2 * item.key.count + item.value.count + KeyValueLimits.versionOverhead
            return bytes <= maximumBytes
        }
        return fitting.isEmpty ? items.prefix(1) : fitting
    }

    /// Returns for each item whether it was written. Without the puts of a dry run, the transaction is a read.
    private func write(_ items: ArraySlice<KeyValueItem>) async throws -> [Bool] {
        let steps = items.map { item in
            KeyValueTransaction(
                if: overwrites ? [] : [KeyValueComparison(.key(item.key), .equal, to: .version(0))],
                then: isDryRun ? [] : [.put(key: item.key, value: item.value)])
        }
        if steps.count == 1 { return [try await store.transaction(steps[0]).succeeded] }
        return try await store.transaction(then: steps.map { .transaction($0) }).results.map { result in
            guard case .transaction(let step) = result else { throw Failure.unexpectedAnswer }
            return step.succeeded
        }
    }
}
