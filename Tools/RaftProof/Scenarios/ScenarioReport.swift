/// The report of a scenario that passed.
package struct ScenarioReport: Hashable, Sendable {
    /// The number of operations that got an answer.
    package var answered = 0
    package var rejected = 0
    package var unknown = 0
    /// The number of elections that were won.
    package var elections = 0
}
