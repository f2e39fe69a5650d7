/// The report of a scenario that passed.
package struct ScenarioReport: Hashable, Sendable {
    /// A condition that the scenario waited for.
    package struct Step: Hashable, Sendable {
        package var name: String
        /// The time that the step took, in nanoseconds of the cluster's clock.
        package var nanoseconds: UInt64
    }

    package var steps: [Step] = []
    /// The number of operations that got an answer.
    package var answered = 0
    package var rejected = 0
    package var unknown = 0
    /// The number of elections that were won.
    package var elections = 0
}

extension ScenarioReport: CustomStringConvertible {
    package var description: String {
        let waits = steps.map { "\($0.name) \($0.nanoseconds / 1_000_000) ms" }.joined(separator: ", ")
        return "\(answered) answered, \(rejected) rejected, \(unknown) unknown, \(elections) elections; \(waits)"
    }
}
