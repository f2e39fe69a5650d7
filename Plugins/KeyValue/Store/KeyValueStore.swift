public import RaftCore

/// The keys, leases and locks of a cluster that runs the key-value store, from a member or from a client.
///
/// ```swift
/// let store = KeyValueStore(raft)
/// try await store.put("message", "hello")
/// print(try await store.get("message")?.text ?? "missing")
/// ```
///
/// Calls throw two types of errors. A ``KeyValueError`` says that the store has rejected the request, and that nothing
/// has changed. A `RaftError` says that the cluster has not answered; its `outcome` says whether a change may still
/// happen. Any task may use a store, and copies are cheap.
public struct KeyValueStore: Sendable {
    let cluster: any Replicated<KeyValueMachine>
    let clock: ElapsedClock
    private(set) var guarantee = ReadGuarantee.linearizable

    /// Creates the store of a node, of a `TestCluster`, or of a client's session.
    ///
    /// - Parameter clock: The clock by which holders of locks count their leases. It must run on while the host is
    ///   suspended, as the default does. Tests pass a simulated one.
    public init(_ cluster: some Replicated<KeyValueMachine>, clock: some Clock<Duration> = ContinuousClock()) {
        self.cluster = cluster
        self.clock = ElapsedClock(clock)
    }

    /// Returns this store with another guarantee for its reads. The default is `linearizable`, and locks always use it.
    public func reading(_ guarantee: ReadGuarantee) -> KeyValueStore {
        var store = self
        store.guarantee = guarantee
        return store
    }

    // MARK: Reading

    /// Returns the item of a key, or nil if the key does not exist.
    /// - Parameter revision: A past revision to read at; nil for the present one.
    public func get(_ key: some KeyValueBytes, at revision: Revision? = nil) async throws -> KeyValueItem? {
        try await page(RangeRequest(.key(key.keyValueBytes), revision: revision ?? 0)).items.first
    }

    /// Returns all items whose keys begin with `prefix`, in order and at one revision.
    ///
    /// They are all in memory at once. To read many, use ``pages(prefix:at:)``.
    public func get(prefix: some KeyValueBytes, at revision: Revision? = nil) async throws -> RangeResult {
        try await range(RangeRequest(.prefix(prefix.keyValueBytes), revision: revision ?? 0))
    }

    /// Returns all items that a request asks for, at one revision, however many pages they fill.
    public func range(_ request: RangeRequest) async throws -> RangeResult {
        var whole: RangeResult?
        for try await page in pages(request) {
            if whole == nil { whole = page } else { whole?.items += page.items }
            whole?.more = page.more
        }
        guard let whole else { throw RaftError.unexpectedReply }
        return whole
    }

    /// Returns the items whose keys begin with `prefix`, page by page and at one revision.
    public func pages(prefix: some KeyValueBytes, at revision: Revision? = nil) -> KeyValuePages {
        pages(RangeRequest(.prefix(prefix.keyValueBytes), revision: revision ?? 0))
    }

    /// Returns the items that a request asks for, page by page and at one revision.
    public func pages(_ request: RangeRequest) -> KeyValuePages { KeyValuePages(store: self, request: request) }

    /// Returns the number of keys that begin with `prefix`.
    public func count(prefix: some KeyValueBytes, at revision: Revision? = nil) async throws -> Int {
        try await page(RangeRequest(.prefix(prefix.keyValueBytes), revision: revision ?? 0, countOnly: true)).count
    }

    // MARK: Writing

    /// Sets the value and the lease of a key.
    /// - Parameter lease: The lease whose end deletes the key. Nil detaches the key from the lease that it had.
    /// - Returns: The revision of the change.
    @discardableResult
    public func put(
        _ key: some KeyValueBytes, _ value: some KeyValueBytes, lease: LeaseID? = nil
    ) async throws -> Revision {
        let output = try await propose(.put(key: key.keyValueBytes, value: value.keyValueBytes, lease: lease))
        guard case .put(let result) = output else { throw RaftError.unexpectedReply }
        return result.revision
    }

