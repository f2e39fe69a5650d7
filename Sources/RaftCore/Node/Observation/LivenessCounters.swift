import Synchronization

/// Progress counters of a node's components, with which a watchdog distinguishes a hung component from a busy or idle
/// one.
///
/// A component increments its counter when it makes progress and when `Raft.ping()` reaches it. The counters are
/// monotonic, and only their changes are meaningful. Any thread may read them.
package final class LivenessCounters: Sendable {
    private let recoveryCount = Atomic<UInt64>(0)
    private let driverCount = Atomic<UInt64>(0)
    private let storageCount = Atomic<UInt64>(0)
    private let machineCount = Atomic<UInt64>(0)
    private let stored = Mutex<(any StoredStateMachine)?>(nil)

    package init() {}

    /// Steps of opening storage and restoring a snapshot.
    package var recovery: UInt64 { recoveryCount.load(ordering: .relaxed) }
    /// Pings that reached the driver, which runs the protocol.
    package var driver: UInt64 { driverCount.load(ordering: .relaxed) }
    /// Commits, reads for peers, and pings on the thread that writes to the disk.
    package var storage: UInt64 { storageCount.load(ordering: .relaxed) }
    /// Entries that the state machine applied, pings that reached it, and the steps that a stored one counts itself.
    package var machine: UInt64 {
        machineCount.load(ordering: .relaxed) &+ (stored.withLock { $0 }?.health.progress ?? 0)
    }

    func includeProgress(of machine: (any StoredStateMachine)?) { stored.withLock { $0 = machine } }

    package func recovered() { recoveryCount.wrappingAdd(1, ordering: .relaxed) }
    func countIteration() { driverCount.wrappingAdd(1, ordering: .relaxed) }
    func countWrite() { storageCount.wrappingAdd(1, ordering: .relaxed) }

    /// Called for every entry, by one thread at a time: no atomic addition is needed.
    func countStep() { machineCount.store(machineCount.load(ordering: .relaxed) &+ 1, ordering: .relaxed) }
}
