import NIOCore
import RaftTracing

/// The warnings of the exporter. Each kind is rate limited to one a minute, so that an outage does not flood the log.
struct ExportReporter {
    private static let interval = TimeAmount.minutes(1)

    private let tracer: RaftTracer
    private let endpoint: Endpoint
    private var nextFailureReport = NIODeadline.distantPast
    private var nextDropReport = NIODeadline.distantPast
    /// The number of dropped spans that all reports so far have counted.
    private var reportedDrops = 0

    init(tracer: RaftTracer, endpoint: Endpoint) {
        self.tracer = tracer
        self.endpoint = endpoint
    }

    mutating func reportFailure(_ reason: String, at now: NIODeadline) {
        guard now >= nextFailureReport else { return }
        nextFailureReport = now + Self.interval
        tracer.warning(
            .exportFailed, "exporting spans to \(endpoint): \(reason)",
            fields: [.address("\(endpoint)"), .reason(reason)])
    }

    /// Reports the spans that were dropped since the last report, if the rate limit allows it.
    /// - Parameter total: The number of spans that were ever dropped.
    mutating func reportDrops(total: Int, at now: NIODeadline) {
        guard total > reportedDrops, now >= nextDropReport else { return }
        nextDropReport = now + Self.interval
        reportDropsNow(total: total)
    }

    /// Reports the spans that were dropped since the last report, regardless of the rate limit.
    mutating func reportDropsNow(total: Int) {
        let count = total - reportedDrops
        guard count > 0 else { return }
        reportedDrops = total
        tracer.warning(
            .spansDropped,
            "\(count) spans for \(endpoint) were dropped: it rejected them, or did not take them in time",
            fields: [.address("\(endpoint)"), .count(count)])
    }
}

extension EventKind {
    static var exportFailed: EventKind {
        EventKind(
            "otlp.export.failed", id: "fec22a80cdab9ae8c630643e886706f2", level: .warning, fields: "address reason",
            "Spans could not be sent to the OpenTelemetry Collector, or it rejected some or sent a warning.")
    }

    static var spansDropped: EventKind {
        EventKind(
            "otlp.spans.dropped", id: "ca6a5fc9371db355248db5efccf93e2b", level: .warning, fields: "address count",
            "Spans did not reach the OpenTelemetry Collector, so traces are incomplete.")
    }
}
