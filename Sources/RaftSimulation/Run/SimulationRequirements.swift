/// The minimum that a run must reach before fault injection may stop.
public struct SimulationRequirements: Sendable {
    /// The simulated time in nanoseconds, including 15 s for the later phases.
    package var time: UInt64
    /// The number of completed client operations.
    package var operations: Int
    package var faults: Int
    package var leaderChanges: Int
    /// The number of events that may replace the rest of the time, so that a few busy runs do not dominate a campaign.
    package var events = Int.max
    /// The time at which phase 1 ends in any case. With many features together, no call may complete.
    package var longest = SimulationPlan.longest

    /// Creates requirements; `time` is in simulated nanoseconds.
    public init(time: UInt64, operations: Int, faults: Int, leaderChanges: Int) {
        self.time = time
        self.operations = operations
        self.faults = faults
        self.leaderChanges = leaderChanges
    }

    /// Five minutes, 1,000 operations, 20 faults, 5 changes of leader.
    public static let full = SimulationRequirements(
        time: 300_000_000_000, operations: 1000, faults: 20, leaderChanges: 5)

    /// Whether the time is too short for pauses of the clients.
    package var isShort: Bool { time < 60_000_000_000 }

    /// A tenth of the full requirements, for quick checks.
    public static let short = SimulationRequirements(
        time: 30_000_000_000, operations: 100, faults: 5, leaderChanges: 1)
}
