package import RaftCore

/// The root and the budget with which the model checker finds a broken rule.
package struct ModelTrial: Sendable {
    package var root: String
    package var budget: ModelBudget
    package var readsAtFollowers: Bool
    package var depth = 20
    package var states = 2_000_000

    init(_ root: String, _ budget: ModelBudget, readsAtFollowers: Bool = false) {
        self.root = root
        self.budget = budget
        self.readsAtFollowers = readsAtFollowers
    }

    /// Explores three nodes from the root.
    /// - Throws: an error if the root cannot be built; this never happens for the listed roots.
    package func run(_ rule: Mutation?, depth: Int? = nil) throws -> ModelReport {
        guard let root = ModelRoot.named(root, nodes: 3) else { preconditionFailure("there is no root \(root)") }
        var options = ModelOptions(root: root)
        options.budget = budget
        options.readsAtFollowers = readsAtFollowers
        options.depth = depth ?? self.depth
        options.maximumStates = states
        options.mutation = rule
        return try ModelChecker.run(options)
    }
}
