import RaftMembership

/// The driver's access to the machine: the applier, and the log positions that it has received.
struct MachineAccess {
    /// Set at the end of the driver's `init`, because it reports to the driver.
    var applier: (any Applier)! {
        didSet { isInline = applier.isInline }
    }
    /// Whether the machine runs on the driver's queue.
    private(set) var isInline = false
    let gate: ReadGate
    let sessions = SessionGauge()
    var sessionClock = LogClock()
    /// The index of the last entry that was passed to the applier.
    var handedThrough: LogIndex
    /// The index of the last entry that the machine must apply.
    var dueThrough: LogIndex
    /// Whether requests wait for a machine that runs on the driver's queue.
    var isBehind = false

    /// - Parameter base: the index of the last compacted entry.
    init(gate: ReadGate, base: LogIndex) {
        self.gate = gate
        handedThrough = base
        dueThrough = base
    }
}
