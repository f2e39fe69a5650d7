import NIOCore

/// Limits the entries and snapshot chunks that are on their way on one connection (rule P6).
///
/// A heartbeat can overtake data only in this node's queue. It waits behind everything that is already in the kernel,
/// a proxy or a router. So the sender lets out only what the path carries in two round trips and 20 ms. To measure
/// that, it puts numbered checkpoints between the data, and the receiver answers each with a receipt.
struct SendWindow {
    static let sizes = 8 << 10...16 << 20
    /// The limit of `initialSize`, however long the path is.
    private static let maximumInitialSize = 32 << 10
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
        /// The start of the burst that the checkpoint belongs to.
        let burst: Position
    }

    /// The bytes that may be on their way.
    private(set) var size = initialSize(roundTrip: .zero)
    private var sent = 0
    private var confirmed = Position()
    /// The position at which the sender last resumed, or `confirmed` if a receipt has arrived since then.
    private var burst = Position()
    /// The checkpoints without a receipt, oldest first.
    private var checkpoints: [Checkpoint] = []
    private var lastNumber: UInt64 = 0
    /// The time when the last checkpoint was sent or repeated.
    private var lastAsked = NIODeadline.distantPast
    /// The time of a round trip without data in the way.
    private var roundTrip = TimeAmount.zero

    /// Returns the window for a path of unknown bandwidth: what 2 Mbit/s carry in two round trips and 50 ms.
    ///
    /// That is at least 12,500 bytes, so a write of 12 KiB never waits for a receipt after a pause. A longer path gets
    /// more, because a further round trip costs more there, and its election timeouts must be longer anyway.
    private static func initialSize(roundTrip: TimeAmount) -> Int {
        let nanosecondsPerByte: Int64 = 4000
        let time = roundTrip * 2 + .milliseconds(50)
        return min(Int(time.nanoseconds / nanosecondsPerByte), maximumInitialSize)
    }

    /// Whether more data may be sent, or a checkpoint that opens the window again.
    var allowsSending: Bool { sent - confirmed.bytes < size || isCheckpointDue }

    /// The largest frame of data. A heartbeat cannot interrupt a frame.
    var frameBytes: Int { min(size / 4, 64 << 10) }

    /// Whether a checkpoint must be sent before more data.
    var isCheckpointDue: Bool {
        if let last = checkpoints.last { return sent - last.sent.bytes >= size / 2 }
        // The window may be so small only because the path has become longer. Measure it while it is empty.
        if sent == confirmed.bytes { return size <= Self.initialSize(roundTrip: roundTrip) }
        return sent - confirmed.bytes >= size / 2
    }

    /// Starts a burst of data, unless the sender still waits for a receipt.
    ///
    /// A window that was hardly used for a second returns to its initial size, because the path may be narrower now.
    mutating func resume(at now: NIODeadline) {
        guard checkpoints.isEmpty else { return }
        burst = Position(bytes: sent, time: now)
        guard now > confirmed.time + .seconds(1) else { return }
        size = Self.initialSize(roundTrip: roundTrip)
        // Data after the last checkpoint has no receipt, and could fill the new window although it arrived long ago.
        // Writing it off is safe: it is less than half of the old window, and the next data follows a checkpoint.
        confirmed = burst
    }

    mutating func countSent(bytes: Int) { sent += bytes }

    /// Records a checkpoint that is sent now, and returns its number.
    mutating func addCheckpoint(at now: NIODeadline) -> UInt64 {
        lastNumber += 1
        lastAsked = now
        if lastNumber == 1 { confirmed.time = now }
        let position = Position(bytes: sent, time: now)
        checkpoints.append(Checkpoint(number: lastNumber, sent: position, confirmed: confirmed, burst: burst))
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
            burst = confirmed
        }
    }

    private mutating func resize(after checkpoint: Checkpoint, at now: NIODeadline) {
        let delay = now - checkpoint.sent.time
        let bytes = checkpoint.sent.bytes - checkpoint.confirmed.bytes
        roundTrip = bytes == 0 ? delay : min(roundTrip, delay)
        guard bytes > 0 else { return }
        let allowed = roundTrip * 2 + Self.queueing
        func carried(_ bytes: Int, in time: TimeAmount) -> Int {
            let estimate = Double(bytes) * Double(allowed.nanoseconds) / Double(max(1, time.nanoseconds))
            return Int(min(estimate, Double(Self.sizes.upperBound)))
        }
        if delay > allowed {
            size = max(Self.sizes.lowerBound, size / 2, min(size, carried(bytes, in: delay)))
        } else {
            // The time since the last receipt can include idle time, so the last burst is also judged alone. It counts
            // as at least 20 ms long, because a traffic shaper lets a short burst pass at any speed.
            let sinceReceipt = carried(bytes, in: now - checkpoint.confirmed.time)
            let burstTime = max(now - checkpoint.burst.time, Self.queueing)
            let inBurst = carried(checkpoint.sent.bytes - checkpoint.burst.bytes, in: burstTime)
            // The window at most doubles in a round trip.
            let limit = size + checkpoint.sent.bytes - confirmed.bytes
            size = max(size, min(limit, max(sinceReceipt, inBurst)))
        }
    }
}
