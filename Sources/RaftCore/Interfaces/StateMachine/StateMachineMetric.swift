/// A value that a state machine publishes beside the metrics of its node.
///
/// Name it as Prometheus does, with a prefix of your own and the unit at the end, such as `stock_weight_grams`.
public struct StateMachineMetric: Hashable, Sendable {
    /// The presentation of a metric on the page for operators.
    ///
    /// It is shown as a size if the metric's name ends with `_bytes`, and otherwise as a count. The value is rounded,
    /// and must not be negative.
    public struct Gauge: Hashable, Sendable {
        /// The maximum number of metrics that a node shows to operators.
        package static let maximumCount = 8

        /// The display name, such as `keys`.
        public let name: String
        /// The value above which the state machine rejects further growth; nil if there is none.
        public let limit: Int?
        /// Whether the value is a number of bytes in memory. The node logs a warning if its memory limit is less than
        /// twice ``limit``.
        public let isInMemory: Bool

        /// Creates the presentation of a metric. A node shows the first eight metrics that have one.
        public init(_ name: String, limit: Int? = nil, isInMemory: Bool = false) {
            self.name = name
            self.limit = limit
            self.isInMemory = isInMemory
        }
    }

    /// The name, such as `keyvalue_keys`.
    public let name: String
    /// The current value.
    public let value: Double
    /// The description, in one line.
    public let meaning: String
    /// The presentation of the value on the page for operators; nil if it is not shown there.
    public let gauge: Gauge?
    /// The problem that the current value indicates; nil if there is none.
    public let problem: RaftProblem?

    /// Creates a gauge; or a counter, which is monotonic, if `name` ends with `_total`.
    public init(_ name: String, _ value: Double, meaning: String, gauge: Gauge? = nil, problem: RaftProblem? = nil) {
        self.name = name
        self.value = value
        self.meaning = meaning
        self.gauge = gauge
        self.problem = problem
    }
}
