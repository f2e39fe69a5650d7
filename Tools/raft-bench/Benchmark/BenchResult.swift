import RaftTracing

/// The result of a benchmark, with the functions that print it.
struct BenchResult: Sendable {
    var parameters: BenchParameters
    var measurement: Measurement

    /// The median, the 99th and the 99.9th percentile, and the maximum of the latency, in microseconds.
    var latencies: [Double] {
        let latency = measurement.latency
        return [latency.median, latency.p99, latency.p999, latency.longest].map { Double($0) / 1000 }
    }

    /// The bytes that one node writes to its disk for one write; nil if they were not counted.
    var diskBytes: Double? {
        let writes = Double(measurement.latency.count) * (1 - parameters.readRatio)
        guard writes > 0, let disk = measurement.usage.disk else { return nil }
        return Double(disk.writtenBytes) / Double(parameters.nodes) / writes
    }

    var json: JSONResult {
        let usage = measurement.usage
        var json = JSONResult()
        json.texts = [
            "level": parameters.level.rawValue, "storage": parameters.storage.rawValue,
            "transport": parameters.transportName, "trace_sink": parameters.tracing.sink.rawValue,
            "trace_level": parameters.tracing.level.name, "first_error": measurement.firstError,
            "target": parameters.target.rawValue,
        ]
        let counts: [String: Int?] = [
            "nodes": parameters.nodes, "clients": parameters.clients,
            "size": parameters.isCodable ? nil : parameters.size,
            "batch": parameters.batch, "operations": Int(measurement.latency.count), "errors": measurement.errors,
            "rss_bytes": usage.residentBytes.map { Int($0) }, "fsyncs": usage.disk.map { Int($0.flushes) },
            "keys": parameters.level == .processes ? parameters.keys : nil,
        ]
        json.numbers = [
            "read_ratio": parameters.readRatio, "rate": parameters.rate, "duration_s": measurement.seconds,
            "ops_s": measurement.operationsPerSecond, "cpu_s": usage.processorSeconds,
            "cpu_us": measurement.processorMicroseconds, "disk_bytes": diskBytes, "steal": usage.steal,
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
        let keys = parameters.level == .processes ? "\(Double(parameters.keys).grouped) keys, " : ""
        let target = parameters.target == .leader ? "" : ", target \(parameters.target)"
        let command = parameters.isCodable ? "a Codable enum" : "\(parameters.size) bytes"
        var lines = [
            "\(parameters.level.rawValue), \(parameters.nodes) nodes, storage \(parameters.storage.rawValue), "
                + "transport \(parameters.transportName), \(parameters.clients) clients\(target), \(command), "
                + "\(keys)reads \(parameters.readRatio), \(measurement.seconds.tenths) s, "
                + "tracing \(parameters.tracing)",
            "  operations  \(measurement.operationsPerSecond.grouped)/s\(planned), errors \(measurement.errors)"
                + (measurement.firstError.map { ": \($0)" } ?? ""),
            "  latency     \(latency.joined(separator: ", "))",
            "  usage       \(usage.processorSeconds.tenths) s CPU time, \((usage.residentBytes ?? 0) >> 20) MiB, "
                + (usage.disk.map { "\($0.flushes) fsyncs" } ?? "fsyncs not counted"),
            "  each        \(measurement.processorMicroseconds.tenths) µs CPU time"
                + (diskBytes.map { ", \($0.grouped) bytes to the disk of each node for a write" } ?? ""),
        ]
        if let steal = usage.steal, steal >= 0.01 {
            lines.append("  steal       the hypervisor has stopped this host for \(steal.percent) of the time")
        }
        return lines.joined(separator: "\n")
    }
}
