#if SQLite
public import RaftCore

// A refused call throws a `RaftError` whose `refusal(as: SQLError.self)` has the reason.
extension Replicated where Machine == SQLiteMachine {
    /// Runs statements as one transaction, at the time of this host's wall clock. Returns a result for each.
    ///
    /// A retry with the same `idempotencyKey` gets the results of the first attempt, and runs nothing.
    @discardableResult
    public func execute(
        _ statements: [SQLStatement], idempotencyKey: String? = nil
    ) async throws(RaftError) -> [SQLResult] {
        try await propose(SQLBatch(statements), idempotencyKey: idempotencyKey)
    }

    /// Runs a statement as one transaction. If the text has several, this returns the result of the last one.
    @discardableResult
    public func execute(
        _ sql: String, _ parameters: [SQLValue] = [], named: [String: SQLValue] = [:], idempotencyKey: String? = nil
    ) async throws(RaftError) -> SQLResult {
        try await execute([SQLStatement(sql, parameters, named: named)], idempotencyKey: idempotencyKey).last
            ?? SQLResult()
    }

    /// Runs a statement that only reads, on one member. It adds nothing to the log.
    public func query(
        _ sql: String, _ parameters: [SQLValue] = [], named: [String: SQLValue] = [:],
        guarantee: ReadGuarantee = .linearizable
    ) async throws(RaftError) -> SQLResult {
        try await query([SQLStatement(sql, parameters, named: named)], guarantee).last ?? SQLResult()
    }
}
#endif
