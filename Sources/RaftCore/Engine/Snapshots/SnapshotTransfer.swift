package import RaftMembership

/// A leader's state for one snapshot transfer, kept until the peer has caught up (rules S6, S13).
///
/// As long as it exists, it pins the log after the snapshot.
package struct SnapshotTransfer: Hashable, Sendable {
    package enum Phase: Int, Sendable {
        /// The leader computes the size and the checksum of a view. Only a stream begins here.
        case opening
        /// The leader waits for the peer to report how much of the body it has.
        case offered
        case sending
        /// The peer has the state, and gets the entries after it.
        case catchingUp
    }

    package let member: Member
    /// The snapshot. Its size is zero while the phase is `opening`.
    package private(set) var snapshot: Snapshot
    /// The number of the `Effect.openSnapshotStream` that provides the body; nil if the body is a file.
    let streamOrder: UInt64?
    package var phase: Phase
    /// The number of bytes that the peer has written. Invariant: `acknowledged <= sent <= snapshot.size`.
    package private(set) var acknowledged: UInt64 = 0
    var sent: UInt64 = 0
    /// Whether storage is reading a chunk for this transfer.
    var isReading = false
    /// The offset of the last gap that the peer reported. Data after it is retransmitted only once.
    private(set) var rewoundAt: UInt64?
    var meter: TransferMeter

    init(member: Member, snapshot: Snapshot, streamOrder: UInt64?, meter: TransferMeter) {
        self.member = member
        self.snapshot = snapshot
        self.streamOrder = streamOrder
        self.meter = meter
        phase = streamOrder == nil ? .offered : .opening
    }

    /// Whether the peer has reported the whole body since the last offer, but not yet its installation.
    var isBodyDelivered: Bool { phase == .sending && acknowledged == snapshot.size }

    /// Adopts the description that the first pass of the stream has completed.
    mutating func open(as snapshot: Snapshot) {
        self.snapshot = snapshot
        phase = .offered
    }

    /// Continues at the offset that the peer asks for. Returns whether that is progress, or the report that the body is
    /// complete.
    mutating func resume(at offset: UInt64) -> Bool {
        if phase != .sending || offset < acknowledged {
            phase = .sending
            acknowledged = offset
            sent = offset
            rewoundAt = nil
        } else if offset > acknowledged {
            acknowledged = offset
            sent = max(sent, offset)
            rewoundAt = nil
        } else if offset < sent, rewoundAt != offset {
            sent = offset
            rewoundAt = offset
        } else {
            return offset >= snapshot.size
        }
        return true
    }

    /// Returns the progress for the status; nil once the peer has installed the snapshot.
    func status(at now: Instant) -> RaftStatus.Transfer? {
        guard phase != .catchingUp else { return nil }
        var status = RaftStatus.Transfer(
            index: snapshot.last.index, bytes: snapshot.size, acknowledgedBytes: acknowledged)
        status.bytesPerSecond = meter.transferRate(at: now)
        if let rate = status.bytesPerSecond, rate > 0 {
            status.secondsLeft = (snapshot.size - acknowledged) / rate
        }
        return status
    }
}

/// The rates of a transfer, its last progress, and the size of the log that it pins.
///
/// Comparison ignores it, as it does `Times`.
struct TransferMeter: Sendable {
    /// A number of bytes at an instant.
    private struct Sample {
        var time: Instant
        var bytes: UInt64

        /// Returns the bytes per second since this sample; nil if less than a tenth of a second has passed.
        func rate(to bytes: UInt64, at now: Instant) -> UInt64? {
            guard now - time >= 100_000_000, bytes >= self.bytes else { return nil }
            return UInt64(min(Double(bytes - self.bytes) * 1e9 / Double(now - time), 1e15))
        }
    }

    /// The value of `EngineLog.appendedBytes` when the transfer began.
    private let logAtStart: Sample
    /// The peer's first and latest offsets in the body.
    private var offsets: (first: Sample, last: Sample)?
    private var isBodyComplete = false
    /// The end of the log when the current catch-up round began (D§4.2.1).
    private var round: (end: LogIndex, log: Sample)?
    private var matchIndex = LogIndex.zero
    /// The value of `EngineLog.appendedBytes` at an entry that the peer has, or gets with the snapshot.
    private(set) var pinnedFrom: UInt64
    var lastProgress: Instant
    /// The number of offers that the peer has answered with the offset zero.
    var starts = 0

    init(pinnedFrom: UInt64, appendedBytes: UInt64, at now: Instant) {
        self.pinnedFrom = pinnedFrom
        logAtStart = Sample(time: now, bytes: appendedBytes)
        lastProgress = now
    }

    /// Records that the peer has this part of a body of `size` bytes.
    mutating func record(offset: UInt64, of size: UInt64, at now: Instant) {
        lastProgress = now
        if isBodyComplete, offset >= size { return }
        isBodyComplete = offset >= size
        let sample = Sample(time: now, bytes: offset)
        let first = offsets.flatMap { offset >= $0.last.bytes ? $0.first : nil }
        offsets = (first ?? sample, sample)
    }

    /// Records the position of a peer that gets entries, and returns whether it has caught up: it has the whole log, or
    /// has needed at most `shortRound` nanoseconds for all that the log had at the start of a round.
    mutating func hasCaughtUp(_ matchIndex: LogIndex, with log: EngineLog, shortRound: UInt64, at now: Instant) -> Bool
    {
        if matchIndex > self.matchIndex {
            lastProgress = now
        }
        self.matchIndex = matchIndex
        if matchIndex >= log.last.index { return true }
        if let round {
            guard matchIndex >= round.end else { return false }
            if now - round.log.time <= shortRound { return true }
            pinnedFrom = round.log.bytes
        }
        round = (log.last.index, Sample(time: now, bytes: log.appendedBytes))
        return false
    }

    /// Returns the mean bytes per second of the body; nil if they are not known yet.
    func transferRate(at now: Instant) -> UInt64? {
        offsets.flatMap { $0.first.rate(to: $0.last.bytes, at: isBodyComplete ? $0.last.time : now) }
    }

    /// Returns the mean bytes per second by which the log has grown; nil if they are not known yet.
    func writeRate(appendedBytes: UInt64, at now: Instant) -> UInt64? { logAtStart.rate(to: appendedBytes, at: now) }
}

extension TransferMeter: Hashable {
    static func == (lhs: Self, rhs: Self) -> Bool { true }
    func hash(into hasher: inout Hasher) {}
}

/// The backoff state for a peer whose snapshot transfers were aborted, kept until it catches up.
struct TransferBackoff: Hashable, Sendable {
    let member: Member
    var aborted: RaftStatus.AbortedTransfers
    /// The time before which no further transfer begins.
    var retryAt: Instant
}
