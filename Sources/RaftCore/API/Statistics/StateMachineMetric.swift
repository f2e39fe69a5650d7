/// A value that a state machine publishes beside the metrics of its node.
///
/// Name it as Prometheus does, with a prefix of your own and the unit at the end, such as `stock_weight_grams`.
public struct StateMachineMetric: Hashable, Sendable {
    /// The name, such as `keyvalue_keys`.
    public let name: String
    /// The present value.
    public let value: Double
    /// The description, in one line.
    public let meaning: String

    /// Creates a gauge; or a counter, which only rises, if `name` ends with `_total`.
    public init(_ name: String, _ value: Double, meaning: String) {
        self.name = name
        self.value = value
        self.meaning = meaning
    }
}
