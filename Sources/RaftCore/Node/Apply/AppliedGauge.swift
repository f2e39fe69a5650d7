import RaftMembership
import Synchronization

/// Gauges of the applied state, shared with the driver. The applier updates them before it reports progress.
/// Thread-safe.
package final class AppliedGauge: Sendable {
    private let sessionCount = Atomic<Int>(0)
    private let keyMemory = Atomic<Int>(0)
    private let logTime = Atomic<UInt64>(0)
    private let timerDeadline = Atomic<UInt64>(.max)
    private let spare = Atomic<Int>(.max)
    private let space = Mutex<DiskSpace?>(nil)
    private let spaceReport = Mutex(SpaceReport())

    package init() {}

    /// The number of open client sessions.
    package var sessions: Int { sessionCount.load(ordering: .relaxed) }
    /// The memory of the idempotency keys at the last applied entry.
    var keyBytes: Int { keyMemory.load(ordering: .relaxed) }
    /// The log's time at the last applied entry.
    var time: UInt64 { logTime.load(ordering: .relaxed) }
    /// The deadline of the state machine's next timer, in the log's time; the largest number if it has none.
    var deadline: UInt64 { timerDeadline.load(ordering: .relaxed) }
    /// The disk space that commands in flight may take; the largest number if it is not limited (rule D15).
    var spareBytes: Int { spare.load(ordering: .relaxed) }
    /// The last measurement of the disk of an on-disk state; nil if there is none.
    var disk: DiskSpace? { space.withLock { $0 } }
    /// The disk space that the holder of the write lock may take on this node (rule C21).
    var report: SpaceReport { spaceReport.withLock { $0 } }

    @inline(__always)
    func show(_ table: SessionTable) { show(sessions: table.count, keyBytes: table.keys.memory, time: table.time) }

    func show(sessions: Int, keyBytes: Int, time: UInt64) {
        sessionCount.store(sessions, ordering: .relaxed)
        keyMemory.store(keyBytes, ordering: .relaxed)
        logTime.store(time, ordering: .relaxed)
    }

    /// - Parameters:
    ///   - reserve: The value of ``RaftOptions/diskReserve``.
    ///   - index: The last entry that was applied before the measurement.
    func show(_ disk: DiskSpace?, reserve: Int, after index: LogIndex) {
        let report = SpaceReport(bytes: disk?.bytesForHolder(withReserve: reserve) ?? .max, index: index)
        spaceReport.withLock { $0 = report }
        spare.store(disk?.spareBytes(withReserve: reserve) ?? .max, ordering: .relaxed)
        space.withLock { $0 = disk }
    }

    func show(deadline: UInt64?) { timerDeadline.store(deadline ?? .max, ordering: .relaxed) }
}
