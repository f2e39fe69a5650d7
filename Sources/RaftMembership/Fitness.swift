/// A node's report on how well it could lead, as far as its engine cannot observe that itself (rules H8, T3).
package struct Fitness: Hashable, Sendable {
    /// The recent time of a write to its disk; zero if it has not written recently.
    package var writeMicroseconds: UInt32 = 0
    /// The election priority in its settings, from 0 to 10.
    package var priority: UInt8 = 10
    /// Whether the node is about to shut down.
    package var isStopping = false
    /// Whether its disk has been slow for some time (rule P10).
    package var hasSlowDisk = false
    /// Whether its state machine is behind, or its timers are late (rule P10).
    package var isDelayed = false
    /// Whether its state on disk is low on space (rule D15).
    package var isLowOnSpace = false
    /// Whether it is low on disk space because of the state's own size (rule D15).
    package var hasOutgrownDisk = false
    /// Whether its settings enable the autopilot (rule M13).
    package var usesAutopilot = false
    /// The results of its proofs (rule H1). A driver sets them before its engine gets the first message.
    package var stores = true
    package var serves = true
    /// Whether its state machine has not finished what it was given one deadline ago. Unlike ``serves``, this needs no
    /// leader.
    package var isHung = false
    /// Whether it waits for the comparison of its release (rule H7).
    package var isOnProbation = false
    /// Whether its configuration records an established release, and it runs another executable (rule T4).
    package var runsOtherRelease = false
    /// The number of other voters to which it has connected itself, up to 255. As a leader it would take commands only
    /// from these (rules N6, W9).
    package var dialledVoters: UInt8 = 0

    package init(
        writeMicroseconds: UInt32 = 0, priority: UInt8 = 10, isStopping: Bool = false, hasSlowDisk: Bool = false,
        isDelayed: Bool = false, isLowOnSpace: Bool = false
    ) {
        self.writeMicroseconds = writeMicroseconds
        self.priority = priority
        self.isStopping = isStopping
        self.hasSlowDisk = hasSlowDisk
        self.isDelayed = isDelayed
        self.isLowOnSpace = isLowOnSpace
    }

    package var isSlow: Bool { hasSlowDisk || isDelayed }
    /// The recent time of a write in nanoseconds.
    package var writeTime: UInt64 { UInt64(writeMicroseconds) * 1000 }
}
