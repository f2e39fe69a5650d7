/// The result of a search for a linearization.
package enum SearchOutcome: Hashable, Sendable {
    /// There is an order of the operations that explains every answer.
    case linearizable
    /// No order of the operations explains every answer.
    case notLinearizable
    /// The budget ran out first, after this many steps.
    case undecided(steps: Int)
}
