package import CoreMetrics
import RaftCore
package import RaftTracing
import Synchronization

/// A backend for swift-metrics whose series become a part of a node's reports.
///
/// Prometheus rejects a whole report for one invalid line. So names are sanitized, and a series is dropped if its name
/// has another type or other labels already.
package final class PluginMetrics: MetricsFactory {
    /// The maximum number of series.
    static let maximumSeries = 2000
    /// The maximum size of the name and the dimensions of one series.
    static let maximumBytes = 1024

    private struct Family {
        let metric: Metric
        /// The series, by the values of their labels. Never empty.
        var series: [[String]: Series] = [:]
    }

    private struct State {
        var families: [String: Family] = [:]
        /// The number of series in all families.
        var count = 0
        var hasWarned = false
    }

    private let state = Mutex(State())
    private let tracer: RaftTracer

    /// - Parameter tracer: Gets a warning about the first series that is dropped.
    package init(tracer: RaftTracer) { self.tracer = tracer }

    /// Adds the current values to a report.
    package func add(to report: inout MetricReport) {
        for (_, family) in state.withLock({ $0.families }).sorted(by: { $0.key < $1.key }) {
            let samples = family.series.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map {
                MetricReport.Sample(labels: $0.key, value: $0.value.value)
            }
            report.add(MetricReport.Family(metric: family.metric, samples: samples))
        }
    }

    // MARK: Creating series

    package func makeCounter(label: String, dimensions: [(String, String)]) -> any CounterHandler {
        series(label, dimensions, kind: .counter)
    }

    package func makeFloatingPointCounter(label: String, dimensions: [(String, String)])
        -> any FloatingPointCounterHandler
    {
        series(label, dimensions, kind: .counter)
    }

    package func makeMeter(label: String, dimensions: [(String, String)]) -> any MeterHandler {
        series(label, dimensions, kind: .gauge)
    }

    package func makeRecorder(label: String, dimensions: [(String, String)], aggregate: Bool) -> any RecorderHandler {
        guard aggregate else { return series(label, dimensions, kind: .gauge) }
        return Summary(
            count: series(label + "_count", dimensions, kind: .counter),
            sum: series(label + "_sum", dimensions, kind: .gauge))
    }

    package func makeTimer(label: String, dimensions: [(String, String)]) -> any TimerHandler {
        series(label, dimensions, kind: .histogram)
    }

    /// Returns the series with this name and these dimensions. One that is dropped works, but is in no report.
    private func series(_ label: String, _ dimensions: [(String, String)], kind: Metric.Kind) -> Series {
        let sorted = dimensions.map { (name: Metric.sanitize($0), value: $1) }.sorted { $0.name < $1.name }
        let metric = Metric(
            Metric.sanitize(label), kind, in: kind == .histogram ? "seconds" : "", labels: sorted.map(\.name),
            meaning: "A metric of a plugin")
        let values = sorted.map(\.value)
        let (series, problem): (Series, String?) = state.withLock { state in
            if let family = state.families[metric.name], family.metric.kind == kind,
                family.metric.labels == metric.labels, let series = family.series[values]
            {
                return (series, nil)
            }
            let series = Series(metric, labels: values)
            if let problem = Self.problem(adding: series, to: state) {
                defer { state.hasWarned = true }
                return (series, state.hasWarned ? nil : problem)
            }
            state.families[metric.name, default: Family(metric: metric)].series[values] = series
            state.count += 1
            return (series, nil)
        }
        if let problem {
            let message = "a series of the metric \(metric.name.prefix(100)) is dropped: \(problem)"
            tracer.warning(.settingsIgnored, "\(message)", fields: [.reason(problem)])
        }
        return series
    }

    private static func problem(adding series: Series, to state: State) -> String? {
        let metric = series.metric
        if state.count >= maximumSeries { return "plugins have \(maximumSeries) series; use fewer dimension values" }
        if (metric.labels + series.labels).reduce(metric.name.utf8.count, { $0 + $1.utf8.count }) > maximumBytes {
            return "its name and dimensions exceed \(maximumBytes) bytes; shorten them"
        }
        if Metric.table.contains(metric) { return "the node has a metric of this name; rename it" }
        if let other = state.families[metric.name]?.metric, other.kind != metric.kind || other.labels != metric.labels {
            return "the name is in use with another type or other dimensions; rename it"
        }
        let isReserved = metric.labels.contains { $0.hasPrefix("__") || $0 == "le" && metric.kind == .histogram }
        if isReserved || Set(metric.labels).count < metric.labels.count {
            return "the name of a dimension is repeated, or reserved by Prometheus; rename it"
        }
        return nil
    }

    // MARK: Destroying series

    package func destroyCounter(_ handler: any CounterHandler) { remove(handler) }
    package func destroyFloatingPointCounter(_ handler: any FloatingPointCounterHandler) { remove(handler) }
    package func destroyMeter(_ handler: any MeterHandler) { remove(handler) }
    package func destroyTimer(_ handler: any TimerHandler) { remove(handler) }

    package func destroyRecorder(_ handler: any RecorderHandler) {
        guard let summary = handler as? Summary else { return remove(handler) }
        remove(summary.count)
        remove(summary.sum)
    }

    private func remove(_ handler: AnyObject) {
        guard let series = handler as? Series else { return }
        let name = series.metric.name
        state.withLock { state in
            guard state.families[name]?.series[series.labels] === series else { return }
            state.families[name]?.series[series.labels] = nil
            if state.families[name]?.series.isEmpty == true { state.families[name] = nil }
            state.count -= 1
        }
    }
}

