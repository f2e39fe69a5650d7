#if Etcd
/// The node's metrics under the names and labels that etcd's dashboard and alerts use.
struct EtcdMetrics: Sendable {
    private enum Kind { case gauge, counter, histogram }

    /// A line of Prometheus' text format.
    private struct Sample {
        var labels: [Substring: Substring] = [:]
        var value: Substring

        var count: UInt64 { UInt64(value) ?? 0 }
    }

    /// The series of etcd that have the value of one of ours.
    private static let table: [(name: String, kind: Kind, source: String)] = [
        ("etcd_server_leader_changes_seen_total", .counter, "raft_leader_changes_total"),
        ("etcd_server_proposals_committed_total", .gauge, "raft_commit_index"),
        ("etcd_server_proposals_applied_total", .gauge, "raft_applied_index"),
        ("etcd_server_proposals_pending", .gauge, "raft_pending_proposals"),
        ("etcd_server_quota_backend_bytes", .gauge, "keyvalue_size_limit_bytes"),
        ("etcd_mvcc_db_total_size_in_bytes", .gauge, "keyvalue_size_bytes"),
        ("etcd_mvcc_db_total_size_in_use_in_bytes", .gauge, "keyvalue_size_bytes"),
        ("etcd_mvcc_put_total", .counter, "keyvalue_puts_total"),
        ("etcd_debugging_mvcc_keys_total", .gauge, "keyvalue_keys"),
        ("etcd_debugging_mvcc_current_revision", .gauge, "keyvalue_revision"),
        ("etcd_debugging_mvcc_compact_revision", .gauge, "keyvalue_compacted_revision"),
        ("etcd_debugging_mvcc_watcher_total", .gauge, "raft_gateway_watches"),
        ("etcd_disk_wal_fsync_duration_seconds", .histogram, "raft_storage_commit_seconds"),
        ("etcd_network_peer_round_trip_time_seconds", .histogram, "raft_peer_round_trip_seconds"),
        ("etcd_network_peer_sent_bytes_total", .counter, "raft_transport_sent_bytes_total"),
        ("etcd_network_peer_received_bytes_total", .counter, "raft_transport_received_bytes_total"),
        ("etcd_network_peer_sent_failures_total", .counter, "raft_transport_dropped_messages_total"),
        ("etcd_network_client_grpc_sent_bytes_total", .counter, "raft_gateway_sent_bytes_total"),
        ("etcd_network_client_grpc_received_bytes_total", .counter, "raft_gateway_received_bytes_total"),
        ("grpc_server_started_total", .counter, "raft_gateway_calls_started_total"),
        ("grpc_server_handling_seconds", .histogram, "raft_gateway_call_seconds"),
        ("process_start_time_seconds", .gauge, "process_start_time_seconds"),
        ("process_cpu_seconds_total", .counter, "process_cpu_seconds_total"),
        ("process_resident_memory_bytes", .gauge, "process_resident_memory_bytes"),
        ("process_open_fds", .gauge, "process_open_fds"),
        ("process_max_fds", .gauge, "process_max_fds"),
    ]

