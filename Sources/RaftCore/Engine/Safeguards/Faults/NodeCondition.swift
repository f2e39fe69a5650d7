import RaftMembership

/// The facts about a node that its engine cannot observe itself. Only `Input.conditionChanged` sets them.
package struct NodeCondition: Hashable, Sendable {
    /// How well this node could lead. It reports that to its leader (rule T3).
    var fitness = Fitness()
    /// The disk space that this node reports to its leader (rule C21).
    var space = SpaceReport()
    /// The number of bytes that the log may take on its disk; nil if it is unknown (rule D14).
    var logCapacity: UInt64?
    /// Whether more than twice the reserve is free on the disk of the log (rule S13).
    var hasSurplusSpace = false
    /// The request of a policy, which this node repeats to its leader while its state machine works.
    var request: MemberRequest?
    /// The reason why this node must not raise the versions in use; nil if it may (rule C10).
    var versionObstacle: String?
    /// Whether the state machine names a library. `versionObstacle` then depends on the applied entries (rule C17).
    var hasLibrary = false
    /// The entry of the last finding for which the state was set aside, so that it may be replaced (rule H4).
    var stateSetAsideFor = LogIndex.zero
}

extension RaftEngine {
    /// Whether this node's state on disk has less space than its reserve (rule D15).
    package var isLowOnSpace: Bool { condition.fitness.isLowOnSpace }

    mutating func conditionChanged(to newCondition: NodeCondition) {
        let wasLowOnSpace = isLowOnSpace
        condition = newCondition
        guard isLowOnSpace != wasLowOnSpace else { return }
        effects.append(.trace(.stateSpaceChanged(isLowOnSpace: isLowOnSpace)))
        guard isLowOnSpace else { return }
        // Few entries come from now on, so the next snapshot may be far away.
        compactLog(keepingAtMost: options.logPinned)
    }
}
