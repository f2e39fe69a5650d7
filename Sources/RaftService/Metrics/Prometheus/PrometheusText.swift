public import RaftCore

/// Writes metrics in Prometheus' text format, version 0.0.4.
@_documentation(visibility: internal)
public enum PrometheusText {
    /// The value of the HTTP header `Content-Type`.
    public static let contentType = "text/plain; version=0.0.4; charset=utf-8"

    /// Returns the metrics of a node as text. Use it to serve metrics from your own HTTP server.
    public static func render(_ metrics: RaftMetrics) -> String { render(MetricReport(metrics)) }

    package static func render(_ report: MetricReport) -> String {
        var text = ""
        text.reserveCapacity(1 << 15)
        for family in report.families {
            let metric = family.metric
            text += "# HELP \(metric.name) \(escape(metric.meaning, quotes: false))\n"
            text += "# TYPE \(metric.name) \(metric.kind.rawValue)\n"
            for sample in family.samples { write(sample, of: metric, to: &text) }
        }
        return text
    }

    private static func write(_ sample: MetricReport.Sample, of metric: Metric, to text: inout String) {
        let labels = zip(metric.labels, sample.labels).map { "\($0)=\"\(escape($1, quotes: true))\"" }
        func line(_ suffix: String, _ value: String, bound: String? = nil) {
            text += metric.name + suffix
            let all = bound.map { labels + ["le=\"\($0)\""] } ?? labels
            if !all.isEmpty { text += "{" + all.joined(separator: ",") + "}" }
            text += " " + value + "\n"
        }
        switch sample.value {
        case .whole(let value): line("", String(value))
        case .real(let value): line("", number(value))
        case .histogram(let histogram):
            var below: UInt64 = 0
            for (bound, count) in zip(histogram.bounds, histogram.counts) {
                below &+= count
                line("_bucket", String(below), bound: metric.bound(bound))
            }
            line("_bucket", String(histogram.count), bound: "+Inf")
            line("_sum", number(metric.inUnit(histogram.sum)))
            line("_count", String(histogram.count))
        }
    }

    /// Returns a number in Go's syntax, which differs from Swift's for infinity and NaN.
    static func number(_ value: Double) -> String {
        if value.isNaN { return "NaN" }
        if value.isInfinite { return value < 0 ? "-Inf" : "+Inf" }
        return value == value.rounded() && abs(value) < 1e15 ? String(Int64(value)) : "\(value)"
    }

    /// - Parameter quotes: Whether to escape quotes too. Needed in the value of a label, but not in a help text.
    static func escape(_ text: String, quotes: Bool) -> String {
        var escaped = ""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\\": escaped += "\\\\"
            case "\n": escaped += "\\n"
            case "\"" where quotes: escaped += "\\\""
            default: escaped.unicodeScalars.append(scalar)
            }
        }
        return escaped
    }
}

extension Metric {
    /// Returns the bound of a bucket as the value of its label.
    func bound(_ value: UInt64) -> String {
        PrometheusText.number(inUnit(value))
    }
}
