// Metrics that only a node of `RaftDaemon` has.
extension Metric {
    package static let startTime = Metric(
        "process_start_time_seconds", .gauge, in: "seconds", from: .node,
        meaning: "Start time of the node, in seconds since 1970")
    package static let clientConnections = Metric(
        "raft_client_connections", .gauge, in: "connections", from: .node, meaning: "Open client connections")
    package static let clientConnectionsAccepted = Metric(
        "raft_client_connections_accepted_total", .counter, in: "connections", from: .node,
        meaning: "Client connections that were accepted, including those that were refused later")
    package static let clientConnectionsRefused = Metric(
        "raft_client_connections_refused_total", .counter, in: "connections", from: .node,
        meaning: "Client connections that were refused")
    package static let clientRequests = Metric(
        "raft_client_requests_total", .counter, in: "requests", labels: ["request", "outcome"], from: .node,
        meaning: "Answered client requests, by outcome: done, rejected, unknown, or refused by the state machine")
    package static let clientRequestsRelayed = Metric(
        "raft_client_requests_relayed_total", .counter, in: "requests", from: .node,
        meaning: "Client requests that this node did not serve itself, but relayed to the leader")
    package static let traceRecordsDropped = Metric(
        "raft_trace_records_dropped_total", .counter, in: "records", from: .node,
        meaning: "Trace records that the sink has dropped, if it counts them")
    package static let certificateExpiry = Metric(
        "raft_certificate_expiry_seconds", .gauge, in: "seconds", from: .node,
        meaning: "Time until the node's certificate or an authority in use expires, negative afterwards; missing "
            + "without TLS")
}
