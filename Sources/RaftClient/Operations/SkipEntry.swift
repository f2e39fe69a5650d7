import RaftCore
package import RaftMembership

/// Records that the command of an entry is refused without being run (rule C22).
package struct SkipEntry: OperatorCall {
    package struct Reply: Codable {
        /// The members whose state machines resume only after a restart.
        package var needRestart: [NodeID]

        package init(needRestart: [NodeID]) { self.needRestart = needRestart }
    }

    package static let name = "skip_entry"
    package static let policy = CallPolicy(role: .operate, target: .leader, isChange: true)

    package var index: LogIndex
    package var goal: SkipGoal
    /// Whether to skip the entry although it may have been acknowledged.
    package var acceptsLoss: Bool

    package init(_ index: LogIndex, goal: SkipGoal = .skip, acceptsLoss: Bool = false) {
        self.index = index
        self.goal = goal
        self.acceptsLoss = acceptsLoss
    }
}
