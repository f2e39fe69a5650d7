/// A value that a state machine publishes beside the metrics of its node.
///
/// Name it as Prometheus does, with a prefix of your own and the unit at the end, such as `stock_weight_grams`.
public struct StateMachineMetric: Hashable, Sendable {
    /// The form in which the page for operators shows a metric: as a size if the metric's name ends with `_bytes`, and
    /// otherwise as a count. The value is rounded, and must not be negative.
    public struct Figure: Hashable, Sendable {
        /// The number of figures that a node shows.
        package static let maximumCount = 8

        /// The name for people, such as `keys`.
        public let name: String
        /// The value above which the state machine refuses to grow; nil if there is none.
        public let limit: Int?
        /// Whether the value is a number of bytes in memory. The node logs a warning if it may not use twice the limit.
        public let isInMemory: Bool

        /// Creates a figure. A node shows the first eight.
        public init(_ name: String, limit: Int? = nil, isInMemory: Bool = false) {
            self.name = name
            self.limit = limit
            self.isInMemory = isInMemory
        }
    }

    /// The name, such as `keyvalue_keys`.
    public let name: String
    /// The present value.
    public let value: Double
    /// The description, in one line.
    public let meaning: String
    /// The form of the value on the page for operators; nil if it is not shown there.
    public let figure: Figure?
    /// The problem that the present value means; nil if all is well.
    public let problem: RaftProblem?

    /// Creates a gauge; or a counter, which only rises, if `name` ends with `_total`.
    public init(_ name: String, _ value: Double, meaning: String, figure: Figure? = nil, problem: RaftProblem? = nil) {
        self.name = name
        self.value = value
        self.meaning = meaning
        self.figure = figure
        self.problem = problem
    }
}
