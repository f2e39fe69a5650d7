/// The result of a benchmark, with the functions that print it.
struct BenchResult: Sendable {
    var parameters: BenchParameters
    var measurement: Measurement
    var limit: Limit

    /// The throughput relative to the limit of this host.
    var ratio: Double {
        limit.operationsPerSecond > 0 ? measurement.operationsPerSecond / limit.operationsPerSecond : 0
    }

    /// The operations per second if a batch needed only one `fdatasync` on all nodes at once.
    private var durableWrites: Double? { limit.value("durable_writes_s") }

    /// The operations per second if a batch needed only one round trip between two nodes.
    private var roundTrips: Double? {
        let trips = ["peer_round_trip_blocking_us", "peer_round_trip_polling_us"].compactMap { limit.value($0) }
        guard let trip = trips.min(), let batch = limit.value("batch_operations") else { return nil }
        return batch / trip * 1e6
    }

    /// The limit for a copy-on-write tree, which needs two syncs instead of one.
    private var paged: Double? { limit.value("paged_limit_ops_s") }

    private func ratio(to part: Double?) -> JSON {
        part.map { .number(measurement.operationsPerSecond / $0, 4) } ?? .null
    }

    /// The result as one line of JSON, with latencies in microseconds.
    var json: String {
        let latency = measurement.latency
        let fields: [(String, JSON)] = [
            ("level", .text(parameters.level.rawValue)), ("nodes", .integer(parameters.nodes)),
            ("storage", .text(parameters.storage.rawValue)), ("transport", .text(parameters.transportName)),
            ("clients", .integer(parameters.clients)), ("size", .integer(parameters.size)),
            ("read_ratio", .number(parameters.readRatio, 4)), ("duration_s", .number(measurement.seconds, 3)),
            ("batch", .integer(parameters.batch)), ("rate", parameters.rate.map { .number($0, 1) } ?? .null),
            ("trace_level", .text(parameters.tracing.threshold.defaultValueDescription)),
            ("trace_sink", .text(parameters.tracing.sink.rawValue)),
            ("operations", .integer(Int(latency.count))),
            ("ops_s", .number(measurement.operationsPerSecond, 1)),
            ("p50_us", .microseconds(latency.median)), ("p99_us", .microseconds(latency.p99)),
            ("p999_us", .microseconds(latency.p999)), ("max_us", .microseconds(latency.longest)),
            ("errors", .integer(measurement.errors)), ("first_error", measurement.firstError.map(JSON.text) ?? .null),
            ("cpu_s", .number(measurement.usage.processorSeconds, 3)),
            ("rss_bytes", measurement.usage.residentBytes.map { .integer(Int($0)) } ?? .null),
            ("fsyncs", measurement.usage.flushes.map { .integer(Int($0)) } ?? .null),
            ("fsyncs_counts", .text(parameters.storage == .lmdb ? "flushes of the disk by all processes" : "none")),
            ("limit_ops_s", limit.isMeasured ? .number(limit.operationsPerSecond, 1) : .null), ("limit", limit.json),
            ("ratio", limit.isMeasured ? .number(ratio, 4) : .null),
            ("ratio_durable_writes", ratio(to: durableWrites)), ("ratio_round_trips", ratio(to: roundTrips)),
            ("ratio_paged", ratio(to: paged)),
        ]
        return JSON.object(fields).text
    }

    /// The result as text for people.
    var text: String {
        let latency = measurement.latency
        let usage = measurement.usage
        let planned = parameters.rate.map { " of \(BenchResult.grouped($0))/s" } ?? ""
        var lines = [
            "\(parameters.level.rawValue), \(parameters.nodes) nodes, storage \(parameters.storage.rawValue), "
                + "transport \(parameters.transportName), \(parameters.clients) clients, "
                + "\(parameters.size) bytes, reads \(JSON.number(parameters.readRatio, 2).text), "
                + "\(JSON.number(measurement.seconds, 1).text) s, "
                + "tracing to \(parameters.tracing.text)",
            "  operations  \(BenchResult.grouped(measurement.operationsPerSecond))/s\(planned), "
                + "errors \(measurement.errors)"
                + (measurement.firstError.map { ": \($0)" } ?? ""),
            "  latency     median \(BenchResult.micros(latency.median)), 99 % \(BenchResult.micros(latency.p99)), "
                + "99.9 % \(BenchResult.micros(latency.p999)), longest \(BenchResult.micros(latency.longest))",
            "  usage       \(JSON.number(usage.processorSeconds, 2).text) s processor time, "
                + "\((usage.residentBytes ?? 0) >> 20) MiB, "
                + "\(usage.flushes.map { "\($0)" } ?? "unknown") flushes of the disk",
        ]
        if limit.isMeasured {
            lines.append(
                "  limit       \(BenchResult.grouped(limit.operationsPerSecond))/s, "
                    + "reached \(JSON.number(ratio * 100, 1).text) %"
            )
        }
        if let paged {
            lines.append("  limit with two syncs per batch    " + BenchResult.compared(measurement, to: paged))
        }
        if let durableWrites {
            lines.append("  one sync per batch, without Raft  " + BenchResult.compared(measurement, to: durableWrites))
        }
        if let roundTrips {
            lines.append("  one round trip per batch          " + BenchResult.compared(measurement, to: roundTrips))
        }
        lines += limit.parts.map { "    \($0.name.padded(to: 34)) \($0.value.text)" }
        return lines.joined(separator: "\n")
    }

    private static func compared(_ measurement: Measurement, to part: Double) -> String {
        "\(grouped(part))/s, reached \(JSON.number(measurement.operationsPerSecond / part * 100, 1).text) %"
    }

    /// Returns a number such as `1,234,567`.
    static func grouped(_ value: Double) -> String {
        var digits = Array(String(Int(value.rounded())))
        var position = digits.count - 3
        while position > 0 {
            digits.insert(",", at: position)
            position -= 3
        }
        return String(digits)
    }

    static func micros(_ nanoseconds: UInt64) -> String { "\(grouped(Double(nanoseconds) / 1000)) µs" }
}

extension String {
    func padded(to width: Int) -> String { self + String(repeating: " ", count: max(0, width - count)) }
}
