package import RaftCore

/// Options of an exploration: the root, the budget and the limits.
package struct ModelOptions: Sendable {
    package var root: ModelRoot
    package var budget = ModelBudget()
    /// Whether the reads of the budget may also be requested from followers and learners (rules R7, R9).
    package var readsAtFollowers = false
    /// The maximum number of events on a path.
    package var depth = 12
    /// The number of messages that a link can hold. A link is one direction between two nodes. Messages for a full
    /// link are lost.
    package var inFlight = 2
    /// The maximum number of distinct states. The exploration ends when there are more.
    package var maximumStates = 20_000_000
    /// Whether to remove messages that can no longer have any effect (see `ModelMessage.isDead`).
    package var forgetsDeadMessages = true
    /// Whether to treat states as equal if they differ only by a renaming of the nodes.
    package var reducesSymmetry = true
    /// Whether to compare the next steps of nodes that are treated as equal. This is slow and tests the checker
    /// itself.
    package var auditsIdentity = false
    /// The rule that every engine breaks on purpose. Works in test builds only.
    package var mutation: Mutation?

    package init(root: ModelRoot) { self.root = root }

    /// The options of the explored engines. They are those of production, except for the request size where a root
    /// asks for it.
    var options: EngineOptions {
        var options = RaftOptions()
        if root.sendsSingleEntries { options.maximumRequestBytes = 1 }
        #if TestBuild
        options.mutation = mutation
        #endif
        return EngineOptions(options)
    }

}
