import CoreMetrics
import RaftCore

/// The instruments of a metrics backend, and the last values that were published.
struct PublishedMetrics {
    private enum Instrument {
        case counter(any CounterHandler, UInt64)
        case sum(any FloatingPointCounterHandler, UInt64)
        case gauge(any RecorderHandler)
    }

    private let factory: any MetricsFactory
    private let commonDimensions: [(String, String)]
    /// The instruments, by name and label values.
    private var instruments: [[String]: Instrument] = [:]
    /// The instruments that the current report uses.
    private var seen: Set<[String]> = []

    init(factory: any MetricsFactory, dimensions: [(String, String)]) {
        self.factory = factory
        commonDimensions = dimensions
    }

    mutating func publish(_ report: MetricReport) {
        seen = []
        for family in report.families {
            for sample in family.samples { publish(sample, of: family.metric) }
        }
        // Removes instruments that are no longer reported, such as those of a peer that left.
        for key in instruments.keys where !seen.contains(key) {
            if let instrument = instruments.removeValue(forKey: key) { destroy(instrument) }
        }
    }

    private mutating func publish(_ sample: MetricReport.Sample, of metric: Metric) {
        let labels = Array(zip(metric.labels, sample.labels))
        switch sample.value {
        case .whole(let value) where metric.kind == .counter: count(value, metric.name, labels: labels)
        case .whole(let value): show(Double(value), metric.name, labels: labels)
        case .real(let value) where metric.kind == .counter:
            count(UInt64(exactly: value.rounded(.down)) ?? 0, metric.name, labels: labels)
        case .real(let value): show(value, metric.name, labels: labels)
        case .histogram(let histogram):
            var below: UInt64 = 0
            for (bound, bucket) in zip(histogram.bounds, histogram.counts) {
                below &+= bucket
                count(below, metric.name + "_bucket", labels: labels + [("le", metric.bound(bound))])
            }
            count(histogram.count, metric.name + "_bucket", labels: labels + [("le", "+Inf")])
            count(histogram.count, metric.name + "_count", labels: labels)
            sum(histogram.sum, of: metric, labels: labels)
        }
    }

    private mutating func count(_ value: UInt64, _ name: String, labels: [(String, String)]) {
        let key = see(name, labels)
        let handler: any CounterHandler
        var last: UInt64 = 0
        if case .counter(let known, let published)? = instruments[key] {
            handler = known
            last = published
        } else {
            handler = factory.makeCounter(label: name, dimensions: dimensions(with: labels))
        }
        // Concurrent exports may arrive in any order.
        if value > last { handler.increment(by: Int64(clamping: value - last)) }
        instruments[key] = .counter(handler, max(value, last))
    }

    private mutating func sum(_ value: UInt64, of metric: Metric, labels: [(String, String)]) {
        let name = metric.name + "_sum"
        let key = see(name, labels)
        let handler: any FloatingPointCounterHandler
        var last: UInt64 = 0
        if case .sum(let known, let published)? = instruments[key] {
            handler = known
            last = published
        } else {
            handler = factory.makeFloatingPointCounter(label: name, dimensions: dimensions(with: labels))
        }
        if value > last { handler.increment(by: metric.inUnit(value - last)) }
        instruments[key] = .sum(handler, max(value, last))
    }

    private mutating func show(_ value: Double, _ name: String, labels: [(String, String)]) {
        let key = see(name, labels)
        let handler: any RecorderHandler
        if case .gauge(let known)? = instruments[key] {
            handler = known
        } else {
            handler = factory.makeRecorder(label: name, dimensions: dimensions(with: labels), aggregate: false)
            instruments[key] = .gauge(handler)
        }
        handler.record(value)
    }

    /// Returns the dimensions of a series. Prometheus rejects a repeated name, and `raft_info` has its own `cluster`
    /// and `node`.
    private func dimensions(with labels: [(String, String)]) -> [(String, String)] {
        commonDimensions.filter { name, _ in !labels.contains { $0.0 == name } } + labels
    }

    private mutating func see(_ name: String, _ labels: [(String, String)]) -> [String] {
        let key = [name] + labels.map(\.1)
        seen.insert(key)
        return key
    }

    private func destroy(_ instrument: Instrument) {
        switch instrument {
        case .counter(let handler, _): factory.destroyCounter(handler)
        case .sum(let handler, _): factory.destroyFloatingPointCounter(handler)
        case .gauge(let handler): factory.destroyRecorder(handler)
        }
    }
}
