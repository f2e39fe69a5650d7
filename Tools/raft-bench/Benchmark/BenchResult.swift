import RaftTracing

/// The result of a benchmark, with the functions that print it.
struct BenchResult: Sendable {
    var parameters: BenchParameters
    var measurement: Measurement
    /// The limit of this host, or nil if it was not measured.
    var limit: Limit?

    /// The throughput relative to the limit. Nil with a rate, because the limit is that of clients that never pause.
    var ratio: Double? {
        guard let limit, parameters.rate == nil else { return nil }
        return measurement.operationsPerSecond / limit.operationsPerSecond
    }

    /// The median, the 99th and the 99.9th percentile, and the maximum of the latency, in microseconds.
    var latencies: [Double] {
        let latency = measurement.latency
        return [latency.median, latency.p99, latency.p999, latency.longest].map { Double($0) / 1000 }
    }

    var json: JSONResult {
        let usage = measurement.usage
        var json = JSONResult(objects: ["limit": limit?.parts ?? [:]])
        json.texts = [
            "level": parameters.level.rawValue, "storage": parameters.storage.rawValue,
            "transport": parameters.transportName, "trace_sink": parameters.tracing.sink.rawValue,
            "trace_level": parameters.tracing.level.name, "first_error": measurement.firstError,
        ]
        let counts: [String: Int?] = [
            "nodes": parameters.nodes, "clients": parameters.clients, "size": parameters.size,
            "batch": parameters.batch, "operations": Int(measurement.latency.count), "errors": measurement.errors,
            "rss_bytes": usage.residentBytes.map { Int($0) }, "fsyncs": usage.flushes.map { Int($0) },
        ]
        json.numbers = [
            "read_ratio": parameters.readRatio, "rate": parameters.rate, "duration_s": measurement.seconds,
            "ops_s": measurement.operationsPerSecond, "cpu_s": usage.processorSeconds,
            "limit_ops_s": limit?.operationsPerSecond, "ratio": ratio,
        ]
        for (name, count) in counts { json.numbers.updateValue(count.map { Double($0) }, forKey: name) }
        for (name, time) in zip(["p50_us", "p99_us", "p999_us", "max_us"], latencies) { json.numbers[name] = time }
        return json
    }

    /// The result as text for people.
    var text: String {
        let usage = measurement.usage
        let planned = parameters.rate.map { " of \($0.grouped)/s" } ?? ""
        let latency = zip(["median", "99 %", "99.9 %", "longest"], latencies).map { "\($0) \($1.grouped) µs" }
        var lines = [
            "\(parameters.level.rawValue), \(parameters.nodes) nodes, storage \(parameters.storage.rawValue), "
                + "transport \(parameters.transportName), \(parameters.clients) clients, \(parameters.size) bytes, "
                + "reads \(parameters.readRatio), \(measurement.seconds.tenths) s, tracing \(parameters.tracing)",
            "  operations  \(measurement.operationsPerSecond.grouped)/s\(planned), errors \(measurement.errors)"
                + (measurement.firstError.map { ": \($0)" } ?? ""),
            "  latency     \(latency.joined(separator: ", "))",
            "  usage       \(usage.processorSeconds.tenths) s processor time, \((usage.residentBytes ?? 0) >> 20) MiB, "
                + (usage.flushes.map { "\($0) fsyncs" } ?? "fsyncs not counted"),
        ]
        if let limit {
            let reached = ratio.map { ", reached \($0.percent)" } ?? ""
            lines.append("  limit       \(limit.operationsPerSecond.grouped)/s\(reached)")
            for (name, value) in limit.parts.sorted(by: { $0.key < $1.key }) {
                let gap = String(repeating: " ", count: max(1, 32 - name.count))
                lines.append("    \(name)\(gap)\(name.hasSuffix("_us") ? value.tenths : value.grouped)")
            }
        }
        return lines.joined(separator: "\n")
    }
}
