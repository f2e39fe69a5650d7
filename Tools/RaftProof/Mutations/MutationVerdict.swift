/// The checks that detected a rule that was broken on purpose.
package struct MutationVerdict: Sendable {
    package struct BySimulator: Sendable {
        package var property: String
        /// The seed that failed.
        package var seed: UInt64
        /// Whether the same seed also failed with the rule intact. Then the failure says nothing about the rule.
        package var isBlind: Bool
    }

    package struct ByModel: Sendable {
        package var property: String
        package var root: String
        /// The number of states reached before the violation, and the number of events that lead to it.
        package var states: Int
        package var depth: Int
        /// Whether the same exploration also found a violation with the rule intact.
        package var isBlind: Bool
    }

    /// The simulator's result; nil if it was not used or detected nothing.
    package var simulator: BySimulator?
    package var model: ByModel?
    /// The test suite that has a test with the rule's id, which fails under this mutation.
    package var suite: String?

    /// Whether at least one valid check detected the broken rule, and none that was run missed it.
    package var isCaught: Bool { simulator != nil || model != nil || suite != nil }
}
