/// The name, unit, labels and description of a metric.
package struct Metric: Hashable, Sendable {
    package enum Kind: String, Sendable {
        case counter, gauge, histogram
    }

    /// The component that publishes a metric.
    package enum Source: Hashable, Sendable {
        /// Every `Raft`.
        case raft
        /// A `Raft` whose transport counts messages.
        case transport
        /// A node of `RaftDaemon`, such as `raftd`.
        case node
    }

    /// The name in Prometheus' style, with the unit.
    package let name: String
    package let kind: Kind
    package let source: Source
    /// The unit of the values. Empty for a state or a position.
    package let unit: String
    /// The names of the labels.
    package let labels: [String]
    /// The description, in one line without a period at the end.
    package let meaning: String

    init(
        _ name: String, _ kind: Kind, in unit: String = "", labels: [String] = [], from source: Source = .raft,
        meaning: String
    ) {
        self.name = name
        self.kind = kind
        self.source = source
        self.unit = unit
        self.labels = labels
        self.meaning = meaning
    }

    /// Returns a name that Prometheus accepts for a metric or a label: other characters than its own become `_`.
    static func sanitize(_ text: String) -> String {
        let name = String(text.map { $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "_" })
        return name.first?.isNumber == false ? name : "_" + name
    }

    // Names are unique.
    package static func == (one: Metric, other: Metric) -> Bool { one.name == other.name }
    package func hash(into hasher: inout Hasher) { hasher.combine(name) }

    /// Converts a recorded value to the metric's unit. Durations are recorded in nanoseconds. Division gives the number
    /// that people expect; multiplication by 1e-9, which has no exact binary form, may not.
    func inUnit(_ value: UInt64) -> Double { unit == "seconds" ? Double(value) / 1e9 : Double(value) }
}