    /// The labels of each call of gRPC, by its name in our series.
    private static let labelsOfCalls = Dictionary(
        uniqueKeysWithValues: Route.grpcCalls.map { method, path in
            let parts = path.split(separator: "/")
            let type = method.takesStream ? "bidi_stream" : method.givesStream ? "server_stream" : "unary"
            return (path[...], #"grpc_method="\#(parts[1])",grpc_service="\#(parts[0])",grpc_type="\#(type)""#)
        })

    /// The text for `/metrics`.
    private(set) var page = ""
    var stateDiverged: Bool { self["raft_state_diverged"].first?.count == 1 }

    private var samples: [Substring: [Sample]] = [:]
    private subscript(name: String) -> [Sample] { samples[name[...]] ?? [] }

    /// - Parameters:
    ///   - text: The node's metrics in Prometheus' text format.
    ///   - keepsOwnSeries: Whether the page has the series that have the same name in `text`.
    init(of text: String, keepsOwnSeries: Bool = true) {
        for line in text.utf8.split(separator: UInt8(ascii: "\n")) where line.first != UInt8(ascii: "#") { read(line) }
        for (name, kind, source) in Self.table where keepsOwnSeries || name != source {
            let suffixes = kind == .histogram ? ["_bucket", "_sum", "_count"] : [""]
            write(name, kind, from: source, lines: suffixes.flatMap { Self.lines(of: self[source + $0], suffix: $0) })
        }
        let hasLeader = self["raft_leader_id"].map { Sample(value: $0.value == "0" ? "0" : "1") }
        write("etcd_server_has_leader", .gauge, from: "raft_leader_id", lines: Self.lines(of: hasLeader))
        let isLeader = self["raft_role"].filter { $0.labels["role"] == "leader" }
        write("etcd_server_is_leader", .gauge, from: "raft_role", lines: Self.lines(of: isLeader))
        let isLearner = self["raft_role"].filter { $0.labels["role"] == "learner" }
        write("etcd_server_is_learner", .gauge, from: "raft_role", lines: Self.lines(of: isLearner))
        if let node = self["raft_info"].first?.labels["node"].flatMap({ UInt64($0) }) {
            write(
                "etcd_server_id", .gauge, from: "raft_info", lines: [#"{server_id="\#(String(node, radix: 16))"} 1\#n"#]
            )
            write(
                "etcd_server_version", .gauge, from: "version of etcd's API",
                lines: [#"{server_version="\#(EtcdGateway.version)"} 1\#n"#])
        }
        let failed = zip(self["raft_proposals_rejected_total"], self["raft_proposals_unknown_total"])
        write(
            "etcd_server_proposals_failed_total", .counter,
            from: "raft_proposals_rejected_total and raft_proposals_unknown_total",
            lines: Self.lines(of: failed.map { Sample(value: "\($0.count &+ $1.count)") }))
        write(
            "grpc_server_handled_total", .counter, from: "raft_gateway_calls_total and raft_gateway_errors_total",
            lines: Self.lines(of: callsByCode))
    }

    private var callsByCode: [Sample] {
        self["raft_gateway_calls_total"].flatMap { calls -> [Sample] in
            let errors = self["raft_gateway_errors_total"].filter { $0.labels["method"] == calls.labels["method"] }
            var successes = calls
            successes.labels["code"] = "OK"
            successes.value = "\(errors.reduce(calls.count) { $0 &- $1.count })"
            return [successes] + errors
        }
    }

    /// Reads a sample. The labels that are used are numbers or constants, so they need no unescaping.
    private mutating func read(_ line: Substring.UTF8View) {
        let words = line.split { #"{=",} "#.utf8.contains($0) }.map { Substring($0) }
        guard let name = words.first, let value = words.last else { return }
        var sample = Sample(value: value)
        // From the end, because only a first label may be empty or contain separators: the name of the cluster.
        for index in stride(from: words.count - 3, through: 1, by: -2) where sample.labels[words[index]] == nil {
            sample.labels[words[index]] = words[index + 1]
        }
        if sample.labels["gateway", default: "etcd"] == "etcd" { samples[name, default: []].append(sample) }
    }

    /// Returns samples with etcd's labels, and without a name. Requests for pages are left out.
    private static func lines(of samples: [Sample], suffix: String = "") -> [String] {
        samples.compactMap { sample in
            var labels: [String] = []
            if let code = sample.labels["code"] {
                labels.append(#"grpc_code="\#(code == "OK" ? "OK" : EtcdError.nameInGo(ofCode: String(code)))""#)
            }
            if let method = sample.labels["method"] {
                guard let known = labelsOfCalls[method] else { return nil }
                labels.append(known)
            }
            if let peer = sample.labels["peer"].flatMap({ UInt64($0) }) {
                labels.append(#"To="\#(String(peer, radix: 16))""#)
            }
            if let bound = sample.labels["le"] { labels.append(#"le="\#(bound)""#) }
            return suffix + (labels.isEmpty ? "" : "{\(labels.joined(separator: ","))}") + " \(sample.value)\n"
        }
    }

    private mutating func write(_ name: String, _ kind: Kind, from source: String, lines: [String]) {
        guard !lines.isEmpty else { return }
        page += "# HELP \(name) From the node's \(source).\n# TYPE \(name) \(kind)\n"
        for line in lines { page += name + line }
    }
}
#endif
