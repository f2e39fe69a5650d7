import NIOCore

/// Limits the entries and snapshot chunks that are on their way on one connection (rule P6).
///
/// A heartbeat can overtake data only in this node's queue. It waits behind everything that is already in the kernel,
/// a proxy or a router. So the sender lets out only what the path carries in two round trips and 20 ms. To measure
/// that, it puts numbered checkpoints between the data, and the receiver answers each with a receipt.
struct SendWindow {
    static let sizes = 8 << 10...16 << 20
    /// The time that data may wait in queues of the path, beyond one round trip.
    private static let queueing = TimeAmount.milliseconds(20)

    /// A place in the stream of data, and the time when it was sent or confirmed.
    private struct Position {
        var bytes = 0
        var time = NIODeadline.distantPast
    }

    private struct Checkpoint {
        let number: UInt64
        let sent: Position
        /// The last confirmed position when the checkpoint was sent.
        let confirmed: Position
    }

    /// The bytes that may be on their way.
    private(set) var size = sizes.lowerBound
    private var sent = 0
    private var confirmed = Position()
    /// The checkpoints without a receipt, oldest first.
    private var checkpoints: [Checkpoint] = []
    private var lastNumber: UInt64 = 0
    /// The time when the last checkpoint was sent or repeated.
    private var lastAsked = NIODeadline.distantPast
    /// The time of a round trip without data in the way.
    private var roundTrip = TimeAmount.zero

    /// Whether more data may be sent, or a checkpoint that opens the window again.
    var allowsSending: Bool { sent - confirmed.bytes < size || isCheckpointDue }

    /// The largest frame of data. A heartbeat cannot interrupt a frame.
    var frameBytes: Int { min(size / 4, 64 << 10) }

    /// Whether a checkpoint must be sent before more data.
    var isCheckpointDue: Bool {
        if let last = checkpoints.last { return sent - last.sent.bytes >= size / 2 }
        // The window may be so small only because the path has become longer. Measure it while it is empty.
        if sent == confirmed.bytes { return size == Self.sizes.lowerBound }
        return sent - confirmed.bytes >= size / 2
    }

    /// Begins again with the smallest window if this one was hardly used for a second. The path may be narrower now.
    mutating func shrinkIfUnused(at now: NIODeadline) {
        if checkpoints.isEmpty, now > confirmed.time + .seconds(1) { size = Self.sizes.lowerBound }
    }

    mutating func countSent(bytes: Int) { sent += bytes }

    /// Records a checkpoint that is sent now, and returns its number.
    mutating func addCheckpoint(at now: NIODeadline) -> UInt64 {
        lastNumber += 1
        lastAsked = now
        if lastNumber == 1 { confirmed.time = now }
        checkpoints.append(
            Checkpoint(number: lastNumber, sent: Position(bytes: sent, time: now), confirmed: confirmed))
        return lastNumber
    }

    /// Returns the number of the last checkpoint if it must be retransmitted. A proxy that drops frames must not close
    /// the window for ever (rules N2, P4).
    mutating func checkpointToRepeat(at now: NIODeadline) -> UInt64? {
        guard !checkpoints.isEmpty, now - lastAsked >= .milliseconds(200) else { return nil }
        lastAsked = now
        return lastNumber
    }

    /// Handles the receipt for a checkpoint and all earlier ones. Ignores a number that was not sent.
    mutating func confirm(_ number: UInt64, at now: NIODeadline) {
        while number <= lastNumber, let checkpoint = checkpoints.first, checkpoint.number <= number {
            checkpoints.removeFirst()
            resize(after: checkpoint, at: now)
            confirmed = Position(bytes: checkpoint.sent.bytes, time: now)
        }
    }

    private mutating func resize(after checkpoint: Checkpoint, at now: NIODeadline) {
        let delay = now - checkpoint.sent.time
        let bytes = checkpoint.sent.bytes - checkpoint.confirmed.bytes
        roundTrip = bytes == 0 ? delay : min(roundTrip, delay)
        guard bytes > 0 else { return }
        let allowed = roundTrip * 2 + Self.queueing
        func carried(judgedBy time: TimeAmount) -> Int {
            let estimate = Double(bytes) * Double(allowed.nanoseconds) / Double(max(1, time.nanoseconds))
            return Int(min(estimate, Double(Self.sizes.upperBound)))
        }
        if delay > allowed {
            size = max(Self.sizes.lowerBound, size / 2, min(size, carried(judgedBy: delay)))
        } else {
            // Idle time counts too, and the window at most doubles in a round trip: a short burst proves no bandwidth.
            let limit = size + checkpoint.sent.bytes - confirmed.bytes
            size = max(size, min(limit, carried(judgedBy: now - checkpoint.confirmed.time)))
        }
    }
}
