// Estimates of the work of requests, in visited keys. They decide whether a command is rejected, so they depend only on
// the content of the store, and never on the shape of its tree.

extension KeySpace {
    /// The bytes whose reading or copying counts as one visit.
    static var bytesPerVisit: Int { 256 }

    /// The work of deleting a key and restoring it, if its transaction is rolled back.
    static var workOfUndoneDelete: Int { 4 }

    /// Returns the work of reading a value, beyond the visit of its key. A long one may take a system call.
    static func work(ofReading length: Int) -> Int {
        length <= KeyVersion.inlineBytes ? 0 : 16 + length / bytesPerVisit
    }

    /// Returns the work of a comparison. Stops to add when it is above `limit`.
    func work(of comparison: KeyValueComparison, limit: Int) -> Int {
        var work = comparison.span.isSingleKey ? 1 : count(comparison.span)
        guard case .value = comparison.target, work <= limit else { return work }
        scan(comparison.span) { version in
            let length = version.header.length
            if comparison.readsValue(ofLength: length) { work += Self.work(ofReading: length) }
            return work <= limit
        }
        return work
    }

    /// Returns the work of a delete that is rolled back. Stops to add when it is above `limit`.
    func work(ofUndoing delete: DeleteRequest, limit: Int) -> Int {
        var work = Self.workOfUndoneDelete * count(delete.span)
        guard work <= limit else { return work }
        scan(delete.span) { version in
            work += version.row.key.count / Self.bytesPerVisit
            return work <= limit
        }
        return work
    }

    /// Returns the work of a range beyond that of its result. Stops to add when it is above `limit`.
    func work(of range: RangeRequest, limit: Int) -> Int {
        guard !range.span.isSingleKey else { return 1 }
        let isPast = range.revision > 0 && range.revision < pendingRevision
        guard isPast || range.visitsAllKeys else { return 1 }
        // Each later change may have removed a key of the span, or lengthens the search for a version.
        var work = count(range.span) + (isPast ? history.end - history.position(of: range.revision + 1) : 0)
        guard range.sortTarget == .value, !range.countOnly, work <= limit else { return work }
        scan(range.span, at: isPast ? range.revision : .max) { version in
            work += Self.work(ofReading: version.header.length)
            return work <= limit
        }
        return work
    }
}

extension KeyValueMachine {
    /// The most work of a query that is not slow.
    static var quickWork: Int { 256 }

    /// The most values that a query reads from files if it is not slow.
    private static var quickReads: Int { 8 }

    /// Returns whether a query may visit more than a few hundred keys or leases, or ``readsManyFiles(_:)``.
    public func isSlow(_ query: KeyValueQuery) -> Bool { visitsManyKeys(query) || readsManyFiles(query) }

    /// Returns whether a query may read more than 8 values from files. Members may differ in that.
    ///
    /// It looks at a few hundred keys at most, and returns true if they do not decide it.
    public func readsManyFiles(_ query: KeyValueQuery) -> Bool {
        guard state.keys.values.isInFile(1) else { return false }
        var reads = 0
        var visits = 0
        var isQuick: Bool { reads <= Self.quickReads && visits <= Self.quickWork }
        func visit(_ range: RangeRequest) {
            guard isQuick, !range.countOnly, !range.keysOnly || range.sortTarget == .value else { return }
            var rest = range.limit > 0 && !range.visitsAllKeys ? range.limit : .max
            // In the past, a scan also passes over keys that it does not show.
            if range.revision > 0 { visits += state.keys.work(of: range, limit: Self.quickWork) - 1 }
            guard isQuick else { return }
            let revision = range.revision > 0 ? range.revision : .max
            state.keys.scan(range.span, at: revision, isDescending: range.isDescending) { version in
                if version.inlineValue == nil, state.keys.values.isInFile(version.header.position) { reads += 1 }
                visits += 1
                rest -= 1
                return rest > 0 && isQuick
            }
        }
        func visit(_ transaction: KeyValueTransaction) {
            for comparison in transaction.comparisons {
                if case .value = comparison.target { visit(RangeRequest(comparison.span)) }
            }
            for operation in transaction.success + transaction.failure {
                if case .range(let range) = operation { visit(range) }
                if case .transaction(let inner) = operation { visit(inner) }
            }
        }
        if case .range(let range) = query, !range.span.isSingleKey { visit(range) }
        if case .transaction(let transaction) = query { visit(transaction) }
        return !isQuick
    }

    /// Returns whether the result of a range fits one page, and takes no more work than a page of short keys.
    ///
    /// It reads no value, and returns false if the keys and the lengths of the values do not decide it.
    public func isShort(_ range: RangeRequest) throws -> Bool {
        try range.span.validate()
        try state.keys.check(readable: range.revision)
        let keys = KeyValueLimits.pageBytes / KeyValueLimits.versionOverhead
        guard state.keys.work(of: range, limit: keys) <= keys else { return false }
        guard !range.countOnly else { return true }
        var rest = range.limit > 0 && !range.visitsAllKeys ? range.limit : .max
        var bytes = 0
        let revision = range.revision > 0 ? range.revision : .max
        state.keys.scan(range.span, at: revision, isDescending: range.isDescending) { version in
            bytes += range.keysOnly ? version.sizeOfKey : version.size
            rest -= 1
            return rest > 0 && bytes <= KeyValueLimits.pageBytes
        }
        return bytes <= KeyValueLimits.pageBytes
    }

    /// Returns whether a query may visit more than a few hundred keys or leases. All members agree in that.
    func visitsManyKeys(_ query: KeyValueQuery) -> Bool {
        switch query {
        case .range(let range): !range.span.isSingleKey && work(of: range) > Self.quickWork
        case .transaction(let transaction): work(of: transaction) > Self.quickWork
        case .lease(let id, let withKeys): withKeys && state.leases.keyCount(of: id) > Self.quickWork
        case .leases: state.leases.count > Self.quickWork
        case .status, .watch: false
        }
    }

    /// Returns the work of a range with its result.
    private func work(of range: RangeRequest) -> Int {
        // The search for an old version of one key takes at most some hundred steps.
        guard !range.span.isSingleKey else { return range.revision > 0 ? 16 : 1 }
        let items = range.countOnly ? 0 : min(state.keys.count(range.span), range.limit > 0 ? range.limit : .max)
        return items + state.keys.work(of: range, limit: Self.quickWork)
    }

    /// Returns the work of both branches of a transaction. Stops to add when it is slow.
    private func work(of transaction: KeyValueTransaction) -> Int {
        var sum = 0
        for comparison in transaction.comparisons where sum <= Self.quickWork {
            sum += state.keys.work(of: comparison, limit: Self.quickWork)
        }
        for operation in transaction.success + transaction.failure where sum <= Self.quickWork {
            switch operation {
            case .range(let range): sum += work(of: range)
            case .transaction(let inner): sum += work(of: inner)
            case .put, .delete: break
            }
        }
        return sum
    }
}
