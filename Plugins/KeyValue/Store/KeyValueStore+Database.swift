public import RaftCore

extension KeyValueStore {
    /// Creates the store of a node or a `TestCluster` that keeps its values on disk.
    /// - Parameter clock: The clock by which holders of locks count their leases.
    public init(_ cluster: some Replicated<KeyValueDatabase>, clock: some Clock<Duration> = ContinuousClock()) {
        self.init(ReplicatedDatabase(base: cluster), clock: clock)
    }
}

/// A cluster with a database, as one with the state machine in memory. Both have the same commands and queries.
private struct ReplicatedDatabase<Base: Replicated<KeyValueDatabase>>: Replicated {
    typealias Machine = KeyValueMachine

    let base: Base

    func propose(_ command: KeyValueCommand) async throws(RaftError) -> KeyValueOutput {
        try await base.propose(command)
    }

    func propose(_ command: KeyValueCommand, idempotencyKey: String?) async throws(RaftError) -> KeyValueOutput {
        try await base.propose(command, idempotencyKey: idempotencyKey)
    }

    func propose(batch commands: [KeyValueCommand]) async throws(RaftError) -> [Result<KeyValueOutput, RaftError>] {
        try await base.propose(batch: commands)
    }

    func query(_ query: KeyValueQuery, _ guarantee: ReadGuarantee) async throws(RaftError) -> KeyValueAnswer {
        try await base.query(query, guarantee)
    }

    func stream(_ query: KeyValueQuery, _ guarantee: ReadGuarantee) -> RaftStream<KeyValueAnswer> {
        base.stream(query, guarantee)
    }

    func logTime() async throws(RaftError) -> Duration { try await base.logTime() }
}