/// The value of a metric for one combination of labels.
private final class Series: CounterHandler, FloatingPointCounterHandler, MeterHandler, RecorderHandler, TimerHandler {
    /// The bounds of a timer's buckets in nanoseconds: 1, 2.5 and 5 times each power of ten from 10 µs to 10 s.
    private static let bounds = sequence(first: UInt64(10_000)) { $0 * 10 }.prefix(7).flatMap { (decade: UInt64) in
        [2, 5, 10].map { (halves: UInt64) -> UInt64 in decade / 2 * halves }
    }

    let metric: Metric
    let labels: [String]
    private let number = Mutex(0.0)
    /// The durations of a timer; nil for other metrics.
    private let durations: Mutex<RaftHistogram?>

    init(_ metric: Metric, labels: [String]) {
        self.metric = metric
        self.labels = labels
        durations = Mutex(metric.kind == .histogram ? RaftHistogram(bounds: Self.bounds) : nil)
    }

    var value: MetricReport.Value { durations.withLock { $0 }.map { .histogram($0) } ?? .real(number.withLock { $0 }) }

    func add(_ amount: Double) { if amount.isFinite { number.withLock { $0 += amount } } }
    func increment(by amount: Int64) { increment(by: Double(amount)) }
    func increment(by amount: Double) { if amount > 0 { add(amount) } }
    func decrement(by amount: Double) { if amount > 0 { add(-amount) } }
    func reset() { set(0.0) }
    func set(_ value: Int64) { set(Double(value)) }
    func set(_ value: Double) { number.withLock { $0 = value } }
    func record(_ value: Int64) { set(value) }
    func record(_ value: Double) { set(value) }
    func recordNanoseconds(_ duration: Int64) { durations.withLock { $0?.record(UInt64(clamping: duration)) } }
}

/// The count and the sum of a `Recorder`'s values. Their range is unknown, so there are no buckets.
private final class Summary: RecorderHandler {
    let count: Series
    let sum: Series

    init(count: Series, sum: Series) {
        self.count = count
        self.sum = sum
    }

    func record(_ value: Int64) { record(Double(value)) }

    func record(_ value: Double) {
        count.add(1)
        sum.add(value)
    }
}
