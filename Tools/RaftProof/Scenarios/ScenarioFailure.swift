/// The reason why a scenario failed.
package struct ScenarioFailure: Error, Hashable, Sendable, CustomStringConvertible {
    package struct Kind: Hashable, Sendable {
        let name: String
        /// A condition did not become true in time.
        package static let overdue = Kind(name: "overdue")
        /// An acknowledged write is missing, or a rejected write took effect (rules C4, W1).
        package static let lostWrite = Kind(name: "lostWrite")
        /// No order of the operations explains the results that clients got (§8).
        package static let notLinearizable = Kind(name: "notLinearizable")
        /// The linearizability checker reached its budget without a result.
        package static let undecided = Kind(name: "undecided")
        /// Two nodes led one term (§5.2).
        package static let twoLeaders = Kind(name: "twoLeaders")
        /// Leadership moved although no fault and no call explains it. Only for clusters that keep time.
        package static let needlessElection = Kind(name: "needlessElection")
        /// Two nodes that applied the same commands differ (§5.4.3).
        package static let diverged = Kind(name: "diverged")
        /// A property of the paper or a rule of this implementation did not hold. Only for clusters that can see all
        /// nodes and disks.
        package static let property = Kind(name: "property")
        /// The cluster could not do what the scenario asked.
        package static let level = Kind(name: "level")
    }

    package var kind: Kind
    /// A description of the failure and the step of the scenario, with the seed once the scenario has ended.
    package var message: String
    package var description: String { "\(kind.name): \(message)" }

    package init(_ kind: Kind, _ message: String) {
        self.kind = kind
        self.message = message
    }
}
