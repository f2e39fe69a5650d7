import DequeModule
import NIOCore
import RaftCore

/// The envelopes that wait for one connection: two bounded queues, of which the urgent one goes first (rule P6).
struct OutboundQueue {
    private struct Queue {
        let limit: Int
        private(set) var bytes = 0
        private var envelopes = Deque<Envelope>()
        /// The highest number of envelopes that the memory of the queue has held.
        private var longest = 0

        init(limit: Int) { self.limit = limit }

        var isEmpty: Bool { envelopes.isEmpty }
        var count: Int { envelopes.count }
        /// Nil when nothing waits.
        var first: Envelope? { envelopes.first }

        mutating func append(_ envelope: Envelope, size: Int) -> Bool {
            // A single envelope always fits, so that one above the limit can leave.
            guard isEmpty || bytes + size <= limit else { return false }
            bytes += size
            envelopes.append(envelope)
            longest = max(longest, envelopes.count)
            return true
        }

        /// Nil when nothing waits.
        mutating func popFirst() -> Envelope? {
            guard let envelope = envelopes.popFirst() else { return nil }
            bytes -= FrameEncoder.estimatedSize(of: envelope)
            // The memory of a burst is not kept.
            if isEmpty, longest > 4096 {
                envelopes = []
                longest = 0
            }
            return envelope
        }
    }

    private var urgent: Queue
    private var bulk: Queue
    /// The rest of the first bulk envelope, when some of its pieces were taken.
    private var pieces: EnvelopeFragments?
    /// The limit for bulk data on its way; nil for none.
    var window: SendWindow? = SendWindow()
    /// The number of the other end's last checkpoint, until the receipt for it is sent.
    var owedReceipt: UInt64?

    init(urgentBytes: Int, bulkBytes: Int) {
        urgent = Queue(limit: urgentBytes)
        bulk = Queue(limit: bulkBytes)
    }

    var isEmpty: Bool { urgent.isEmpty && bulk.isEmpty }
    /// Whether `take` has a frame to give.
    var hasFrame: Bool { !urgent.isEmpty || owedReceipt != nil || !bulk.isEmpty && window?.allowsSending != false }
    var count: Int { urgent.count + bulk.count }
    /// The size of all frames, or a little more.
    var bytes: Int { urgent.bytes + bulk.bytes }

    /// - Returns: false if the queue is full.
    mutating func append(_ envelope: Envelope) -> Bool {
        let size = FrameEncoder.estimatedSize(of: envelope)
        return envelope.isUrgent ? urgent.append(envelope, size: size) : bulk.append(envelope, size: size)
    }

    /// Moves frames into `buffer` until it holds `limit` bytes or more. Urgent ones go first, also between the pieces
    /// of a large envelope. Bulk data stays if the window is full.
    /// - Parameter now: Returns the time. Called only if there is bulk data.
    /// - Returns: The number of envelopes that have left the queue.
    mutating func drain(into buffer: inout ByteBuffer, limit: Int, now: () -> NIODeadline = { .now() }) -> Int {
        if let owedReceipt { FrameEncoder.append(.receipt, number: owedReceipt, to: &buffer) }
        owedReceipt = nil
        if !bulk.isEmpty { window?.resume(at: now()) }
        if !bulk.isEmpty, window?.allowsSending == false, let number = window?.checkpointToRepeat(at: now()) {
            FrameEncoder.append(.checkpoint, number: number, to: &buffer)
        }
        var count = 0
        while buffer.readableBytes < limit {
            if let envelope = urgent.popFirst() {
                FrameEncoder.append(envelope, to: &buffer)
            } else if window?.allowsSending != false, let envelope = bulk.first {
                if window?.isCheckpointDue == true, let number = window?.addCheckpoint(at: now()) {
                    FrameEncoder.append(.checkpoint, number: number, to: &buffer)
                    continue
                }
                let start = buffer.writerIndex
                let isWhole = appendBulk(envelope, to: &buffer)
                window?.countSent(bytes: buffer.writerIndex - start)
                guard isWhole else { continue }
                _ = bulk.popFirst()
            } else {
                break
            }
            count += 1
        }
        return count
    }

    /// Appends the frame of the first bulk envelope, or of its next piece.
    /// - Returns: Whether the whole envelope was appended.
    private mutating func appendBulk(_ envelope: Envelope, to buffer: inout ByteBuffer) -> Bool {
        let limit = window?.frameBytes ?? FrameLayout.pieceSize
        guard pieces != nil || FrameEncoder.estimatedSize(of: envelope) > limit else {
            FrameEncoder.append(envelope, to: &buffer)
            return true
        }
        var rest = pieces ?? EnvelopeFragments(envelope)
        let isLast = rest.appendNext(atMost: limit, to: &buffer)
        pieces = isLast ? nil : rest
        return isLast
    }
}
