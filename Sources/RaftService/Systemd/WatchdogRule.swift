import RaftCore

/// Decides when the node may send a watchdog message: when each of its parts has made progress since the last one.
struct WatchdogRule: Sendable {
    private var seen: Reading?

    /// The progress counters of all parts at one moment.
    struct Reading: Hashable, Sendable {
        var driver: UInt64 = 0
        var storage: UInt64 = 0
        var machine: UInt64 = 0
    }

    /// Compares the counters with those of the last watchdog message.
    /// - Returns: The parts without progress. If the result is empty, the node may send a message, and this reading
    ///   counts as its last one.
    mutating func look(at reading: Reading) -> [String] {
        guard let seen else {
            // The node has just become ready, so there is nothing to compare with.
            seen = reading
            return []
        }
        var still: [String] = []
        if reading.driver == seen.driver { still.append("the driver") }
        if reading.storage == seen.storage { still.append("the storage thread") }
        if reading.machine == seen.machine { still.append("the state machine") }
        if still.isEmpty { self.seen = reading }
        return still
    }
}

extension WatchdogRule.Reading {
    init(_ pulse: LivenessCounters) { self.init(driver: pulse.driver, storage: pulse.storage, machine: pulse.machine) }
}
