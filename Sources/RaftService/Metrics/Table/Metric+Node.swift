// Metrics that only a node of `RaftDaemon` has.
extension Metric {
    package static let startTime = Metric(
        "process_start_time_seconds", .gauge, in: "seconds", from: .node,
        meaning: "Start time of the node, in seconds since 1970")
    package static let cpuTime = Metric(
        "process_cpu_seconds_total", .counter, in: "seconds", from: .node,
        meaning: "CPU time of the process, in user and system mode")
    package static let residentMemory = Metric(
        "process_resident_memory_bytes", .gauge, in: "bytes", from: .node,
        meaning: "Resident memory of the process, including pages of mapped files")
    package static let openDescriptors = Metric(
        "process_open_fds", .gauge, in: "descriptors", from: .node, meaning: "Open files and sockets of the process")
    package static let maximumDescriptors = Metric(
        "process_max_fds", .gauge, in: "descriptors", from: .node, meaning: "Limit of open files and sockets")
    package static let gatewayConnections = Metric(
        "raft_gateway_connections", .gauge, in: "connections", labels: ["gateway"], from: .node,
        meaning: "Open connections of a gateway for which the daemon listens")
    package static let gatewayWatches = Metric(
        "raft_gateway_watches", .gauge, in: "watches", labels: ["gateway"], from: .node,
        meaning: "Open watches of a gateway's clients")
    package static let gatewayReceivedBytes = Metric(
        "raft_gateway_received_bytes_total", .counter, in: "bytes", labels: ["gateway"], from: .node,
        meaning: "Size of the requests to a gateway; missing until it has counted some")
    package static let gatewaySentBytes = Metric(
        "raft_gateway_sent_bytes_total", .counter, in: "bytes", labels: ["gateway"], from: .node,
        meaning: "Size of the replies of a gateway; missing until it has counted some")
    package static let gatewayCallsStarted = Metric(
        "raft_gateway_calls_started_total", .counter, in: "calls", labels: ["gateway", "method"], from: .node,
        meaning: "Gateway calls started")
    package static let gatewayCalls = Metric(
        "raft_gateway_calls_total", .counter, in: "calls", labels: ["gateway", "method"], from: .node,
        meaning: "Gateway calls completed, with or without an error")
    package static let gatewayErrors = Metric(
        "raft_gateway_errors_total", .counter, in: "calls", labels: ["gateway", "method", "code"], from: .node,
        meaning: "Gateway calls that failed, by the protocol's error code")
    package static let gatewayCallTime = Metric(
        "raft_gateway_call_seconds", .histogram, in: "seconds", labels: ["gateway", "method"], from: .node,
        meaning: "Time from the start of each call until its reply is ready; missing for streams and locks")
    package static let clientConnections = Metric(
        "raft_client_connections", .gauge, in: "connections", from: .node, meaning: "Open client connections")
    package static let clientConnectionsAccepted = Metric(
        "raft_client_connections_accepted_total", .counter, in: "connections", from: .node,
        meaning: "Client connections that were accepted, including those that were rejected later")
    package static let clientConnectionsRejected = Metric(
        "raft_client_connections_rejected_total", .counter, in: "connections", from: .node,
        meaning: "Client connections that were rejected")
    package static let clientRequests = Metric(
        "raft_client_requests_total", .counter, in: "requests", labels: ["request", "outcome"], from: .node,
        meaning: "Answered client requests, by outcome: done, rejected, unknown, or refused by the state machine")
    package static let clientRequestsRelayed = Metric(
        "raft_client_requests_relayed_total", .counter, in: "requests", from: .node,
        meaning: "Client requests that this node did not serve itself, but relayed to the leader")
    package static let archivedIndex = Metric(
        "raft_archived_index", .gauge, from: .node,
        meaning: "Last log index whose state the archive has, as last reported to this node as leader; missing before")
    package static let archiverFailing = Metric(
        "raft_archiver_failing", .gauge, from: .node,
        meaning: "1 if the archiver's last full backup failed, or it has stopped; missing without an archiver"
    )
    package static let traceRecordsDropped = Metric(
        "raft_trace_records_dropped_total", .counter, in: "records", from: .node,
        meaning: "Trace records that the sink has dropped, if it counts them")
    package static let spansDropped = Metric(
        "raft_spans_dropped_total", .counter, in: "spans", from: .node,
        meaning: "Spans that the exporter of tracing.spans has dropped, if it counts them")
    package static let problems = Metric(
        "raft_problems", .gauge, in: "problems", labels: ["source", "severity"], from: .node,
        meaning: "Current problems, by source (stateMachine, gateway, memory, host) and severity "
            + "(critical, warning, notice)")
    package static let certificateExpiry = Metric(
        "raft_certificate_expiry_seconds", .gauge, in: "seconds", from: .node,
        meaning: "Time until the first certificate of the node, a gateway or an authority in use expires, negative "
            + "afterwards; missing without TLS")
}
