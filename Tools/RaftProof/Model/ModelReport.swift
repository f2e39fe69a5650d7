/// The result of an exploration.
package struct ModelReport: Sendable {
    package var root: String
    /// The number of states reached, counting a state again each time it is reached.
    package var states = 0
    package var distinct = 0
    /// The number of events on the longest path.
    package var depth = 0
    package var limit = Limit.depth
    /// The number of distinct states with each landmark, in the order of `ModelLandmark.allCases`.
    package var landmarks = [Int](repeating: 0, count: ModelLandmark.allCases.count)
    /// The number of distinct single-node states and messages that the states consist of.
    package var serverStates = 0
    package var messages = 0
    /// The number of comparisons that tested the checker itself.
    package var audits = 0
    package var counterexample: ModelCounterexample?

    package enum Limit: String, Sendable {
        /// Every state within the budget was explored.
        case exhausted
        /// The exploration stopped at the maximum depth.
        case depth
        /// The exploration stopped at the maximum number of states.
        case states
        case violation
    }

    package init(root: String) { self.root = root }

    package func count(of landmark: ModelLandmark) -> Int { landmarks[landmark.rawValue] }
}

/// A shortest path to a state in which a property does not hold.
package struct ModelCounterexample: Sendable, CustomStringConvertible {
    package var root: String
    /// The events of the path, each with the state of its node afterwards.
    package var events: [String]
    package var violation: ModelViolation

    package var description: String {
        var text = "from \(root):\n"
        for (number, event) in events.enumerated() { text += "  \(number + 1). \(event)\n" }
        return text + "violated: \(violation.property): \(violation.what)"
    }
}
