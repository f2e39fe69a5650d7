package import RaftCore

/// The values of all metrics at one moment.
package struct MetricReport: Sendable {
    package enum Value: Hashable, Sendable {
        case whole(UInt64)
        case real(Double)
        case histogram(RaftHistogram)
    }

    package struct Sample: Hashable, Sendable {
        /// The values of the metric's labels, in the order of the metric.
        package var labels: [String]
        package var value: Value
    }

    package struct Family: Sendable {
        package var metric: Metric
        package var samples: [Sample]
    }

    /// The metrics that have samples, in the order of the table, and then those of the state machine and plugins.
    package var families: [Family] {
        (Metric.table + addedMetrics).compactMap { metric in
            samples[metric].map { Family(metric: metric, samples: $0) }
        }
    }

    private var samples: [Metric: [Sample]] = [:]
    private var addedMetrics: [Metric] = []

    package init() {}

    /// Adds a metric of the state machine.
    mutating func add(_ own: StateMachineMetric) {
        let name = Metric.sanitize(own.name)
        let metric = Metric(name, name.hasSuffix("_total") ? .counter : .gauge, meaning: own.meaning)
        let value = UInt64(exactly: own.value).map(Value.whole) ?? .real(own.value)
        add(Family(metric: metric, samples: [Sample(labels: [], value: value)]))
    }

    /// Adds a metric that is not in the table, unless its name is taken: Prometheus would reject the whole report.
    mutating func add(_ family: Family) {
        guard samples[family.metric] == nil, !Metric.table.contains(family.metric) else { return }
        addedMetrics.append(family.metric)
        samples[family.metric] = family.samples
    }

    /// - Parameter labels: A value for each label of the metric.
    package mutating func add(_ metric: Metric, _ value: Value, labels: [String] = []) {
        precondition(labels.count == metric.labels.count, "\(metric.name) has other labels")
        samples[metric, default: []].append(Sample(labels: labels, value: value))
    }

    package mutating func add(_ metric: Metric, _ value: UInt64, labels: String...) {
        add(metric, .whole(value), labels: labels)
    }

    package mutating func add(_ metric: Metric, _ value: Bool, labels: String...) {
        add(metric, .whole(value ? 1 : 0), labels: labels)
    }

    package mutating func add(_ metric: Metric, seconds: Double, labels: String...) {
        add(metric, .real(seconds), labels: labels)
    }

    mutating func add(_ metric: Metric, _ histogram: RaftHistogram, labels: String...) {
        add(metric, .histogram(histogram), labels: labels)
    }
}
