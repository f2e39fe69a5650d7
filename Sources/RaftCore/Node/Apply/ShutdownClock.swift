import Synchronization

/// The deadlines of a shutdown, which waits for a large checkpoint (rule C20), but not for a disk that hangs (D5).
///
/// All times are in nanoseconds. Thread-safe.
final class ShutdownClock: Sendable {
    /// The time from the beginning of a graceful stop to the end of its checkpoint. The systemd unit and the manifests
    /// in `packaging` send SIGKILL after 30 seconds.
    static var stopTimeout: UInt64 { 25_000_000_000 }
    /// The time that a checkpoint gets even after a long handover, and that any call of its disk gets.
    static var shortestTimeout: UInt64 { 4_000_000_000 }
    /// The time to close the storage afterwards.
    static var closeTimeout: UInt64 { 1_000_000_000 }
    /// The time that a call of the disk gets for each byte of the file, which an fsync may have to write: 10 MB/s.
    static var diskTimePerByte: UInt64 { 100 }

    private struct State {
        var stopStart: Instant?
        /// The deadline of the checkpoint, or the time at which it has ended; nil before it begins.
        var checkpointEnd: Instant?
        /// The deadline of the checkpoint's present call of the disk.
        var diskDeadline = Instant.distantFuture
    }

    private let clock: @Sendable () -> UInt64
    private let state = Mutex(State())

    init(clock: @escaping @Sendable () -> UInt64) { self.clock = clock }

    private var now: Instant { Instant(nanoseconds: clock()) }

    /// The time at which the checkpoint is abandoned, or has ended; nil before it begins.
    var checkpointDeadline: Instant? {
        state.withLock { state in state.checkpointEnd.map { min($0, state.diskDeadline) } }
    }

    /// The reason why the checkpoint is abandoned; nil while it has time.
    var timeoutReason: String? {
        let now = now
        return state.withLock { state in
            if now >= state.diskDeadline { return "its disk hangs, or is too slow" }
            guard let end = state.checkpointEnd, now >= end else { return nil }
            return "the state is too large to write within the \(Self.stopTimeout / 1_000_000_000) s of a stop"
        }
    }

    /// Returns the time at which a shutdown that began at `start` stops waiting for the node.
    func deadline(ofShutdownAt start: Instant) -> Instant {
        max(start + Self.shortestTimeout, checkpointDeadline ?? .origin) + Self.closeTimeout
    }

    /// Records a step of a graceful stop. The first one counts as its beginning.
    func beginStop() {
        let now = now
        state.withLock { $0.stopStart = $0.stopStart ?? now }
    }

    func beginCheckpoint() {
        let now = now
        state.withLock { $0.checkpointEnd = max(($0.stopStart ?? now) + Self.stopTimeout, now + Self.shortestTimeout) }
    }

    func endCheckpoint() {
        let now = now
        state.withLock { $0.checkpointEnd = min($0.checkpointEnd ?? now, now) }
    }

    /// Records that the checkpoint calls its disk, and that its file then has `size` bytes.
    func beginDiskCall(size: UInt64) {
        let deadline = now + Self.shortestTimeout + size * Self.diskTimePerByte
        state.withLock { $0.diskDeadline = deadline }
    }

    func endDiskCall() { state.withLock { $0.diskDeadline = .distantFuture } }
}
