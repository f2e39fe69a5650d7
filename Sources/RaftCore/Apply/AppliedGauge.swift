import Synchronization

/// The values of the applied state that the driver needs. The applier writes them before it reports its progress. May
/// be used from any thread.
package final class AppliedGauge: Sendable {
    private let sessionCount = Atomic<Int>(0)
    private let logTime = Atomic<UInt64>(0)
    private let keysExist = Atomic<Bool>(false)
    private let timerDeadline = Atomic<UInt64>(.max)
    private let spare = Atomic<Int>(.max)
    private let space = Mutex<DiskSpace?>(nil)

    package init() {}

    /// The number of open client sessions.
    package var sessions: Int { sessionCount.load(ordering: .relaxed) }
    /// The log's time at the last applied entry.
    var time: UInt64 { logTime.load(ordering: .relaxed) }
    /// Whether idempotency keys wait for their expiry.
    var hasKeys: Bool { keysExist.load(ordering: .relaxed) }
    /// The deadline of the state machine's next timer, in the log's time; the largest number if it has none.
    var deadline: UInt64 { timerDeadline.load(ordering: .relaxed) }
    /// The disk space that commands in flight may take; the largest number if it is not limited (rule D15).
    var spareBytes: Int { spare.load(ordering: .relaxed) }
    /// The last measurement of the disk of a state on disk; nil if there is none.
    var disk: DiskSpace? { space.withLock { $0 } }

    func show(_ table: SessionTable) {
        sessionCount.store(table.count, ordering: .relaxed)
        keysExist.store(!table.keys.isEmpty, ordering: .relaxed)
        logTime.store(table.time, ordering: .relaxed)
    }

    /// - Parameter reserve: The value of ``RaftOptions/diskReserve``.
    func show(_ disk: DiskSpace?, reserve: Int) {
        spare.store(disk?.spareBytes(withReserve: reserve) ?? .max, ordering: .relaxed)
        space.withLock { $0 = disk }
    }

    func show(deadline: UInt64?) { timerDeadline.store(deadline ?? .max, ordering: .relaxed) }
}
