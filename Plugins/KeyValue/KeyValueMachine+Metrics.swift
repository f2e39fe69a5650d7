public import RaftCore

extension KeyValueMachine {
    /// The numbers of ``status``, as gauges whose names begin with `keyvalue_`.
    public var metrics: [StateMachineMetric] {
        let status = status
        func gauge(_ name: String, _ value: some BinaryInteger, meaning: String) -> StateMachineMetric {
            StateMachineMetric("keyvalue_" + name, Double(value), meaning: meaning)
        }
        return [
            gauge("keys", status.keys, meaning: "Keys at the present revision"),
            gauge("leases", status.leases, meaning: "Leases that have not ended"),
            gauge("revision", status.revision, meaning: "The present revision"),
            gauge(
                "compacted_revision", status.compactedRevision,
                meaning: "The oldest revision that can be read and watched, 0 if nothing was compacted"),
            gauge("size_bytes", status.bytes, meaning: "Size of keys, history and leases, as the limit counts it"),
            StateMachineMetric(
                "keyvalue_size_limit_bytes", status.limits.sizeBytes > 0 ? Double(status.limits.sizeBytes) : .infinity,
                meaning: "Size above which puts and grants are refused, +Inf without a limit"),
            gauge("history_bytes", status.historyBytes, meaning: "Size of replaced and deleted versions"),
        ]
    }
}
