import Synchronization

/// Throttles the writing and sending of snapshots under write load (rule S12).
///
/// The driver publishes the state of the log, and a worker asks before each chunk whether to pause. The throttle uses
/// no clock and no messages: a worker counts its pauses, and the nodes' round-robin slots are derived from the log's
/// last index. Thread-safe.
final class SnapshotThrottle: Sendable {
    /// The state of the node on which the throttle depends.
    struct Load {
        /// The value of `EngineLog.appendedBytes`.
        var appendedBytes: UInt64 = 0
        /// Whether the log is at an index at which this node may write a routine snapshot.
        var isInSlot = true
        var urgency = SnapshotUrgency.routine
    }

    /// The progress of one snapshot that is written or sent.
    struct Progress {
        /// The log's bytes at the start, and at the last look.
        fileprivate let start: UInt64
        fileprivate var seen: UInt64
        fileprivate var isRoundRobin: Bool
        fileprivate var bytes: UInt64 = 0
        /// The pauses after which the log counts as quiet, unless it grows again.
        fileprivate var pausesUntilQuiet = 0
    }

    /// A worker pauses once for this number of bytes. That is at most 125 MiB in a second.
    static let pieceBytes = 256 << 10
    /// The length of a pause, in nanoseconds.
    static let pauseTime: UInt64 = 2_000_000
    /// The pauses without a new entry after which a worker continues at full speed: 0.1 seconds.
    static let quietPauses = 50
    /// The number of pauses after which a worker stops waiting for its slot: 10 seconds. Such a low write rate leaves
    /// enough capacity for all nodes.
    static let maximumSlotPauses = 5000
    /// The growth of the log that does not count for the minimum rate. A worker may have to wait for its first slot.
    static let graceBytes: UInt64 = 4 << 20

    private let shown = Mutex(Load())

    var load: Load {
        get { shown.withLock { $0 } }
        set { shown.withLock { $0 = newValue } }
    }

    /// Starts to count the bytes of a snapshot.
    func begin(roundRobin: Bool) -> Progress {
        let start = load.appendedBytes
        return Progress(start: start, seen: start, isRoundRobin: roundRobin)
    }

    /// Blocks the calling job of `queue` until it may handle `count` more bytes.
    func wait(before count: Int, _ progress: inout Progress, on queue: any SerialQueue) {
        let done = progress.bytes
        let piece = UInt64(Self.pieceBytes)
        progress.bytes += UInt64(count)
        let owed = Int(progress.bytes / piece - done / piece)
        guard owed > 0 else { return }
        var pauses = 0
        while true {
            let load = load
            if load.appendedBytes != progress.seen {
                progress.seen = load.appendedBytes
                progress.pausesUntilQuiet = Self.quietPauses
            }
            guard progress.pausesUntilQuiet > 0, load.urgency != .urgent else { return }
            // A worker that falls behind the log first skips its pauses, and then also ignores the round-robin slots.
            let growth = max(progress.seen - progress.start, Self.graceBytes) - Self.graceBytes
            let isInSlot = load.isInSlot || !progress.isRoundRobin || load.urgency != .routine
            if done < 2 * growth || isInSlot && (pauses >= owed || done < 4 * growth) { return }
            guard queue.pause(nanoseconds: Self.pauseTime) else { return }
            pauses += 1
            progress.pausesUntilQuiet -= 1
            if pauses == Self.maximumSlotPauses { progress.isRoundRobin = false }
        }
    }
}