    /// Deletes a key.
    /// - Returns: Whether the key existed.
    @discardableResult
    public func delete(_ key: some KeyValueBytes) async throws -> Bool {
        try await delete(DeleteRequest(.key(key.keyValueBytes))).deleted > 0
    }

    /// Deletes all keys that begin with `prefix`, in one revision. An empty prefix deletes every key.
    /// - Returns: The number of deleted keys.
    @discardableResult
    public func delete(prefix: some KeyValueBytes) async throws -> Int {
        try await delete(DeleteRequest(.prefix(prefix.keyValueBytes))).deleted
    }

    /// Deletes the keys of a span, in one revision.
    @discardableResult
    public func delete(_ request: DeleteRequest) async throws -> DeleteResult {
        guard case .delete(let result) = try await propose(.delete(request)) else { throw RaftError.unexpectedReply }
        return result
    }

    /// Runs `success` if all comparisons hold, and `failure` otherwise, as one atomic step.
    ///
    /// ```swift
    /// let result = try await store.transaction(if: [.missing("owner")], then: [.put("owner", "ada")])
    /// ```
    @discardableResult
    public func transaction(
        if comparisons: [KeyValueComparison] = [], then success: [KeyValueOperation] = [],
        else failure: [KeyValueOperation] = []
    ) async throws -> TransactionResult {
        try await transaction(KeyValueTransaction(if: comparisons, then: success, else: failure))
    }

    /// Runs a transaction. If it has only ranges, it is a read, and writes nothing to the log.
    @discardableResult
    public func transaction(_ transaction: KeyValueTransaction) async throws -> TransactionResult {
        if transaction.isReadOnly {
            if case .transaction(let result) = try await query(.transaction(transaction)) { return result }
        } else if case .transaction(let result) = try await propose(.transaction(transaction)) {
            return result
        }
        throw RaftError.unexpectedReply
    }

    // MARK: History and limits

    /// Returns the revision, the size and the limits of the store.
    public func status() async throws -> KeyValueStatus {
        guard case .status(let status) = try await query(.status) else { throw RaftError.unexpectedReply }
        return status
    }

    /// Discards the history before `revision`. That revision can still be read and watched.
    public func compact(to revision: Revision) async throws { _ = try await propose(.compact(revision)) }

    /// Replaces the size limit of the store and the rules for its automatic compaction, on all members.
    ///
    /// A client needs the role `operate`.
    public func setLimits(_ limits: KeyValueLimits) async throws { _ = try await propose(.setLimits(limits)) }

    // MARK: Requests

    func page(_ request: RangeRequest) async throws -> RangeResult {
        guard case .range(let result) = try await query(.range(request)) else { throw RaftError.unexpectedReply }
        return result
    }

    func propose(_ command: KeyValueCommand) async throws -> KeyValueOutput {
        do {
            return try await cluster.propose(command)
        } catch {
            let lacksSpace = error.code == .diskFull && error.outcome == .rejected && command.addsData
            throw lacksSpace ? KeyValueError(.storeFull, error.message) : error.refusalOrSelf
        }
    }

    func query(_ query: KeyValueQuery) async throws -> KeyValueAnswer {
        do { return try await cluster.query(query, guarantee) } catch { throw error.refusalOrSelf }
    }
}

extension RaftError {
    /// The error for the caller of a store: the value of a rejection, or else this error.
    var refusalOrSelf: any Error { refusal(as: KeyValueError.self) ?? self }

    static var unexpectedReply: RaftError {
        RaftError(
            .protocolBroken, "the reply does not match the request; check that the cluster runs the key-value store",
            outcome: .unknown)
    }
}

extension KeyValueError.Code {
    /// Returns whether `error` is a ``KeyValueError`` with this code, so that you can write `catch
    /// KeyValueError.Code.compacted`.
    public static func ~= (code: Self, error: any Error) -> Bool { (error as? KeyValueError)?.code == code }
}
