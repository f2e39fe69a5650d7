public import RaftCore

extension KeyValueMachine {
    /// The values of ``status``, as metrics whose names begin with `keyvalue_`. A store that is full, or nearly so,
    /// reports a problem.
    public var metrics: [StateMachineMetric] {
        let status = status
        let limit = status.limits.sizeBytes > 0 ? status.limits.sizeBytes : nil
        func metric(
            _ name: String, _ value: some BinaryInteger, meaning: String, gauge: StateMachineMetric.Gauge? = nil,
            problem: RaftProblem? = nil
        ) -> StateMachineMetric {
            StateMachineMetric("keyvalue_" + name, Double(value), meaning: meaning, gauge: gauge, problem: problem)
        }
        return [
            metric("keys", status.keys, meaning: "Keys at the current revision", gauge: .init("keys")),
            metric("leases", status.leases, meaning: "Active leases", gauge: .init("leases")),
            metric("revision", status.revision, meaning: "The current revision"),
            metric(
                "compacted_revision", status.compactedRevision,
                meaning: "The oldest revision that can be read and watched, 0 if nothing was compacted"),
            metric(
                "size_bytes", status.bytes, meaning: "Size of keys, history and leases, as the limit counts it",
                gauge: .init("size", limit: limit, isInMemory: state.keys.values.isInMemory), problem: status.problem),
            StateMachineMetric(
                "keyvalue_size_limit_bytes", limit.map { Double($0) } ?? .infinity,
                meaning: "Size above which puts and grants are refused, +Inf without a limit"),
            metric("history_bytes", status.historyBytes, meaning: "Size of replaced and deleted versions"),
            StateMachineMetric(
                "keyvalue_puts_total", Double(state.keys.putCount),
                meaning: "Puts that the node has applied since it loaded its state"),
        ]
    }
}

extension KeyValueStatus {
    fileprivate var problem: RaftProblem? {
        let advice = "delete keys, or raise the limit with raftctl store limits --size"
        if isOverLimit {
            return RaftProblem(
                "the key-value store is full, so puts and new leases fail", advice: advice, severity: .critical)
        }
        // The history does not count, because the store compacts it when it needs the space.
        let present = bytes - historyBytes
        guard limits.sizeBytes > 0, present > limits.sizeBytes - limits.sizeBytes / 5 else { return nil }
        return RaftProblem(
            "the key-value store is nearly full: its keys take \(present * 100 / limits.sizeBytes)% of its limit",
            advice: advice)
    }
}
